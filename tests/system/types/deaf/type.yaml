# A guest that ignores shutdown requests.
type: deaf
summary: A guest that ignores every request to power off
roles:
  node: {count: 1.., start: node-start}
layouts: []

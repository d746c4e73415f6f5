# A role whose start script fails and prints HTML with JavaScript, to test the web page's escaping.
type: rude
summary: A start script that fails and prints HTML
roles:
  node: {count: 1, start: node-start}
layouts: []

# One role with a secret, which may appear only in the catalog and in the guest.
type: credentials
summary: A VM with a secret attribute
attributes:
  word: {kind: string, secret: true, required: true, summary: a secret}
roles:
  node: {count: 1.., start: node-start, health_check: {run: check, interval: 1s, timeout: 5s, failure_threshold: 3}}
layouts: []

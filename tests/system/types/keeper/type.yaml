# One role with a secret: what must be nowhere but in the catalog and in the guest.
type: keeper
summary: A machine that is told a secret
attributes:
  word: {kind: string, secret: true, required: true, summary: a secret}
roles:
  node: {count: 1.., start: node-start, health_check: {run: check, interval: 1s, timeout: 5s, failure_threshold: 3}}
layouts: []

# A head that is told of its nodes, and nodes that drain. What is told is written down on the disks.
type: farm
summary: A head that is told of its nodes, and nodes that drain
attributes:
  key: {generate: secret}
roles:
  head:
    count: 1
    start: head-start
    health_check: {run: head-check, interval: 1s, timeout: 2s, failure_threshold: 3}
    outputs: {url: {}, ticket: {secret: true}}
  node:
    count: 1..
    after: [head]
    subscribe: [head]
    start: node-start
    stop: node-stop
    drain: {run: node-drain, interval: 1s, timeout: 5s, deadline: 5m}
    metrics: {run: node-metrics, interval: 1s}
    member_of: {head: {join: node-join, leave: node-leave}}
layouts: []

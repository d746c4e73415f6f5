# A head, and nodes that join it, drain and leave. The scripts record their calls on the disks.
type: farm
summary: A head, and nodes that join it and drain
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

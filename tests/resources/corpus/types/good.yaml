type: good
summary: Everything that a type can say
attributes:
  port: {kind: port, default: 80}
  size: {kind: integer, min: 1, max: 9, required: true, summary: how many}
  mode: {choices: [a, b], default: a}
  list: {kind: strings, default: [x, y]}
  flag: {kind: boolean, default: true}
  key: {secret: true}
  made: {generate: secret, summary: made up}
roles:
  first: {count: 1, start: go, stop: {run: go, timeout: 2m}, drain: {run: go, interval: 1s, timeout: 2s, deadline: 1m}, metrics: {run: go, interval: 10s, timeout: 1s}, outputs: {url: {summary: where}, token: {secret: true}}}
  second: {count: 0..3, after: [first], subscribe: [first], health_check: {run: go, interval: 500ms, timeout: 1s, failure_threshold: 2}, stateful: true}
  third: {count: 0.., member_of: {first: {join: go, leave: go}}, attributes: {weight: {kind: integer}}}
  part: {count: 0}
layouts: [[first, second], [third]]
composites: {third: [part]}
fallback_roles: {second: first}
shared_vms: true

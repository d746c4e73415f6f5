type: Bad
rols: {}
attributes:
  pool: {}
  "two words": {kind: strnig}
  a: {kind: integer, default: many, min: 5, max: 1}
  b: {kind: string, min: 1, choices: []}
  c: {kind: port, default: 0, required: perhaps}
  d: {kind: boolean, default: 5, choices: [a]}
  e: {kind: strings, default: {a: b}}
  f: {choices: [a, b], default: c}
  g: 5
roles:
  ensure: {}
  a: {count: many, after: [b], start: go, health_check: {run: go, interval: 5, failure_threshold: 0}}
  c: {helth_check: x, subscribe: a, start: {run: gone, timeout: 0s}, stop: {}, on_host_lost: pray}
  d: {count: 2..1, member_of: {x: {join: go, leave: gone}, a: [1]}, attributes: {x: {kind: integr}}}
  f: {}
layouts: [[a, y], []]
composites: {a: [a], z: [c]}
fallback_roles: {a: nobody, w: a}
shared_vms: maybe

# Two roles with a start dependency. Their scripts log to the console.
type: chain
summary: Two dependent roles that log to the console
attributes: {word: {default: one}}
roles:
  first:
    count: 1..
    start: first-start
    health_check: {run: check, interval: 1s, timeout: 2s, failure_threshold: 3}
    stop: first-stop
  second:
    count: 1..
    after: [first]
    subscribe: [first]
    start: second-start
    health_check: {run: check, interval: 1s, timeout: 2s, failure_threshold: 3}
    stop: second-stop
layouts: []

# Two tiers that depend on one another and say on their console what is done to them.
type: chain
summary: Two tiers that say on their console what is done to them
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

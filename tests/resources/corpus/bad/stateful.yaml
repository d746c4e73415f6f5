generic:
  stores:
    ensure: running
    old: {ip: 10.0.0.1, image: w, holds_data: true}
    both: {ip: 10.0.0.2, image: w, holds_data: true, stateful: false}
    stateful: true
web:
  shop:
    ensure: running
    balancer: {ip: 10.0.1.1, image: w, stateful: perhaps}
    database: [10.0.1.2, w]
    server: [{ip: 10.0.1.3, image: w, stateful: true}, {ip: 10.0.1.4, image: w, stateful: false}]

# Conflicts between resources name both positions.
web:
  one:
    ensure: running
    database: [10.0.0.1, a]
    server: [10.0.0.2, a]
    balancer: [10.0.0.3, a]
  two:
    ensure: running
    database: [10.0.0.1, a]
    server: {ips: 10.0.0.12-14, image: a}
    balancer: [11.0.0.3, a]
    port: 0
  gone:
    ensure: absent
    database: [10.0.0.1, a]
    server: [10.0.0.2, a]
    balancer: [10.0.0.3, a]
torque:
  one:
    ensure: running
    head: [10.0.1.1, a]
    compute: [10.0.1.2, a]
  macs:
    ensure: running
    starting_mac_address: 52:54:00:00:00:03
    head: [10.0.2.1, a]
    compute: [10.0.2.2, a]
  later:
    ensure: running
    starting_mac_address: 52:54:00:00:00:04
    head: [10.0.3.1, a]
    compute: [10.0.3.2, a]

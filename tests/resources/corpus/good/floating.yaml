generic:
  floating:
    ensure: running
    allowed_addresses: [10.0.0.5]
    vm: {ips: 10.0.0.1-10.0.0.2, image: w}

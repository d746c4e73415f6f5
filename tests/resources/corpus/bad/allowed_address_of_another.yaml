generic:
  owner:
    ensure: running
    vm: {ip: 10.0.0.1, image: w}
  other:
    ensure: running
    vm: {ip: 10.0.0.2, image: w, allowed_addresses: [10.0.0.1]}

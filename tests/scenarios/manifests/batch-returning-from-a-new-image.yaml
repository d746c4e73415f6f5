torque:
  batch:
    ensure: running
    head: {ip: 10.2.0.10, image: mini.qcow2, pool: node3}
    compute:
      ips: 10.2.0.11-10.2.0.12
      image: mini.qcow2
      overflow: {cloud: aws, max: 2, image: ami-2, types: [large], spot: true, return_after: 1m}

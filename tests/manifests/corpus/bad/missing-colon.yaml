generic:
  shop:
    vm: {ip: 10.0.0.1, image: a.qcow2}
    ensure running

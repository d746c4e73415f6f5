generic:
  volume:
    ensure: running
    vm_domain: /volume.xml
    vm: {ip: 10.8.0.10, image: mini.qcow2, stateful: false}

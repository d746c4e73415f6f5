generic:
  twice:
    ensure: running
    vm_domain: /volume.xml
    vm: {ip: 10.8.0.30, image: mini.qcow2, stateful: false}

generic:
  edge:
    ensure: running
    channel: none
    gate:
      image: mini.qcow2
      stateful: false
      count: 2
      interfaces: [{network: lan, ip: dhcp}, {network: lan, ip: unmanaged, vlan: 30}]
      health_check: {tcp: 443}

generic:
  roaming:
    ensure: running
    store: {ip: dhcp, image: mini.qcow2, stateful: false, start: 'true', health_check: 'true'}
    app: {ip: dhcp, image: mini.qcow2, stateful: false, start: 'true', after: store, subscribe: store}

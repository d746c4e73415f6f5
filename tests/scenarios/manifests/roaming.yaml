generic:
  roaming:
    ensure: running
    store: {ip: dhcp, image: mini.qcow2, start: 'true', health_check: 'true'}
    app: {ip: dhcp, image: mini.qcow2, start: 'true', after: store, subscribe: store}

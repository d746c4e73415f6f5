plain:
  ledger:
    ensure: running
    disk: shared
    node: {ip: 10.5.0.20, image: /shared/ledger.qcow2}

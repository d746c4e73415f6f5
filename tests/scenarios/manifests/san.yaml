generic:
  san:
    ensure: running
    vm: {ip: 10.5.0.30, image: /shared/san/lun0, disk_mode: shared}

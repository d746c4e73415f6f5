generic:
  floating:
    ensure: running
    disk_format: vmdk
    vm: {ip: 10.0.0.1, image: w, allowed_addresses: [10.0.0.5/24]}

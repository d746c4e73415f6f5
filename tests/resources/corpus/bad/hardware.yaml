generic:
  box:
    ensure: running
    vm: {ip: 10.0.0.1, image: w}
    cpu_model: Intel Xeon
    machine_version: latest
    disk_bandwidth: fast
    disk_iops: 1
    os: win11

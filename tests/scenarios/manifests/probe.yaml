generic:
  probe:
    ensure: running
    app: {ip: 10.7.0.10, image: mini.qcow2, health_check: "test -e /run/ready"}

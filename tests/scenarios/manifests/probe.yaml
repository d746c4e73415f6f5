generic:
  probe:
    ensure: running
    app: {ip: 10.7.0.10, image: mini.qcow2, stateful: false, health_check: "test -e /run/ready"}

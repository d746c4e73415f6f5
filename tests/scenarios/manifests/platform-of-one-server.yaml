appscale:
  platform:
    ensure: running
    controller: {ip: 10.3.0.10, image: mini.qcow2}
    servers: {ip: 10.3.0.11, image: mini.qcow2}
    app_email: admin@example.org
    app_password: correct-horse-battery

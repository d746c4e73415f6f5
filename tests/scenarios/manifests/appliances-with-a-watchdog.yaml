generic:
  office:
    ensure: running
    channel: none
    watchdog: true
    boot_timeout: 30s
    pool: [node1, node2]
    store: {ip: 10.7.1.10, image: mini.qcow2, stateful: false, health_check: {tcp: 5432}, max_attempts: 3}
    portal: {ips: 10.7.1.11-12, image: mini.qcow2, stateful: false, after: store, health_check: {http: {path: /up}}}

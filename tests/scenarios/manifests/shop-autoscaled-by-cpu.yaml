web:
  shop:
    ensure: running
    balancer: {ip: 10.1.0.10, image: mini.qcow2, pool: node3}
    server:
      ips: 10.1.0.11-10.1.0.18
      image: mini.qcow2
      vm_ncpu: 2
      autoscale: {metric: cpu, target: 50}
    database: {ip: 10.1.0.20, image: mini.qcow2, pool: node3}

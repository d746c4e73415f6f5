web:
  shop:
    ensure: running
    pool: [node2, node3, node1]
    balancer: {ip: 10.1.0.10, image: mini.qcow2, standby: true}
    server: {ips: 10.1.0.11, image: mini.qcow2, pool: [node1]}
    database:
      ip: 10.1.0.20
      image: mini.qcow2
      standby: true
      volumes: {data: {size: 1G, mount: /data}}

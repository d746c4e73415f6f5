generic:
  books:
    ensure: running
    database: {ip: 10.6.0.20, image: mini.qcow2, stateful: true, pool: [node1, node2, node3]}
  filler:
    ensure: running
    first: {ip: 10.6.1.1, image: mini.qcow2, stateful: false, pool: node1}
    third: {ip: 10.6.1.3, image: mini.qcow2, stateful: false, pool: node3}
  front:
    ensure: running
    server: {ip: 10.6.2.1, image: mini.qcow2, stateful: false, pool: [node2, node3]}

# A three-tier web site on three hosts: four small machines, 160 MiB each.
# Addresses belong to the cluster's network (10.77.0.0/16); images lie in each host's images folder.
web:
  myweb:
    ensure: running
    balancer: {ip: 10.77.1.10, image: web.qcow2}
    server: {ips: 10.77.1.11-10.77.1.12, image: web.qcow2}
    database: {ip: 10.77.1.20, image: web.qcow2}
    pool: [node1, node2, node3]  # in order of preference; without this line: any
    vm_mem: 160 MiB

# A three-tier web site on three hosts: four VMs with 160 MiB each, and two standbys that take over without a boot.
# The addresses are in the cluster's network (10.77.0.0/16). The image is in each host's image directory.
web:
  myweb:
    ensure: running
    balancer: {ip: 10.77.1.10, image: web.qcow2, standby: true}
    server: {ips: 10.77.1.11-10.77.1.12, image: web.qcow2}
    database: {ip: 10.77.1.20, image: web.qcow2, standby: true,
               volumes: {data: {size: 256M, mount: /var/lib/redis}}}
    pool: [node1, node2, node3]  # in order of preference (default: all hosts)
    vm_mem: 160 MiB

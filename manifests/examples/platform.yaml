# An AppScale platform on three hosts: a controller and two servers.
#
# Every host needs appscale.qcow2 in its image directory. The image needs the QEMU guest agent, AppScale (2012 or 2020)
# with its tools, and a key pair from appscale-add-keypair, with which root logs in to the other VMs.
#
# The administrator's email address and password are generated and stored in /root/cierzo/administrator on the
# controller. `app_email` and `app_password` override them.
appscale:
  myplatform:
    ensure: running
    controller: {ip: 10.77.3.10, image: appscale.qcow2}
    servers: {ips: 10.77.3.11-10.77.3.12, image: appscale.qcow2}
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 2 GiB

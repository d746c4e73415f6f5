# A TORQUE batch cluster on three hosts: a head and two compute nodes.
#
# Every host needs torque.qcow2 in its image directory. The image needs the QEMU guest agent, openssh-server, nfs-kernel-server,
# and TORQUE 4 or later in /usr/local or /usr. TORQUE must not be configured or start at boot. See
# docs/reference/types.md.
torque:
  mycluster:
    ensure: running
    head: {ip: 10.77.2.10, image: torque.qcow2}
    compute: {ips: 10.77.2.11-10.77.2.12, image: torque.qcow2}
    home: 1G                     # a /home for all VMs, on a replicated volume of the head
    users:
      alice: []                  # her public SSH keys, or the path of a file with them
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 512 MiB

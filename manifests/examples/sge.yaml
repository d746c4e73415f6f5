# A Grid Engine batch cluster on three hosts: a head and two compute nodes.
#
# `resources/images/build DIRECTORY sge` creates the image. Your own image needs Debian's gridengine-master (head),
# gridengine-exec (compute) and gridengine-client. See docs/guides/batch-clusters.md.
sge:
  myqueue:
    ensure: running
    head: {ip: 10.77.4.10, image: sge.qcow2}
    compute: {ips: 10.77.4.11-10.77.4.12, image: sge.qcow2}
    node_slots: 2                # concurrent jobs per compute node (default: its vCPUs)
    home: 1G                     # a /home for all VMs, on a replicated volume of the head
    users:
      alice: []                  # her public SSH keys, or the path of a file with them
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 384 MiB

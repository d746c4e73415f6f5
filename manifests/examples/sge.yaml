# A Grid Engine batch cluster on three hosts: a head and two compute nodes.
#
# `resources/images/build DIRECTORY sge` creates the image. Your own image needs Debian's gridengine-master (head),
# gridengine-exec (compute) and gridengine-client, and the users who submit jobs.
sge:
  myqueue:
    ensure: running
    head: {ip: 10.77.4.10, image: sge.qcow2}
    compute: {ips: 10.77.4.11-10.77.4.12, image: sge.qcow2}
    node_slots: 2                # concurrent jobs per compute node
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 192 MiB

# A Slurm batch cluster on three hosts: a head and two compute nodes.
#
# `resources/images/build DIRECTORY slurm` creates the image. Your own image needs Debian's slurmctld (head), slurmd
# (compute), slurm-client and munge. See docs/guides/batch-clusters.md.
slurm:
  mycluster:
    ensure: running
    head: {ip: 10.77.3.10, image: slurm.qcow2}
    compute: {ips: 10.77.3.11-10.77.3.12, image: slurm.qcow2}
    home: 1G                     # a /home for all VMs, on a replicated volume of the head
    users:
      alice: []                  # her public SSH keys, or the path of a file with them
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 384 MiB

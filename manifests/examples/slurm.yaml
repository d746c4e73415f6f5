# A Slurm batch cluster on three hosts: a head and two compute nodes.
#
# `resources/images/build DIRECTORY slurm` creates the image. Your own image needs Debian's slurmctld (head), slurmd
# (compute), slurm-client and munge, and the users who submit jobs.
slurm:
  mycluster:
    ensure: running
    head: {ip: 10.77.3.10, image: slurm.qcow2}
    compute: {ips: 10.77.3.11-10.77.3.12, image: slurm.qcow2}
    pool: [node1, node2, node3]  # in order of preference
    vm_mem: 192 MiB

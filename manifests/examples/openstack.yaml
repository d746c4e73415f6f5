# A Slurm cluster that borrows up to 8 OpenStack servers when the hosts are full. See docs/guides/cloud-overflow.md, and first run:
#   agentctl cloud add uni --provider openstack --credentials clouds.yaml --network lab
# You must supply the cloud's image, with slurmd, slurm-client, munge and nfs-common.
slurm:
  batch:
    ensure: running
    home: 20G
    head: {ip: 10.77.3.10, image: slurm.qcow2}
    compute:
      ips: 10.77.3.11-10.77.3.30
      image: slurm.qcow2
      autoscale: {min: 0, max: 20}
      overflow: {cloud: uni, max: 8, image: Debian 12 with Slurm, types: [m1.large, m1.medium]}

slurm:
  lab:
    ensure: running
    node_cpus: 4
    head: {ip: 10.5.0.10, image: mini.qcow2}
    compute: {ips: 10.5.0.11-10.5.0.18, image: mini.qcow2, autoscale: {min: 0, max: 8}}

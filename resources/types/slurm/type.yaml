# A Slurm cluster, of Debian's packages slurmctld, slurmd, slurm-client and munge.
#
# The head keeps the queue in /var/lib/slurm/slurmctld, so it is stateful. Every VM has the same
# munge key, with which the daemons authenticate one another.
type: slurm
summary: Slurm batch system - a head that queues and schedules jobs, compute nodes that run them
attributes:
  munge_key: {generate: secret, summary: "what all machines of the cluster share, 32 characters or more"}
  node_cpus: {kind: integer, min: 1, max: 1024, default: 1, summary: jobs that one compute node runs at once}
roles:
  head:
    count: 1
    reads: [head, compute]
    start: {run: start, timeout: 120s}
    check: {run: check, every: 5s, timeout: 15s, failures: 3}
    stop: {run: stop, timeout: 60s}
    stateful: true
  compute:
    count: 1..
    after: [head]
    reads: [head, compute]
    start: {run: start, timeout: 120s}
    check: {run: check, every: 5s, timeout: 15s, failures: 3}
    stop: {run: stop, timeout: 60s}
    drain: {run: compute-drain, every: 10s, timeout: 60s, deadline: 1440m}
    metrics: compute-metrics
    edges: {head: {join: {run: compute-join, timeout: 60s}, leave: {run: start, timeout: 120s}}}

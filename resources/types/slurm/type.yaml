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
    subscribe: [head, compute]
    start: {run: start, timeout: 120s}
    health_check: {run: check, interval: 5s, timeout: 15s, failure_threshold: 3}
    stop: {run: stop, timeout: 60s}
    stateful: true
  compute:
    count: 1..
    after: [head]
    subscribe: [head, compute]
    start: {run: start, timeout: 120s}
    health_check: {run: check, interval: 5s, timeout: 15s, failure_threshold: 3}
    stop: {run: stop, timeout: 60s}
    drain: {run: compute-drain, interval: 10s, timeout: 60s, deadline: 1440m}
    metrics: compute-metrics
    member_of: {head: {join: {run: compute-join, timeout: 60s}, leave: {run: start, timeout: 120s}}}

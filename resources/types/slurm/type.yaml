# A Slurm batch cluster that uses Debian's slurmctld, slurmd, slurm-client and munge.
#
# The head is stateful: it keeps the queue in /var/lib/slurm/slurmctld. The daemons authenticate with a shared munge
# key.
type: slurm
summary: "Slurm batch cluster: a head and compute nodes"
attributes:
  users:
    kind: users
    default: ""
    rolling: false
    summary: "user names with their SSH keys"
    warn_without: {home: "without `home`, the output of a job stays on its node; add for example `home: 20G`"}
  home: {kind: share, served_by: head, default: "", summary: "shared /home: the size of a volume of the head, or SERVER:/PATH"}
  scheduler_settings: {kind: strings, default: "", rolling: false, summary: "further lines of slurm.conf"}
  munge_key: {generate: secret, summary: "shared authentication key, at least 32 characters"}
  node_cpus: {kind: integer, min: 1, max: 1024, default_from: compute.vm_ncpu, rolling: false, summary: "concurrent jobs per compute node"}
  node_memory_mib: {kind: integer, min: 1, default_from: compute.vm_mem, rolling: false, summary: "memory per compute node; jobs get 90 %"}
roles:
  head:
    count: 1
    subscribe: [head, compute]
    start: {run: start, timeout: 120s}
    health_check: {run: check, interval: 5s, timeout: 15s, failure_threshold: 3}
    stop: {run: stop, timeout: 60s}
    stateful: true
    metrics: {run: head-metrics, interval: 5s, timeout: 10s, names: [running, pending]}
  compute:
    count: 1..
    after: [head]
    subscribe: [head, compute]
    start: {run: start, timeout: 120s}
    health_check: {run: check, interval: 5s, timeout: 15s, failure_threshold: 3}
    stop: {run: stop, timeout: 60s}
    drain: {run: compute-drain, interval: 10s, timeout: 60s, deadline: 1440m}
    metrics: compute-metrics
    autoscale: {queue: head.pending, running: head.running, target: node_cpus}
    member_of: {head: {join: {run: compute-join, timeout: 120s}, leave: {run: start, timeout: 120s}}}

type: torque
summary: "TORQUE batch cluster: a head and compute nodes"
attributes:
  users:
    kind: users
    default: ""
    rolling: false
    summary: "user names with their SSH keys"
    warn_without: {home: "without `home`, the output of a job stays on its node; add for example `home: 20G`"}
  home: {kind: share, served_by: head, default: "", summary: "shared /home: the size of a volume of the head, or SERVER:/PATH"}
  scheduler_settings: {kind: strings, default: "", rolling: false, used_by: [head], summary: "commands for qmgr"}
  torque_home: {kind: string, default: /var/spool/torque, summary: "state directory that TORQUE was built with"}
  scheduler: {kind: string, choices: [pbs_sched, maui], default: pbs_sched}
  node_slots: {kind: integer, min: 1, max: 1024, default_from: compute.vm_ncpu, rolling: false, summary: "concurrent jobs per compute node"}
roles:
  head:
    count: 1
    stateful: true
    subscribe: [compute]          # `start` creates missing nodes
    start: {run: head-start, timeout: 600s}  # It runs several commands per node.
    health_check: {run: head-check, interval: 5s, timeout: 10s, failure_threshold: 3}
    stop: {run: head-stop, timeout: 120s}
    metrics: {run: head-metrics, interval: 5s, timeout: 10s, names: [running, pending]}
  compute:
    count: 1..
    after: [head]
    subscribe: [head]
    start: {run: compute-start, timeout: 180s}
    health_check: {run: compute-check, interval: 5s, timeout: 10s, failure_threshold: 3}
    stop: {run: compute-stop, timeout: 60s}
    drain: {run: compute-drain, interval: 10s, timeout: 60s, deadline: 1440m}
    metrics: compute-metrics
    autoscale: {queue: head.pending, running: head.running, target: node_slots}
    member_of: {head: {join: {run: compute-join, timeout: 60s}, leave: {run: compute-leave, timeout: 240s}}}

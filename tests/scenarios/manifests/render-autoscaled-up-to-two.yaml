generic:
  render:
    ensure: running
    broker:
      ip: 10.4.0.10
      image: mini.qcow2
      stateful: false
      pool: node3
      start: start-broker
      metrics: {run: count-jobs, interval: 5s, names: [queued]}
    worker:
      ips: 10.4.0.11-10.4.0.13
      image: mini.qcow2
      stateful: false
      start: start-worker
      metrics: {run: print-load, interval: 5s}
      autoscale: {min: 0, max: 2, queue: broker.queued, scale_in_delay: 1m}

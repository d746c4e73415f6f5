type: scaled
roles:
  a: {metrics: {run: go, names: [cpu, Jobs]}, autoscale: [min]}
  b: {metrics: {run: go, names: jobs}, start: go, drain: go, warm_start: true}

# VMs without scripts, so no guest has to answer.
type: box
summary: VMs without services
roles:
  box: {count: 1..}

# VMs without scripts, for tests of the VMs' life cycle.
type: plain
summary: VMs without services
roles:
  node:
    count: 1..

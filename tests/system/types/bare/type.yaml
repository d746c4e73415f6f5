# VMs without services. They need no guest agent, so tests need not wait for a boot.
type: bare
summary: VMs without services
roles:
  node: {count: 1..}
layouts: []

# Stateful VMs, which wait for their host instead of failing over.
type: vault
summary: Stateful VMs without services
roles:
  store: {count: 1.., stateful: true}
layouts: []

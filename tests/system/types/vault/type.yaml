# Stateful VMs. On a local disk they wait for their host instead of failing over.
type: vault
summary: Stateful VMs without services
roles:
  store: {count: 1.., stateful: true}
layouts: []

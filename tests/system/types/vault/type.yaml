# Machines whose disk must not be lost: they wait for their host.
type: vault
summary: Machines that wait for their host when it is lost
roles:
  store: {count: 1.., stateful: true}
layouts: []

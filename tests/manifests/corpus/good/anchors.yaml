# Shared attributes in an anchor.
x-common: &common
  ensure: running
  pool: &hosts [node1, node2]
x-small: &small {vm_mem: 512 MiB, vm_ncpu: 1}
web:
  a:
    <<: *common
    vm_mem: 1 GiB
  b:
    vm_ncpu: 2
    <<: [*small, *common]
    ensure: stopped
  c: &c
    ensure: &word running
    pool: *hosts
batch:
  d: *c
  e: {ensure: *word, <<: *small}

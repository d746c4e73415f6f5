web:
  a:
    ensure: running
    vm_mem: 1G

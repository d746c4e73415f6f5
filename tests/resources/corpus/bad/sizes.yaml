# Sizes and their maxima.
generic:
  above:
    ensure: running
    vm_mem_max: 2G
    vm: {ip: 10.0.0.1, image: a, vm_mem: 4G, vm_ncpu: 4, vm_ncpu_max: 2}
  invalid:
    ensure: running
    vm: {ip: 10.0.0.2, image: a, vm_mem_max: plenty, vm_ncpu_max: 256}

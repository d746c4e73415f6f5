lab:
  class:
    ensure: running
    ips: 10.8.0.10-10.8.0.99
    image: mini.qcow2
    seats: 5
    vm_mem: 4 GiB

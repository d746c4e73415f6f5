# A cloud image, with user data from a file and keys both inline and from files.
web:
  a:
    ensure: running
    guest_setup: cloud-init
    user_data: /user-data
    ssh_authorized_keys: [ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= me@home, /keys]
    vm_mem: 1 GiB
    balancer: [10.0.0.1, debian.qcow2]
    server:   [10.0.0.2, debian.qcow2]
    database: [10.0.0.3, debian.qcow2]
  b:
    ensure: running
    guest_setup: image
    balancer: [10.0.1.1, a]
    server:   [10.0.1.2, a]
    database: [10.0.1.3, a]
== /user-data
#cloud-config
packages: [nginx]
== /keys
# of the night shift

ssh-rsa AAAAB3NzaC1yc2EAAAABaw== one
from="10.0.0.0/8" ssh-rsa AAAAB3NzaC1yc2EAAAABaw== two

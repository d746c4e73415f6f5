# Invalid or unsafe cloud-init attributes.
web:
  a:
    ensure: running
    guest_setup: cloudinit
    balancer: [10.0.0.1, a]
    server:   [10.0.0.2, a]
    database: [10.0.0.3, a]
  b:
    ensure: running
    user_data: /good
    ssh_authorized_keys: ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= me@home
    balancer: [10.0.1.1, a]
    server:   [10.0.1.2, a]
    database: [10.0.1.3, a]
  c:
    ensure: running
    guest_setup: cloud-init
    user_data: /comment-first
    ssh_authorized_keys: [/private, /missing, /none, id_ed25519.pub, [a], 3]
    balancer: [10.0.2.1, a]
    server:   [10.0.2.2, a]
    database: [10.0.2.3, a]
  d:
    ensure: running
    guest_setup: cloud-init
    user_data: {packages: [nginx]}
    balancer: [10.0.3.1, a]
    server:   [10.0.3.2, a]
    database: [10.0.3.3, a]
== /good
#!/bin/sh
== /comment-first
# installs nginx
#cloud-config
packages: [nginx]
== /private
-----BEGIN OPENSSH PRIVATE KEY-----
hunter2hunter2
-----END OPENSSH PRIVATE KEY-----
== /none
# nobody yet

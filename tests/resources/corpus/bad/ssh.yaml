# Guests that would be unreachable by SSH.
web:
  a:
    ensure: running
    ssh_user: root
    ssh_key: /good
    balancer: [10.0.0.1, a]
    server:   [10.0.0.2, a]
    database: [10.0.0.3, a]
  b:
    ensure: running
    channel: ssh
    ssh_user: -oProxyCommand=x
    balancer: [10.0.1.1, a]
    server:   [10.0.1.2, a]
    database: [10.0.1.3, a]
  c:
    ensure: running
    channel: ssh
    guest_setup: image
    balancer: [10.0.2.1, a]
    server:   [10.0.2.2, a]
    database: [10.0.2.3, a]
  d:
    ensure: running
    channel: ssh
    guest_setup: image
    ssh_key: id_ed25519
    balancer: [10.0.3.1, a]
    server:   [10.0.3.2, a]
    database: [10.0.3.3, a]
  e:
    ensure: running
    channel: ssh
    guest_setup: image
    ssh_key: /public
    balancer: [10.0.4.1, a]
    server:   [10.0.4.2, a]
    database: [10.0.4.3, a]
  f:
    ensure: running
    channel: telnet
    balancer: [10.0.5.1, a]
    server:   [10.0.5.2, a]
    database: [10.0.5.3, a]
== /good
-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAEbm9uZQAAAAAAAAABAAAAAXAAAAABcw==
-----END OPENSSH PRIVATE KEY-----
== /public
ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAAWs= me@home

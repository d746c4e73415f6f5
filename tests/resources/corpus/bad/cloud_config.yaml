generic:
  a: {ensure: running, guest_setup: cloud-init, user_data: /tag, vm: {ip: 10.0.0.1, image: a}}
  b: {ensure: running, guest_setup: cloud-init, user_data: /list, vm: {ip: 10.0.0.2, image: a}}
  c: {ensure: running, guest_setup: cloud-init, user_data: /indented, vm: {ip: 10.0.0.3, image: a}}
  d: {ensure: running, guest_setup: cloud-init, user_data: /twice, vm: {ip: 10.0.0.4, image: a}}
== /tag
#cloud-config
password: !letmein
== /list
#cloud-config
- nginx
== /indented
#cloud-config
packages:
    - nginx
  runcmd: [reboot]
== /twice
#cloud-config
runcmd: [a]
runcmd: [b]

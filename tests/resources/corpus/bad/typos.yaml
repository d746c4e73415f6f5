generic:
  a:
    ensure: running
    vm_mem: 32768
    vm_ncpu: 010
    guest_setup: cloud-init
    channel: ssh
    ssh_key: /cut
    user_data: secret
    ssh_authorized_keys: [/putty, ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ2v, /empty, AAAAC3Nza]
    vm: {ip: 10.0.0.1, image: "a.qcow2 "}
  b:
    ensure: running
    guest_setup: image
    channel: ssh
    ssh_key: 5
    vm: {ip: 10.0.0.2, image: a.qcow2}
== /cut
-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmUAAAAE
== /putty
---- BEGIN SSH2 PUBLIC KEY ----
== /empty
# none

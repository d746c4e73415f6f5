# An example of /etc/cierzo/agentd.yaml for three hosts. Only `host` differs between them.
# `agentctl cluster init` and `agentctl host join` create this file. To write it by hand, run
# `agentctl keygen` on each host and enter the public keys here. See man agentd.yaml.
host: {id: 1, name: node1}
secret_key_file: /etc/cierzo/secret.key
hosts:
  - {id: 1, name: node1, address: 192.0.2.11, key: "public key of node1"}
  - {id: 2, name: node2, address: 192.0.2.12, key: "public key of node2"}
  - {id: 3, name: node3, address: 192.0.2.13, key: "public key of node3"}
networks:
  - {name: guests, cidr: 10.77.0.0/16, bridge: br0, gateway: 10.77.0.1, dns: 10.77.0.2, cluster: true}
# capacity: {reserved_memory: 1 GiB}  # Memory for the host itself, which VMs cannot use.

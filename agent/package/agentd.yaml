# An example of /etc/cierzo/agentd.yaml, for three hosts; the same on each but for `host`. It is made by
# `agentctl cluster init` and `agentctl host join`; who writes it by hand makes the keys by
# `agentctl keygen` on each host, and puts the public ones here. man agentd.yaml explains every key.
host: {id: 1, name: node1}
secret_key_file: /etc/cierzo/secret.key
hosts:
  - {id: 1, name: node1, address: 192.0.2.11, key: "public key of node1"}
  - {id: 2, name: node2, address: 192.0.2.12, key: "public key of node2"}
  - {id: 3, name: node3, address: 192.0.2.13, key: "public key of node3"}
networks:
  - {name: guests, cidr: 10.77.0.0/16, bridge: br0, gateway: 10.77.0.1}
# capacity: {reserved_memory: 1 GiB}          # what the host keeps for itself; man agentd.yaml

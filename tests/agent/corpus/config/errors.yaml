host: {id: 01, nam: node1}
secret_key_file: secret.key
hosts:
  - {id: 2, name: node1, address: "nowhere:99999", key: short}
  - {id: 2, name: node1, address: "*", key: '5N.#zmXCg1=cg<GCh1bt<*+yxk2Vm7&H0vPz<W!e', voter: perhaps}
timing: {leader_lease: 1h, host_lease: 1s, clock_drift: 100%, heartbeat: 5}
networks: [{name: a, cidr: 10.77.1.0/16, bridge: br0, gateway: 10.77.255.255}]
capacity: {memory: 0, cpus: -1}
log: loud

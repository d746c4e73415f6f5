---
# Roles as mappings.
torque:
  mytorque:
    ensure: running
    head:    {ip: 10.0.0.10, image: torque-head.qcow2}
    compute: {ips: 10.0.0.11-10.0.0.18, image: torque-compute.qcow2, count: 4}
    pool: [node1, node2, node3]
  second:
  "third one": {}
"web":
  mytorque:
    server:
      - [10.0.0.1, /a.img]
      - - 10.0.0.2
        - /b.img
...

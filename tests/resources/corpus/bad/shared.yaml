# A VM with several roles causes a warning, unless the type has shared_vms.
web:
  w:
    ensure: running
    database: [10.0.0.1, d.img]
    server: {ips: 10.0.0.1-3, image: s.img}
    balancer: {ip: 10.0.0.2, image: s.img}
torque:
  t:
    ensure: running
    head: [10.0.1.3, a]
    compute: {ips: 10.0.1.1-9, image: a}
appscale:
  a:
    ensure: running
    master: [10.0.2.1, a]
    appengine: [10.0.2.1, a]
    database: [10.0.2.1, b]
generic:
  g:
    ensure: running
    front: {ips: 10.0.9.1-3, image: a}
    back: {ips: 10.0.9.2-3, image: a}

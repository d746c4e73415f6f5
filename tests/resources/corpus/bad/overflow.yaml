generic:
  missing:
    ensure: running
    node: {ip: 10.0.0.1, image: a, stateful: false, overflow: {cloud: aws}}
  values:
    ensure: running
    node:
      ip: 10.0.1.1
      image: a
      overflow: {cloud: a b, max: 0, image: "", types: [], spot: maybe, typs: [a]}
  scalar:
    ensure: running
    node: {ip: 10.0.2.1, image: a, overflow: aws}
  stateful:
    ensure: running
    node: {ip: 10.0.3.1, stateful: true, overflow: {cloud: aws, max: 1, image: ami-1, types: a, only: true}}
  volumes:
    ensure: running
    node:
      ip: 10.0.4.1
      image: a
      stateful: false
      volumes: {data: {size: 1G, mount: /srv}}
      overflow: {cloud: aws, max: 1, image: ami-1, types: a}
  imageless:
    ensure: running
    node: {ip: 10.0.5.1, stateful: false, overflow: {cloud: aws, max: 1, image: ami-1, types: a}}
  together:
    ensure: running
    one: {ip: 10.0.6.1, image: a, stateful: false, affinity: [other]}
    other: {ip: 10.0.6.2, image: a, stateful: false, overflow: {cloud: aws, max: 1, image: ami-1, types: a}}
web:
  database:
    ensure: running
    balancer: {ip: 10.0.7.1, image: a}
    server: {ip: 10.0.7.1, image: a, overflow: {cloud: aws, max: 1, image: ami-1, types: a}}
    database: {ip: 10.0.7.2, image: a, overflow: {cloud: aws, max: 1, image: ami-1, types: a}}

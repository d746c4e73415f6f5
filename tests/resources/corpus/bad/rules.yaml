# Invalid affinity and anti-affinity rules.
appscale:
  nobody:  # The master implies login, but no VM has the role open.
    ensure: running
    master: [10.0.0.1, a]
    appengine: {ip: 10.0.0.2, image: a, affinity: [login, open]}
    database: [10.0.0.3, a]
    app_email: me@example.org
    app_password: secret
web:
  both:
    ensure: running
    database: {ip: 10.0.1.1, image: a, anti_affinity: server}
    server: {ip: 10.0.1.2, image: a, affinity: database}
    balancer: [10.0.1.3, a]
  all:
    ensure: running
    database: {ip: 10.0.2.1, image: a, anti_affinity: all}
    server: {ip: 10.0.2.2, image: a, affinity: database}
    balancer: {ip: 10.0.2.3, image: a, affinity: databse}
  forms:
    ensure: running
    database: {ip: 10.0.3.1, image: a, anti_affinity: requierd}
    server: {ip: 10.0.3.2, image: a, anti_affinity: [preferred, database], affinity: 5}
    balancer: {ip: 10.0.3.3, image: a, anti_affinity: true}
  cycle:
    ensure: running
    database: {ip: 10.0.4.1, image: a, affinity: server}
    server: {ip: 10.0.4.2, image: a, affinity: database}
    balancer: {ip: 10.0.4.3, image: a}
  switch:
    ensure: running
    database: {ip: 10.0.9.1, image: a}
    server: {ip: 10.0.9.2, image: a, anti_affinity: yes}
    balancer: {ip: 10.0.9.3, image: a}

# Layouts that AppScale's tools reject, or that are probably errors.
appscale:
  no-controller: {ensure: running, servers: [10.0.1.2, a]}
  two-controllers: {ensure: running, controller: {ips: 10.0.2.1-2, image: a}, servers: [10.0.2.3, a]}
  one-machine-twice: {ensure: running, controller: [10.0.3.1, a], servers: {ips: 10.0.3.1-2, image: a}}
  simple-and-advanced: {ensure: running, controller: [10.0.4.1, a], servers: [10.0.4.2, a], database: [10.0.4.3, a]}
  advanced-and-simple: {ensure: running, master: [10.0.5.1, a], database: [10.0.5.1, a], appengine: [10.0.5.1, a], servers: [10.0.5.2, a]}
  no-master: {ensure: running, appengine: [10.0.6.1, a], database: [10.0.6.1, a]}
  two-masters: {ensure: running, master: {ips: 10.0.7.1-2, image: a}, appengine: [10.0.7.1, a], database: [10.0.7.1, a]}
  no-appengine: {ensure: running, master: [10.0.8.1, a], database: [10.0.8.1, a], login: [10.0.8.1, a]}
  no-database: {ensure: running, master: [10.0.9.1, a], appengine: [10.0.9.1, a]}
  two-logins: {ensure: running, master: [10.0.10.1, a], appengine: [10.0.10.1, a], database: [10.0.10.1, a], login: {ips: 10.0.10.1-2, image: a}}
  two-generations: {ensure: running, master: [10.0.11.1, a], appengine: [10.0.11.1, a], database: [10.0.11.1, a], login: [10.0.11.1, a], taskqueue: [10.0.11.1, a]}
  no-compute: {ensure: running, master: [10.0.12.1, a], database: [10.0.12.1, a], search: [10.0.12.1, a]}
  shadow: {ensure: running, master: [10.0.13.1, a], appengine: [10.0.13.1, a], database: [10.0.13.1, a], shadow: [10.0.13.1, a]}
  replication: {ensure: running, master: [10.0.14.1, a], appengine: [10.0.14.1, a], database: {ips: 10.0.14.1-2, image: a}, replication: 3}
  replication-of-those-in-use: {ensure: running, controller: [10.0.15.1, a], servers: {ips: 10.0.15.2-4, image: a, count: 1}, replication: 3}
  no-replication: {ensure: running, controller: [10.0.16.1, a], servers: [10.0.16.2, a], replication: 0}
  not-ipv4: {ensure: running, controller: [node-1, a], servers: [10.0.17.2, a]}

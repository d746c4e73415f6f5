# Layouts that AppScale's tools accept.
appscale:
  single: {ensure: running, controller: [10.1.1.1, a], replication: 1}
  simple: {ensure: running, controller: [10.1.2.1, a], servers: {ips: 10.1.2.2-3, image: a}, replication: 3}
  master-alone: {ensure: running, master: [10.1.3.1, a], appengine: [10.1.3.1, a], database: [10.1.3.1, a]}
  spread: {ensure: running, master: [10.1.4.1, a], appengine: {ips: 10.1.4.2-3, image: a}, database: {ips: 10.1.4.4-6, image: a}, login: [10.1.4.7, a], zookeeper: {ips: 10.1.4.8-10, image: a}, memcache: [10.1.4.11, a], rabbitmq: [10.1.4.12, a], open: {ips: 10.1.4.13-14, image: a}}
  last-tools: {ensure: running, master: [10.1.5.1, a], compute: {ips: 10.1.5.2-3, image: a}, database: {ips: 10.1.5.2-4, image: a}, zookeeper: {ips: 10.1.5.2-4, image: a}, taskqueue: [10.1.5.1, a], search2: [10.1.5.4, a], load_balancer: [10.1.5.5, a], replication: 2}

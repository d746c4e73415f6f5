# An AppScale platform. What may be declared is what AppScale itself accepts: the layouts of its
# tools of 2012, simple or advanced, and that of its last ones (2020). `start` writes ips.yaml for the
# former and AppScalefile for the latter, whichever the image has.
type: appscale
summary: "AppScale platform: a controller with servers, or a master with separate roles"
attributes:
  # The original's manifests leave these out: its type had an address and a password as defaults,
  # the same for everybody. Here `start` makes them up and keeps them in the controller's (or
  # master's) /root/cierzo/administrator, for root alone. A password has 6 characters or more.
  app_email: {kind: string, default: "", summary: "email address of the administrator"}
  app_password: {kind: string, default: "", secret: true, summary: "password of the administrator"}
  # AppScale's own default: as many as there are databases, 3 of more than 3.
  replication: {kind: integer, min: 1, max_from_role: database, summary: "number of copies of the data"}
roles:
  controller:
    count: 1
    after: [servers]
    subscribe: [controller, servers]
    start: {run: controller-start, timeout: 900s}
    health_check: {run: controller-check, interval: 5s, timeout: 5s, failure_threshold: 3}
    stop: {run: controller-stop, timeout: 300s}
  servers: {count: 0..}       # a controller without is a whole platform
  master:
    count: 1
    stateful: true            # it has the deployment's keys and the uploaded applications
    after: [appengine, compute, database, login, open, zookeeper, memcache,
            rabbitmq, taskqueue, search, search2, load_balancer]
    subscribe: [master, appengine, compute, database, login, open, zookeeper, memcache,
            rabbitmq, taskqueue, search, search2, load_balancer]
    start: {run: controller-start, timeout: 900s}
    health_check: {run: controller-check, interval: 5s, timeout: 5s, failure_threshold: 3}
    stop: {run: controller-stop, timeout: 300s}
  appengine: {count: 1.., min_instances: 1}
  compute: {count: 1.., min_instances: 1}  # what the last tools call appengine
  database: {count: 1.., min_instances: 1, stateful: true}  # for the tools of 2012 the first is the db_master
  login: {count: 0..1}
  open: {count: 0..}
  zookeeper: {count: 0.., stateful: true}
  memcache: {count: 0..}
  rabbitmq: {count: 0.., stateful: true}
  taskqueue: {count: 0.., stateful: true}    # what the last tools call rabbitmq
  search: {count: 0.., stateful: true}
  search2: {count: 0.., stateful: true}
  load_balancer: {count: 0..}
  shadow: {count: 0}          # never declared: other roles bring it along
layouts:
  - [controller, servers]
  - [master, appengine, database, login, open, zookeeper, memcache, rabbitmq]
  - [master, compute, database, open, zookeeper, memcache, taskqueue, search, search2, load_balancer]
exclusive_roles:
  - [controller, servers]
composites:
  controller: [shadow, load_balancer, database, memcache, login, zookeeper, rabbitmq]
  servers: [appengine, memcache, database, load_balancer, rabbitmq]
  master: [shadow, load_balancer]
  login: [load_balancer]
  appengine: [load_balancer]
fallback_roles: {login: master, zookeeper: master, rabbitmq: master, memcache: appengine,
           appengine: controller}
shared_vms: true      # a whole platform on one machine is how it is tried out

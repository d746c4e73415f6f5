# An AppScale platform. It accepts the simple and advanced layouts of AppScale's 2012 tools, and the layout of its 2020
# tools. `start` writes ips.yaml or AppScalefile, depending on the tools in the image.
type: appscale
summary: "AppScale platform: a controller with servers, or a master with separate roles"
attributes:
  # If these are empty, `start` generates them and stores them in /root/cierzo/administrator on the controller or
  # master. A password needs at least 6 characters.
  app_email: {kind: string, default: "", summary: "email address of the administrator"}
  app_password: {kind: string, default: "", secret: true, summary: "password of the administrator"}
  # AppScale's default is the number of databases, at most 3.
  replication: {kind: integer, min: 1, max_from_role: database, summary: "number of copies of the data"}
roles:
  controller:
    count: 1
    after: [servers]
    subscribe: [controller, servers]
    start: {run: controller-start, timeout: 900s}
    health_check: {run: controller-check, interval: 5s, timeout: 5s, failure_threshold: 3}
    stop: {run: controller-stop, timeout: 300s}
    allow_reset: false        # a reset would take the whole platform down
  servers: {count: 0..}       # a controller alone is a complete platform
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
    allow_reset: false        # a reset would take the whole platform down
  appengine: {count: 1.., min_instances: 1}
  compute: {count: 1.., min_instances: 1}  # the 2020 name of appengine
  database: {count: 1.., min_instances: 1, stateful: true}  # with the 2012 tools, the first is the db_master
  login: {count: 0..1}
  open: {count: 0..}
  zookeeper: {count: 0.., stateful: true}
  memcache: {count: 0..}
  rabbitmq: {count: 0.., stateful: true}
  taskqueue: {count: 0.., stateful: true}    # the 2020 name of rabbitmq
  search: {count: 0.., stateful: true}
  search2: {count: 0.., stateful: true}
  load_balancer: {count: 0..}
  shadow: {count: 0}          # only implied by other roles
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
shared_vms: true      # a single-VM platform is a normal test setup

# A three-tier web site. Cierzo starts the database first, then the servers, then the balancer, and
# runs the balancer's start again whenever the set of servers changes.
#
# The scripts work in any guest that has, by role: redis or MariaDB (database), busybox (server),
# nginx (balancer), with systemd or without.
type: web
summary: "Three-tier web site: balancer, application servers, database"
attributes:
  port: {default: 80, kind: port, summary: "port of the balancer"}
  application: {kind: string, default: "", summary: "shell command that runs your application on each server (default: a visit counter)"}
  application_port: {kind: port, default: 8080, summary: "port of the application"}
  application_check: {kind: string, default: /alive, summary: "URL path that returns a 2xx status while the application is healthy"}
  database_password: {generate: secret, summary: "password of the MariaDB user web, who owns the database web"}
roles:
  database:
    count: 1
    stateful: true
    start: {run: database-start, timeout: 900s}  # After a power cut a large one takes its time.
    health_check: {run: database-check, interval: 5s, timeout: 3s, failure_threshold: 3}
    stop: database-stop
  server:
    count: 1..
    after: [database]
    subscribe: [database]
    allow_partial: true  # One that cannot be had must not keep the balancer from the others.
    start: server-start
    health_check: {run: server-check, interval: 2s, timeout: 5s, failure_threshold: 3}
    stop: server-stop
    metrics: metrics
  balancer:
    count: 1
    after: [server]
    subscribe: [server]
    start: balancer-start
    health_check: {run: balancer-check, interval: 2s, timeout: 10s, failure_threshold: 3}
    stop: balancer-stop
    metrics: metrics
layouts: []

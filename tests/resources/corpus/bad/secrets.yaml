web:
  empty:
    ensure: running
    balancer: [10.0.0.1, a.qcow2]
    server: [10.0.0.2, a.qcow2]
    database: [10.0.0.3, a.qcow2]
    database_password: ""
  insecure:
    ensure: running
    balancer: [10.0.1.1, a.qcow2]
    server: [10.0.1.2, a.qcow2]
    database: [10.0.1.3, a.qcow2]
    tls_certificate: /certificate
== /certificate
This is no certificate.

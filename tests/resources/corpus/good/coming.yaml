# Inline roles with drain, metrics, member_of and outputs.
generic:
  farm:
    ensure: running
    head:
      ip: 10.0.0.10
      image: a.qcow2
      start: echo "url=http://$CIERZO_ADDRESS/" >>"$CIERZO_OUTPUTS"
      outputs: url
    store:
      ip: 10.0.0.11
      image: a.qcow2
      start: echo "token=t" >>"$CIERZO_OUTPUTS"
      outputs: {token: {secret: true}}
    node:
      ips: 10.0.0.20-10.0.0.22
      image: a.qcow2
      count: 2
      after: head
      start: serve
      drain: {run: "! has-work", interval: 1s, timeout: 2s, deadline: 1m}
      metrics: {run: echo load=0, interval: 10s}
      member_of:
        head: {join: greet "$CIERZO_MEMBER_NAME", leave: {run: forget "$CIERZO_MEMBER_NAME", timeout: 5s}}
        store: {leave: wipe}

generic:
  none:
    ensure: running
  wrong:
    ensure: running
    vm_mme: 1 GiB
    store: {ip: 10.0.0.5, image: web.qcow2, start: "", health_check: {run: "true", interval: often}, port: 80}
    front: {ip: 10.0.0.6, image: web.qcow2, start: [a, b], after: stroe, on_host_lost: never}
    Front: {ip: 10.0.0.7, image: web.qcow2}
    blank: {start: "true"}
    slow: {ip: 10.0.0.10, image: web.qcow2, stop: {run: "true", timeout: [1]}}
    bare: 10.0.0.11
    edgy: {ip: 10.0.0.12, image: web.qcow2, start: "true", member_of: store}
    edged: {ip: 10.0.0.13, image: web.qcow2, member_of: {store: "true", front: {jion: "true", leave: ""}, nobody: {join: "true"}}}
    sayer: {ip: 10.0.0.14, image: web.qcow2, start: "true", outputs: {url: {secret: perhaps, kind: port}, "two words": {}}}
    mute: {ip: 10.0.0.15, image: web.qcow2, outputs: url, metrics: {run: "true", failure_threshold: 3}, drain: {run: "true", deadline: late}}
  circle:
    ensure: running
    one: {ip: 10.0.0.8, image: web.qcow2, after: two}
    two: {ip: 10.0.0.9, image: web.qcow2, after: [one]}

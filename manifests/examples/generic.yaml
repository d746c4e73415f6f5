# A generic resource: roles of any name, with their commands in the manifest. resources/images/build creates the image,
# which has Redis and BusyBox.
generic:
  notes:
    ensure: running
    vm_mem: 160 MiB
    store:
      ip: 10.77.1.40
      stateful: true  # The default. Its disk is replicated, and never replaced by an empty one.
      image: web.qcow2
      start: |
        redis-cli ping >/dev/null 2>&1 || redis-server --daemonize yes --bind "$CIERZO_ADDRESS" 127.0.0.1 --protected-mode no
      health_check: redis-cli ping | grep -q PONG
      stop: redis-cli shutdown
    page:
      ips: 10.77.1.41-10.77.1.42
      image: web.qcow2
      stateful: false
      after: store
      subscribe: store
      start: |
        mkdir -p /srv/notes && echo "notes of $CIERZO_NAME, kept by $CIERZO_ADDRESSES_STORE" >/srv/notes/index.html
        killall -q httpd; busybox httpd -p 80 -h /srv/notes
      health_check: {run: "wget -q -O - http://127.0.0.1/ | grep -q notes", interval: 2s, timeout: 2s}

generic:
  alias:
    ensure: running
    disk: shared
    vm: {ip: 10.8.0.20, image: /shared/link, stateful: false}

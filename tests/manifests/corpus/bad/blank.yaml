web:
  a:
    backup:
    password: #secret
    vm: {ip: 10.0.0.1, stateful}
    users: {ana: }

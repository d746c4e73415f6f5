# The names of VMs, and the previous names of resources and roles.
generic:
  one:
    ensure: running
    renamed_from: a/b
    both: {ip: 10.0.0.1, image: a, name: x, names: [y]}
    few: {ips: 10.0.0.2-3, image: a, names: [z]}
    twice: {ips: 10.0.0.4-5, image: a, names: [same, same]}
    path: {ip: 10.0.0.6, image: a, name: ../etc}
    other: {ip: 10.0.0.7, image: a, names: {10.0.0.8: w}}
    old: {ip: 10.0.0.9, image: a, renamed_from: [r]}
  two:
    ensure: running
    first: {ip: 10.0.1.1, image: a, name: mail}
    second: {ip: 10.0.1.1, image: a, name: post}
    third: {ip: 10.0.1.2, image: a, name: mail}
  three:
    ensure: running
    vm: {ip: 10.0.2.1, image: a, name: mail}

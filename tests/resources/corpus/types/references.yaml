type: references
attributes:
  home: {kind: share, default: [1]}
  people: {kind: users, default: [1], warn_without: {hme: lacks a home}}
  certificate: {kind: file, default: [1], used_by: [haed], private_key_in: slots}
  slots: {kind: integer, default_from: head.cpus}
roles:
  head:
    attributes: {people: {kind: users}}

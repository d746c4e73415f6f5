type: t
has_seats: true
roles:
  a: {}

type: relations
attributes:
  copies: {kind: integer, max_from_role: b}
  shares: {kind: integer, max_from_role: nobody}
  words: {max_from_role: a}
roles:
  a:
    attributes:
      own: {kind: integer, max_from_role: b}
  b: {}
layouts: [[a, b], [b]]
exclusive_roles: [[a, c], []]

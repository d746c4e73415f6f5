# The types of plain scalars. `yes` and `on` are strings, as in YAML 1.2 and Puppet.
web:
  scalars:
    string: [running, 'yes', yes, on, off, 10.0.0.1, 10.0.0.11-10.0.0.18, 5s, 1:30, 1_000, 2012-06-14, 0x, +, -, .]
    quoted: ['3', "010", 'true', '~', '', "null"]
    boolean: [true, True, false, FALSE]
    nothing: [~, null, ]
    integer: [0, 7, -7, +7, 0x1F, 0o17, 9223372036854775807, -9223372036854775808]
    decimal: [1.5, -0.5, .5, 1., 1e3, 1.5E-3]
    latin: "a\_b\Nc"
    escapes: "a\tb\nc \"d\" \\ \u00e9 \U0001F32C \x41"
    literal: |
      first
        second
    folded: >-
      one
      line

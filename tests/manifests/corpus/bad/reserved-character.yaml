web:
  a:
    password: @secret

web:
  a:
    image: “a.qcow2”
    password: secret 
    text: a
    - b

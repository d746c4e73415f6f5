lab:
  empty:
    ensure: running
  settings:
    ensure: running
    seats: 0
    ips: [10.1.0.1-10.1.0.9, 10.1.0.9]
    expires: tomorrow
    starting_mac_address: "52:54:00:00:00:01"
    desk: {image: a}
    roles:
      web_server: {}
      image: {}
      db: {count: 2}
      cache: 3
  roster:
    ensure: running
    roster: /students
    ips: 10.2.0.1-10.2.0.9
    image: a
  a-lab-with-a-name-of-forty-characters-xx:
    ensure: running
    roster: [maximiliane-von-hohenzollern]
    ips: 10.3.0.1
    image: a
  a:
    ensure: running
    roster: [b-1]
    ips: 10.4.0.1-10.4.0.9
    image: a
  private:
    ensure: running
    roster: /private
    ips: 10.5.0.1
    image: a
generic:
  a-vm:
    ensure: running
    b: [10.4.0.9, a]
== /students
name
ana,Ana,Díaz
ben,"Ben
carl,=C3
== /private
-----BEGIN OPENSSH PRIVATE KEY-----
b3BlbnNzaC1rZXktdjEAAAAABG5vbmU

# Identical seats with a login each. docs/guides/labs.md explains the attributes and `roles`.
type: lab
summary: Isolated seats for a class, each with its own VMs and login
roles_in_manifest: true
has_seats: true
attributes:
  seats: {kind: integer, min: 1, max: 500, summary: "Number of seats, named student1 to studentN"}
  roster: {kind: strings, summary: "File or list with a line USER[,FULL NAME][,SSH KEY] for each seat"}
  ips: {kind: strings, required: true, summary: Address ranges that are reserved for the lab}
  image: {kind: string, summary: Image of the roles that name none}
  expires: {kind: string, summary: "Time at which the lab stops, such as 2027-01-15 18:00 +01:00"}
  isolate_seats: {kind: boolean, default: true, summary: Block all traffic between seats}
  sudo: {kind: boolean, default: true, summary: Let each user run any command with sudo}
  password_seed: {generate: secret, summary: Secret from which the passwords are derived}

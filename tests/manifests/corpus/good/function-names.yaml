# Puppet's function names are not reserved, so a type can have one.
tag:
  shelves: {ensure: running}
include:
  others: {ensure: running}
warning:
  lights: {ensure: stopped}

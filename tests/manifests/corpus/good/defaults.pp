# Defaults apply to the whole file. A resource's own attributes take precedence.
torque { 'above': ensure => running }
Torque {
  pool    => ['node1', 'node2'],
  vm_ncpu => 2,
}
torque { 'below': ensure => running, vm_ncpu => 4; 'undone': pool => undef }
web { 'other': ensure => running }

# The thesis' older attributes without their files, and a stop manifest that names no roles.
torque { 'batch':
  ensure   => running,
  ip_file  => '/srv/addresses.yaml',
  img_file => '/srv/images.yaml',
}
appscale { 'platform': ensure => stopped }

# An attribute that a syntax error hides is not reported as missing.
$image = $imgae
Web { balancer => ['10.0.0.3' 'a'] }
web { 'a':
  ensure   => runing,
  server   => ['10.0.0.2', $image],
  database => ['10.0.0.1' 'a'],
}
web { 'b':
  ensure => running,
  server => ['10.0.1.2', 'a'],
}

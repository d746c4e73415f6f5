generic { 'farm':
  ensure => running,
  node   => {
    ips      => '10.0.0.11-10.0.0.12',
    stateful => false,
    overflow => [
      { cloud => 'uni', max => 1, image => 'Debian 12 (Bookworm)', types => ['m1 small'], only => true },
      { cloud => 'aws', max => 1, image => 'ami-1', types => ['large'], only => true, spot => true },
    ],
  },
}

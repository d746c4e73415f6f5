# From the thesis. You must supply its host, its images, and the files in /etc/puppet/modules.
torque {'mytorque':
  head      => ["155.210.155.73", "/var/tmp/lucid-tor1.img"],
  compute   => ["/etc/puppet/modules/torque/files/compute-ips.txt",
                "/etc/puppet/modules/torque/files/compute-imgs.txt"],
  vm_domain => "/etc/puppet/modules/torque/files/template.xml",
  pool      => ["155.210.155.70"],
  ensure    => running,
}

# Invalid templates. The positions refer to the template.
web:
  text:     {ensure: running, database: [10.0.0.1, a], server: [10.0.0.2, a], balancer: [10.0.0.3, a], vm_domain: /text.xml}
  empty:    {ensure: running, database: [10.0.1.1, a], server: [10.0.1.2, a], balancer: [10.0.1.3, a], vm_domain: /empty.xml}
  network:  {ensure: running, database: [10.0.2.1, a], server: [10.0.2.2, a], balancer: [10.0.2.3, a], vm_domain: /network.xml}
  broken:   {ensure: running, database: [10.0.3.1, a], server: [10.0.3.2, a], balancer: [10.0.3.3, a], vm_domain: /broken.xml}
  unknown:  {ensure: running, database: [10.0.4.1, a], server: [10.0.4.2, a], balancer: [10.0.4.3, a], vm_domain: /unknown.xml}
  open:     {ensure: running, database: [10.0.5.1, a], server: [10.0.5.2, a], balancer: [10.0.5.3, a], vm_domain: /open.xml}
  two:      {ensure: running, database: [10.0.6.1, a], server: [10.0.6.2, a], balancer: [10.0.6.3, a], vm_domain: /two.xml}
== /text.xml
just text
== /empty.xml
== /network.xml
<?xml version="1.0"?>
<!-- of another kind -->
<network><name>x</name></network>
== /broken.xml
<domain>
  <name><%= vm[:name] %></name>
  <devices>
</domain>
== /unknown.xml
<domain>
  <name><%= vm[:nmae] %></name>
  <memory><%= vm[:ip] %></memory>
  <vcpu><% exit %></vcpu>
</domain>
== /open.xml
<domain>
  <name><%= vm[:name] </name>
</domain>
== /two.xml
<domain/>
<domain/>

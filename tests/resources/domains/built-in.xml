<domain type="qemu">
  <os>
    <type arch="x86_64" machine="q35">hvm</type>
  </os>
  <features>
    <acpi />
    <apic />
  </features>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>destroy</on_crash>
  <devices>
    <controller type="usb" model="none" />
    <memballoon model="none" />
    <rng model="virtio">
      <backend model="random">/dev/urandom</backend>
    </rng>
    <disk type="file" device="disk">
      <source file="/var/lib/cierzo/disks/myweb-server-1.qcow2" />
      <driver name="qemu" type="qcow2" discard="unmap" />
      <backingStore />
      <target dev="vda" bus="virtio" />
    </disk>
    <interface type="bridge">
      <source bridge="br0" />
      <model type="virtio" />
      <rom enabled="no" />
      <mac address="52:54:00:4d:01:0b" />
      <driver queues="2" />
      <target dev="czv69b3e1645b00" />
    </interface>
    <channel type="unix">
      <target type="virtio" name="org.qemu.guest_agent.0" />
    </channel>
    <video>
      <model type="vga" />
      <address type="pci" bus="0" slot="25" />
    </video>
    <panic model="isa" />
    <serial type="pty">
      <log file="/var/log/cierzo/myweb-server-1.log" append="off" />
      <target port="0" />
    </serial>
  </devices>
  <name>myweb-server-1</name>
  <uuid>e625a4ac-8f46-593e-a9f1-6c1a811d8a41</uuid>
  <memory unit="KiB">163840</memory>
  <currentMemory unit="KiB">163840</currentMemory>
  <vcpu>2</vcpu>
  <cpu mode="maximum">
    <topology sockets="2" cores="1" threads="1" />
  </cpu>
  <metadata>
    <cierzo:instance xmlns:cierzo="https://cierzo.org/xmlns/instance/1" name="myweb-server-1" resource="myweb" term="7" owner="2" sequence="31" image="web.qcow2" memory_kib="163840" vcpus="2" ssh="yes" on_isolation="pause" disk="local" new_disk="no" address="10.77.1.11" filter_mac="52:54:00:4d:01:0b" filter_address="10.77.1.11">
      <cierzo:setting key="channel" value="ssh as root" />
      <cierzo:role>server</cierzo:role>
    </cierzo:instance>
  </metadata>
</domain>

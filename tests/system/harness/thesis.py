"""The environment that the thesis' manifests in manifests/examples expect, so they apply unchanged.

The hosts have addresses from 155.210.155.70. Address lists, image lists and a domain template are
in /etc/puppet/modules, and the images in /var/tmp. The lists and the template are those of the
thesis, with a machine type that QEMU has since dropped.

TORQUE and AppScale are fakes (tests/fakes) in the mini image. CIERZO_TORQUE_IMAGE can name an image
with the real TORQUE; see CONTRIBUTING.md.

The types are the built-in ones with health checks every 2 s, which shortens the tests that kill
each daemon. Other tests are faster without `fast_checks`, because the checks load emulated guests.
"""

import os
import pathlib
import re
import shutil

from . import image, virtualization
from .network import Network
from .cluster import IMAGES, REPOSITORY, Cluster

NETWORK = Network("155.210.155.0/24", "155.210.155.1", "155.210.155.70")
MANIFESTS = REPOSITORY / "manifests" / "examples"
FAKES = REPOSITORY / "tests" / "fakes"

TEMPLATE = """\
<domain type='kvm'>
  <name><%= vm[:name] %></name>
  <uuid><%= vm[:uuid] %></uuid>
  <memory><%= vm[:mem] %></memory>
  <currentMemory><%= vm[:mem] %></currentMemory>
  <vcpu><%= vm[:ncpu] %></vcpu>
  <os>
    <type arch='x86_64' machine='pc-0.14'>hvm</type>
    <boot dev='hd'/>
  </os>
  <features><acpi/><apic/><pae/></features>
  <clock offset='utc'/>
  <on_poweroff>destroy</on_poweroff>
  <on_reboot>restart</on_reboot>
  <on_crash>restart</on_crash>
  <devices>
    <emulator>/usr/bin/kvm</emulator>
    <disk type='file' device='disk'>
      <driver name='qemu' type='qcow2'/>
      <source file='<%= vm[:disk] %>'/>
      <target dev='vda' bus='virtio'/>
    </disk>
    <interface type='bridge'>
      <source bridge='br0'/>
      <target dev='vnet0'/>
      <mac address="<%= vm[:mac] %>"/>
      <model type='virtio'/>
      <address type='pci' domain='0x0000' bus='0x00' slot='0x03' function='0x0'/>
    </interface>
    <console type='pty'><target port='0'/></console>
    <serial type='pty'><target port='0'/></serial>
    <graphics type='vnc' port='5900' autoport='yes' listen='127.0.0.1'/>
    <video><model type='cirrus' vram='9216' heads='1'/></video>
  </devices>
</domain>
"""

# The lists end without a newline, like some of the thesis' files.
FILES = {
    "torque/files/compute-ips.txt": "155.210.155.177\n155.210.155.178\n155.210.155.175",
    "torque/files/compute-imgs.txt":
        "/var/tmp/lucid-tor2.img\n/var/tmp/lucid-tor3.img\n/var/tmp/lucid-tor4.img",
    "torque/files/template.xml": TEMPLATE,
    "web/files/server-ips.txt": "155.210.155.73\n155.210.155.178",
    "web/files/server-imgs.txt": "/var/tmp/lucid-web.img\n/var/tmp/lucid-web2.img",
    "web/files/template.xml": TEMPLATE,
    "appscale/files/open-ips.txt": "155.210.155.177\n155.210.155.178",
    "appscale/files/open-imgs.txt": "/var/tmp/lucid-app2.img\n/var/tmp/lucid-app3.img",
    "appscale/files/template.xml": TEMPLATE,
}
IMAGE_NAMES = {
    "torque": ["lucid-tor1", "lucid-tor2", "lucid-tor3", "lucid-tor4"],
    "web": ["lucid-lb", "lucid-web", "lucid-web2", "lucid-db"],
    "appscale": ["lucid-app1", "lucid-app2", "lucid-app3"],
}

# In the mini image only /data is on a disk, so persistent state must be stored there.
TORQUE_BOOT = """\
#!/bin/sh
mkdir -p /data/torque /var/spool /home/worker
ln -s /data/torque /var/spool/torque
"""
APPSCALE_BOOT = """\
#!/bin/sh
mkdir -p /data/appscale /data/cierzo /root
ln -s /data/appscale /root/.appscale
ln -s /data/cierzo /root/cierzo
cp /root/.ssh/authorized /data/appscale/appscale.key
"""


def make_fake_image(kind, target, base_name="mini"):
    """Creates an image with the fake `torque` or `appscale`."""
    files = image.perl("strict", "POSIX")
    fake = (FAKES / kind).read_text(encoding="utf-8")
    if kind == "torque":
        # New nodes are online at once. type_scripts/test_torque.py covers the wait for them.
        fake, found = re.subn(r"new_node_seconds = \d+", "new_node_seconds = 0", fake)
        assert found == 1, "the fake has no delay for new nodes"
        programs = [f"/usr/local/sbin/{name}" for name in (
            "pbs_server", "pbs_mom", "pbs_sched", "trqauthd", "qmgr", "qsub", "qstat", "qterm",
            "pbsnodes", "qrerun", "qdel")]
        files["/etc/rc.fake"] = TORQUE_BOOT
        inittab = "::sysinit:/etc/rc.fake\n"
    else:
        tools = "/usr/local/appscale-tools/bin"
        programs = [f"{tools}/appscale-run-instances", f"{tools}/appscale-terminate-instances",
                    "/usr/local/sbin/AppController", "/usr/local/sbin/sshd"]
        files["/etc/rc.fake"] = APPSCALE_BOOT
        files["/root/.ssh/authorized"] = "the key of every VM of this image\n"
        inittab = "::sysinit:/etc/rc.fake\n::once:/usr/local/sbin/sshd\n"
    files.update({path: fake for path in programs})
    image.add_to_mini(IMAGES, target, files, inittab, base_name)


def real_torque():
    """Returns the image that CIERZO_TORQUE_IMAGE names, or None if the fake is to be used."""
    named = os.environ.get("CIERZO_TORQUE_IMAGE")
    if named is None:
        return None
    path = REPOSITORY / named
    if not path.is_file():
        raise FileNotFoundError(f"CIERZO_TORQUE_IMAGE={named}: there is no such image; unset it to "
                                "test against the fake")
    return path


def make_images(kind, directory):
    """Creates in `directory` the images that the thesis' manifest of this type names."""
    if kind == "web":
        first = IMAGES / "web.qcow2"
    elif kind == "torque" and real_torque():
        first = real_torque()
    else:
        first = directory / f"{kind}.qcow2"
        make_fake_image(kind, first)
    for name in IMAGE_NAMES[kind]:
        (directory / f"{name}.img").symlink_to(first)
        if pathlib.Path(f"{first}.yaml").exists():  # An image without a sidecar has its own boot loader.
            settings = virtualization.sidecar(first)
            (directory / f"{name}.img.yaml").write_text(
                "".join(f'{key}: "{value}"\n' for key, value in settings.items()), encoding="utf-8")


def type_with_fast_checks(kind, directory):
    """Copies the built-in type `kind` with a check interval of 2 s. Returns the types directory."""
    copy = directory / "types" / kind
    shutil.copytree(REPOSITORY / "resources" / "types" / kind, copy)
    file = copy / "type.yaml"
    text, found = re.subn(r"(health_check: .*?interval:) \d+s", r"\1 2s",
                          file.read_text(encoding="utf-8"))
    assert found > 0, f"{kind} has no health check"
    file.write_text(text, encoding="utf-8")
    return copy.parent


def thesis_cluster(kind, directory, hosts=3, fast_checks=True):
    """Returns a cluster for the thesis' manifest of one type. `directory` must be empty."""
    modules = directory / "puppet" / "modules"
    for path, text in FILES.items():
        file = modules / path
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text, encoding="utf-8")
    tmp = directory / "tmp"
    tmp.mkdir()
    make_images(kind, tmp)
    # The manifests leave vm_mem at its default of 1 GiB, and put all VMs on one host.
    return Cluster(hosts=hosts, network=NETWORK, memory="6 GiB",
                   types=[type_with_fast_checks(kind, directory)] if fast_checks else [],
                   own={"/etc/puppet": directory / "puppet", "/var/tmp": tmp})


def with_all_hosts(manifest, directory):
    """Writes a copy of the manifest whose pool has all hosts, and returns its path."""
    text = (MANIFESTS / manifest).read_text(encoding="utf-8")
    narrow = 'pool      => ["155.210.155.70"]'
    assert text.count(narrow) == 1, f"{manifest} does not have the thesis' pool"
    file = directory / manifest
    file.write_text(text.replace(
        narrow, 'pool      => ["155.210.155.70", "155.210.155.71", "155.210.155.72"]'),
        encoding="utf-8")
    return file

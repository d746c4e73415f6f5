"""Libvirt VMs and OVAs for `agentctl import`."""

import contextlib
import fcntl
import hashlib
import os
import pathlib
import shutil
import signal
import subprocess
import tempfile

from . import enclosure, guest, samples
from .cluster import IMAGES
from .replication import Instance

DISK = """<disk type='file' device='disk'><driver name='qemu' type='{format}'/>
<source file='{path}'/><target dev='{target}' bus='{bus}'/>{more}</disk>"""


def own_images():
    """Creates an image directory with the mini image, which an import may write to."""
    directory = pathlib.Path(tempfile.mkdtemp(dir=enclosure.scratch()))
    directory.chmod(0o755)
    (directory / "boot").mkdir()
    for name in ("mini.qcow2", "mini.qcow2.yaml", "boot/vmlinux", "boot/mini.cpio"):
        shutil.copy(IMAGES / name, directory / name)
    return directory


def disk(path, target, bus, *, form="raw", more=""):
    """The XML of a further disk."""
    return DISK.format(format=form, path=path, target=target, bus=bus, more=more)


def marked_file(path, text, size):
    """Creates a sparse file that begins with a text."""
    with open(path, "wb") as file:
        file.write(text.encode())
        file.truncate(size)
    return path


def define(cluster, host, name, devices="", change=lambda xml: xml):
    """Defines a VM with the mini image and these further devices. It is off."""
    original = guest.UnmanagedVm(cluster, host, name)
    xml = host.virsh("dumpxml", "--inactive", name)
    host.virsh("destroy", name)
    xml = change(xml.replace("</devices>", devices + "</devices>"))
    host.virsh("define", samples.write(cluster, "original.xml", xml))
    return original


def manifest(cluster, host, source, *options, name=None):
    """Runs `agentctl import`, and returns the path of its manifest."""
    name = name or source
    return samples.write(cluster, f"{name}.yaml", cluster.agentctl(
        host, "import", "--print", "--template", cluster.directory / f"{name}.template.xml", *options, source))


@contextlib.contextmanager
def locked(images):
    """Keeps imports from installing their images in a directory."""
    directory = os.open(images, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        yield
    finally:
        os.close(directory)


@contextlib.contextmanager
def applying(cluster, host, path, step):
    """Runs `agentctl apply` until it prints a step, and kills it at the end of the block."""
    with subprocess.Popen(cluster.agentctl_command(host, "apply", path), text=True,
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT,
                          start_new_session=True) as process:
        try:
            printed = ""
            while step not in printed:
                line = process.stdout.readline()
                assert line, f"apply has ended without {step!r}:\n{printed}"
                printed += line
            yield
        finally:
            # The process is nsenter, and agentctl is its child.
            with contextlib.suppress(ProcessLookupError):
                os.killpg(process.pid, signal.SIGKILL)
            process.stdout.read()


def start_copy(cluster, host, path, name, address):
    """Applies a manifest. The test image does not keep its address, as a real guest would."""
    cluster.agentctl(host, "apply", "--no-wait", path, seconds=samples.BOOT_SECONDS)
    vm = Instance(cluster, f"{name}-server-1")
    vm.shell(f"ip addr add {address}/16 dev eth0; ip link set eth0 up")
    return vm


def checksums(*paths):
    """The checksums of some small files."""
    return [hashlib.sha256(path.read_bytes()).hexdigest() for path in paths]


def pack_ova(directory, name, disks, macs, controllers=None, *, iso=None):
    """Creates an OVA with these disks and virtio interfaces.

    `controllers` has the kind of each disk's controller (default: VirtualBox's virtio-scsi).
    """
    controllers = controllers or ["VirtioSCSI"] * len(disks)

    def item(kind, **fields):
        inner = "".join(f"<rasd:{key}>{value}</rasd:{key}>" for key, value in fields.items())
        return f"<Item><rasd:ResourceType>{kind}</rasd:ResourceType>{inner}</Item>"
    members = [f"disk{i}.vmdk" for i in range(len(disks))]
    for member, source in zip(members, disks):
        subprocess.run(["qemu-img", "convert", "-O", "vmdk", "-o", "subformat=streamOptimized",
                        source, directory / member], check=True)
    items = [item(4, VirtualQuantity=256, AllocationUnits="MegaBytes"),
             *(item(5 if controller == "PIIX4" else 20, InstanceID=controller,
                    ResourceSubType=controller)
               for controller in dict.fromkeys(controllers)),
             *(item(17, Parent=parent, HostResource=f"/disk/{file_name}")
               for file_name, parent in zip(members, controllers)),
             *(item(10, Connection="NAT", ResourceSubType="virtio", Address=mac) for mac in macs)]
    if iso:
        members.append(shutil.copy(iso, directory / "cd.iso").name)
        items.append(item(15, HostResource="/disk/cd.iso"))
    (directory / "vm.ovf").write_text(
        "<Envelope xmlns:ovf='o' xmlns:rasd='r'><References>"
        + "".join(f"<File ovf:id='{file_name}' ovf:href='{file_name}'/>" for file_name in members)
        + "</References><DiskSection>"
        + "".join(f"<Disk ovf:diskId='{file_name}' ovf:fileRef='{file_name}'/>"
                  for file_name in members)
        + f"</DiskSection><VirtualSystem ovf:id='{name}'><VirtualHardwareSection>{''.join(items)}"
        + "</VirtualHardwareSection></VirtualSystem></Envelope>", encoding="utf-8")
    files = " ".join(["vm.ovf", *members])
    subprocess.run(f"sha256sum --tag {files} >vm.mf && tar -cf {name}.ova {files} vm.mf",
                   shell=True, cwd=directory, check=True)
    return directory / f"{name}.ova"

"""Boots the guest of an EC2 instance or an OpenStack server with its user data.

Each guest is on a private network of its own, behind QEMU's NAT. Only UDP port 51820 of its public
address is forwarded, as by a security group.

The image `ami-debian` is a Debian cloud image with the real cloud-init. The others are the small
test images, which boot ten times as fast. They get WireGuard, an SSH server and a fake cloud-init
that runs the boot hook. It is like the data source Ec2, so a server has its UUID only in SMBIOS.
"""

import email
import json
import pathlib
import shutil
import subprocess

import yaml

from harness.cluster import BUILD
from harness.image import with_libraries
from harness.network import run

IMAGES = {"ami-debian": "cloud", "ami-mini": "mini", "ami-web": "web", "ami-sge": "sge", "ami-slurm": "slurm"}
MODULES = BUILD / "cloud" / "modules"
PROGRAMS = ("/usr/sbin/dropbear", "/usr/bin/wg", "/usr/sbin/ip")
FAKE_CLOUD_INIT = """\
#!/bin/sh
until [ -e /sys/class/net/eth0 ]; do sleep 0.05; done
ip address add 10.0.2.15/24 dev eth0
ip link set eth0 up
ip route add default via 10.0.2.2
mkdir -p /etc/dropbear /run/cloud-init
chmod 700 /root
INSTANCE_ID=i-00000001 sh /boothook
dropbear -R -s
touch /run/cloud-init/result.json
"""
# Reports on the console whether the gateway's first packet has led to a handshake.
REPORT_HANDSHAKE = """\
(
  until wg show cierzo0 transfer | cut -f2 | grep -q '^[1-9]'; do sleep 1; done
  sleep 5
  wg show cierzo0 latest-handshakes | cut -f2 | sed 's/^0$/failed/; s/^[0-9]*$/done/; s/^/handshake /'
) >/dev/console 2>/dev/null &
"""


def additions(directory, user_data, server):
    """Returns an initramfs archive with everything that a small image lacks."""
    hook = next(part.get_payload() for part in email.message_from_bytes(user_data).walk()
                if part.get_content_type() == "text/cloud-boothook")
    root = directory / "root"
    cloud_init = FAKE_CLOUD_INIT + (REPORT_HANDSHAKE if server else "")
    files = {path: source.read_bytes() for path, source in with_libraries(*PROGRAMS).items()}
    files |= {"/sbin/ip": pathlib.Path("/sbin/ip").read_bytes()}  # BusyBox's has no uidrange.
    files |= {f"/lib/modules/{module.name}": module.read_bytes() for module in MODULES.glob("*.ko")}
    files |= {"/boothook": hook.encode(), "/etc/boot.d/zz-cloud-init": cloud_init.encode(),
              "/usr/bin/cloud-init": b"#!/bin/sh\n",
              "/usr/sbin/qemu-ga": b"#!/bin/sh\nexec sleep 1000000\n"}
    for path, content in files.items():
        inside = root / path.lstrip("/")
        inside.parent.mkdir(parents=True, exist_ok=True)
        inside.write_bytes(content)
        inside.chmod(0o755)
    names = "\n".join(sorted(str(path.relative_to(root)) for path in root.rglob("*")))
    archive = subprocess.run(["cpio", "--create", "--quiet", "--format=newc", "--owner=0:0"],
                             cwd=root, input=names.encode(), capture_output=True, check=True).stdout
    shutil.rmtree(root)
    return archive


def seed_disk(directory, user_data):
    """Returns a NoCloud seed, which stands in for EC2's metadata service."""
    (directory / "user-data").write_bytes(user_data)
    (directory / "meta-data").write_text(f"instance-id: {directory.name}\n", encoding="utf-8")
    seed = directory / "seed.img"
    run("mformat", "-C", "-f", "1440", "-v", "CIDATA", "-i", str(seed), "::")
    run("mcopy", "-i", str(seed), str(directory / "user-data"), str(directory / "meta-data"), "::")
    return seed


def config_drive(directory, user_data, server):
    """Returns a config drive like Nova's, whose fake hypervisor makes none."""
    files = directory / "openstack" / "latest"
    files.mkdir(parents=True)
    (files / "user_data").write_bytes(user_data)
    (files / "meta_data.json").write_text(json.dumps({"uuid": server}), encoding="utf-8")
    drive = directory / "config.img"
    run("mformat", "-C", "-f", "1440", "-v", "CONFIG-2", "-i", str(drive), "::")
    run("mcopy", "-s", "-i", str(drive), str(files.parent), "::")
    return drive


def consoles(directory):
    """Returns the ends of the consoles of all guests below a directory."""
    return "\n".join(f"--- {file.parent.name}\n{file.read_text(errors='replace')[-3000:]}"
                     for file in directory.glob("*/console"))


def boot(cluster, directory, image, address, user_data, server=None):
    """Starts QEMU, which ends when the guest powers off. The console is `directory`/console.
    `server` is the UUID of an OpenStack server."""
    directory.mkdir(parents=True)
    base = cluster.images / f"{IMAGES[image]}.qcow2"
    sidecar = yaml.safe_load(pathlib.Path(f"{base}.yaml").read_text(encoding="utf-8"))
    disk, initrd = directory / "disk.qcow2", cluster.images / sidecar["initrd"]
    run("qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b", str(base), str(disk))
    if image == "ami-debian":
        seed = config_drive(directory, user_data, server) if server else seed_disk(directory, user_data)
        more = ["-m", "640", "-drive", f"file={seed},format=raw,if=virtio"]
    else:
        (directory / "initrd").write_bytes(initrd.read_bytes() + additions(directory, user_data, server))
        initrd = directory / "initrd"
        # The image waits for the port of its guest agent.
        more = ["-m", "320", "-device", "virtio-serial", "-chardev", "null,id=agent",
                "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"]
        more += ["-uuid", server] if server else []
    return subprocess.Popen(
        ["qemu-system-x86_64", "-nodefaults", "-display", "none",
         "-accel", "kvm" if cluster.virtualization == "kvm" else "tcg",
         "-smp", "1,maxcpus=2",  # See L41 in PITFALLS.md.
         "-kernel", cluster.images / sidecar["kernel"], "-initrd", initrd,
         "-append", sidecar["cmdline"], "-serial", f"file:{directory}/console",
         "-drive", f"file={disk},if=virtio", "-device", "virtio-rng-pci",
         "-nic", f"user,model=virtio-net-pci,ipv6=off,hostfwd=udp:{address}:51820-:51820", *more],
        stdin=subprocess.DEVNULL)

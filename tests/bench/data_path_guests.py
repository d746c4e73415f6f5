"""The guests of `data_path`. Each runs fio's server, and has one unused volume."""

import dataclasses
import json
import socket

from harness import image, samples
from harness.network import run
from harness.replication import Instance
from harness.vms import arguments, qemu_pids
from harness.writers import recorder_images

FIO, FIO_PORT = "/usr/bin/fio", 8765
IMAGE, MEMORY_MIB, VOLUME_SIZE = "fio.qcow2", 512, "1G"
NBD_PORT = 10809
# The kernel passes `address` from its command line. Cierzo configures the other guests itself.
SERVER_SCRIPT = f"""#!/bin/sh
[ -z "$address" ] || {{ ip address add "$address" dev eth0 && ip link set eth0 up; }}
exec {FIO} --server >/dev/null
"""


@dataclasses.dataclass
class Guest:
    """A running guest."""

    address: str
    device: str  # The volume in the guest.
    pid: int  # Its QEMU.
    instance: Instance = None  # None if Cierzo does not manage it.


def fio_images():
    """Creates an image directory for a cluster, with a mini image that has the test machine's fio."""
    images = recorder_images()
    files = image.with_libraries(FIO) | {"/sbin/serve-fio": SERVER_SCRIPT}
    image.add_to_mini(images, images / IMAGE, files, "::respawn:/sbin/serve-fio\n")
    sidecar = images / f"{IMAGE}.yaml"
    sidecar.write_text(sidecar.read_text("utf-8").replace(f"{images}/", ""), "utf-8")
    return images


def start_managed(cluster, kind, address):
    """Starts a VM with `disk_mode: KIND`."""
    samples.apply(cluster, cluster.leader(), json.dumps({"generic": {kind: {
        "ensure": "running", "vm_mem": f"{MEMORY_MIB} MiB",
        "vm": {"ip": address, "image": IMAGE, "stateful": True, "disk_mode": kind,
               "volumes": {"data": {"size": VOLUME_SIZE}}}}}}))
    instance = Instance(cluster, f"{kind}-vm-1")
    # By default, a replicated volume is on SCSI, and the others are on virtio-blk.
    device = instance.shell("ls /dev/sda 2>/dev/null || ls /dev/vdb")
    return Guest(address, device, instance.pid(), instance)


def start_limit(cluster, replicated, address):
    """Starts a bare QEMU on the hosts of the guest `replicated`, with the same machine and CPU.

    A quorum node mirrors its volume. A mirror job would not pass the guest's flushes on.
    """
    primary, other = replicated.instance.primary(), replicated.instance.wait_until_in_sync().host
    own_file, copy_file = (str(host.directory / "limit.qcow2") for host in (primary, other))
    for path in (own_file, copy_file):
        run("qemu-img", "create", "-q", "-f", "qcow2", path, VOLUME_SIZE)
    other.start("limit-server", "qemu-nbd", "--format=qcow2", "--cache=none", "--export-name=copy",
                f"--bind={other.addresses[0]}", f"--port={NBD_PORT}", copy_file)
    own = {"driver": "qcow2", "file": {"driver": "file", "filename": own_file, "cache": {"direct": True}}}
    client = {"driver": "nbd", "export": "copy", "open-timeout": 30,
              "server": {"type": "inet", "host": other.addresses[0], "port": str(NBD_PORT)}}
    mirror = {"driver": "quorum", "node-name": "mirror", "vote-threshold": 2, "read-pattern": "fifo",
              "children": [own, client]}
    primary.run("ip", "tuntap", "add", "limit", "mode", "tap")
    primary.run("ip", "link", "set", "limit", "master", "br0", "up")
    words = arguments(replicated.pid)
    same = {option: words[words.index(option) + 1]
            for option in ("-machine", "-accel", "-cpu", "-kernel", "-initrd", "-append") if option in words}
    same["-machine"] = same["-machine"].partition(",")[0]
    same["-append"] += f" address={address}/{cluster.network.prefix}"
    primary.start("limit", words[0], "-name", "guest=limit,debug-threads=on", "-nodefaults",
                  "-display", "none", "-m", MEMORY_MIB, *(word for pair in same.items() for word in pair),
                  "-drive", f"file={cluster.images / IMAGE},if=virtio,snapshot=on",
                  "-blockdev", json.dumps(mirror), "-device", "virtio-scsi-pci",
                  "-device", "scsi-hd,drive=mirror", "-netdev", "tap,id=network,ifname=limit,script=no",
                  "-device", "virtio-net-pci,netdev=network", "-chardev", "ringbuf,id=agent",
                  "-device", "virtio-serial-pci",
                  "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0")
    return Guest(address, "/dev/sda", cluster.wait_until(lambda: qemu_pids().get("limit"), 30, "QEMU runs"))


def start(cluster, kinds):
    """Returns a guest for each kind, once fio answers in all. `replicated` must precede `limit`."""
    def answers(guest):
        socket.create_connection((guest.address, FIO_PORT), 1).close()
        return True

    guests = {}
    for number, kind in enumerate(kinds, 1):
        address = f"10.77.9.{number}"
        guests[kind] = (start_limit(cluster, guests["replicated"], address) if kind == "limit"
                        else start_managed(cluster, kind, address))
    cluster.wait_until(lambda: all(map(answers, guests.values())), samples.BOOT_SECONDS, "fio answers")
    return guests

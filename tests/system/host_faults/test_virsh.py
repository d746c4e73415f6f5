"""Somebody uses virsh on our machines.

`virsh edit` makes a definition that libvirt keeps when the machine ends: its name is taken then, and
a migration leaves something behind. A backup takes an external snapshot, and the machine writes to another file
than its disk from then on. What it has written must not be lost by any of that.
"""

import os
import signal

from harness.vms import hypervisors_of
from harness.samples import BOOT_SECONDS, Declared, apply, instances, manifest, settled

HOSTS = 2
NAME = "mine-node-1"


def where(site):
    """The host that runs it, or None."""
    return next((host for host in site.hosts if NAME in hypervisors_of(host)), None)


def edit(host):
    """Gives it more memory, as an administrator would who does not know whose it is."""
    host.run("sh", "-c", f"EDITOR='sed -i s/131072/196608/' virsh edit {NAME}")


def guest(site):
    """Its shell, once it answers."""
    found = Declared(where(site), NAME)
    site.wait_until(found.answers, BOOT_SECONDS, f"{NAME} answers")
    return found


def test_a_machine_that_was_edited_keeps_its_disk(site):
    site.start_agents()
    apply(site, site.leader(), manifest("bare", "mine", {"node": "10.77.9.1"}))
    assert guest(site).shell("echo precious >/data/mark && sync") == (0, "")
    host = where(site)
    edit(host)
    before = hypervisors_of(host)[NAME]
    guest(site).agent("guest-exec", path="/bin/sh", arg=["-c", "poweroff"])
    site.wait_until(lambda: hypervisors_of(host).get(NAME, before) != before, 60, "it is started again")
    assert guest(site).shell("cat /data/mark") == (0, "precious\n")


def snapshot(host):
    """As docs/howto.md says it ("Backup")."""
    host.run("virsh", "snapshot-create-as", NAME, "copying", "--disk-only", "--no-metadata")


def test_a_disk_is_copied_while_its_machine_runs(site, tmp_path):
    host, machine = where(site), guest(site)
    disk = host.folder / "cierzo" / "state" / "disks" / f"{NAME}.qcow2"
    snapshot(host)
    assert machine.shell("echo meanwhile >/data/since && sync") == (0, "")
    host.run("qemu-img", "convert", "-O", "qcow2", disk, tmp_path / "copy.qcow2")
    host.run("virsh", "blockcommit", NAME, "vda", "--shallow", "--active", "--pivot", "--delete")
    assert sorted(path.name for path in disk.parent.iterdir()) == [f"{NAME}.owner", f"{NAME}.qcow2"]
    assert machine.shell("cat /data/since") == (0, "meanwhile\n")


def test_a_machine_that_dies_while_its_disk_is_copied_has_lost_nothing(site):
    host = where(site)
    snapshot(host)
    assert guest(site).shell("echo last >/data/since && sync") == (0, "")
    before = hypervisors_of(host)[NAME]
    os.kill(before, signal.SIGKILL)
    site.wait_until(lambda: hypervisors_of(host).get(NAME, before) != before, 60, "it is started again")
    assert guest(site).shell("cat /data/mark /data/since") == (0, "precious\nlast\n")


def test_a_machine_that_was_edited_moves_with_its_disk(site):
    host = where(site)
    edit(host)
    host.run("virsh", "snapshot-create-as", NAME, "before")
    site.agentctl(site.leader(), "drain", "--yes", "--no-wait", host.name)
    forget = f"virsh snapshot-delete --metadata {NAME}"
    site.wait_until(lambda: forget in instances(site, "mine")[NAME]["reason"], 60, "it is told")
    host.run(*forget.split(), "before")
    site.agentctl(site.leader(), "drain", "--yes", host.name, seconds=120)
    settled(site, "mine", "running")
    assert where(site) not in (host, None)
    assert guest(site).shell("cat /data/mark") == (0, "precious\n")

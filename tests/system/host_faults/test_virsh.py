"""Somebody uses virsh on our machines.

`virsh edit` makes a definition that libvirt keeps when the machine ends: its name is taken then, and
a migration leaves something behind. A backup takes an external snapshot, and the machine writes to another file
than its disk from then on. What it has written must not be lost by any of that.
"""

import os
import signal

from harness.vms import qemu_pids_on
from harness.samples import BOOT_SECONDS, ManagedVm, apply, instances, manifest, wait_for_state

HOSTS = 2
NAME = "mine-node-1"


def where(cluster):
    """The host that runs it, or None."""
    return next((host for host in cluster.hosts if NAME in qemu_pids_on(host)), None)


def edit(host):
    """Gives it more memory, as an administrator would who does not know whose it is."""
    host.run("sh", "-c", f"EDITOR='sed -i s/131072/196608/' virsh edit {NAME}")


def guest(cluster):
    """Its shell, once it answers."""
    found = ManagedVm(where(cluster), NAME)
    cluster.wait_until(found.answers, BOOT_SECONDS, f"{NAME} answers")
    return found


def test_a_machine_that_was_edited_keeps_its_disk(cluster):
    cluster.start_agents()
    apply(cluster, cluster.leader(), manifest("bare", "mine", {"node": "10.77.9.1"}))
    assert guest(cluster).shell("echo precious >/data/mark && sync") == (0, "")
    host = where(cluster)
    edit(host)
    before = qemu_pids_on(host)[NAME]
    guest(cluster).agent("guest-exec", path="/bin/sh", arg=["-c", "poweroff"])
    cluster.wait_until(lambda: qemu_pids_on(host).get(NAME, before) != before, 60, "it is started again")
    assert guest(cluster).shell("cat /data/mark") == (0, "precious\n")


def snapshot(host):
    """As docs/howto.md says it ("Backup")."""
    host.run("virsh", "snapshot-create-as", NAME, "copying", "--disk-only", "--no-metadata")


def test_a_disk_is_copied_while_its_machine_runs(cluster, tmp_path):
    host, vm = where(cluster), guest(cluster)
    disk = host.directory / "cierzo" / "state" / "disks" / f"{NAME}.qcow2"
    snapshot(host)
    assert vm.shell("echo meanwhile >/data/since && sync") == (0, "")
    host.run("qemu-img", "convert", "-O", "qcow2", disk, tmp_path / "copy.qcow2")
    host.run("virsh", "blockcommit", NAME, "vda", "--shallow", "--active", "--pivot", "--delete")
    assert sorted(path.name for path in disk.parent.iterdir()) == [f"{NAME}.owner", f"{NAME}.qcow2"]
    assert vm.shell("cat /data/since") == (0, "meanwhile\n")


def test_a_machine_that_dies_while_its_disk_is_copied_has_lost_nothing(cluster):
    host = where(cluster)
    snapshot(host)
    assert guest(cluster).shell("echo last >/data/since && sync") == (0, "")
    before = qemu_pids_on(host)[NAME]
    os.kill(before, signal.SIGKILL)
    cluster.wait_until(lambda: qemu_pids_on(host).get(NAME, before) != before, 60, "it is started again")
    assert guest(cluster).shell("cat /data/mark /data/since") == (0, "precious\nlast\n")


def test_a_machine_that_was_edited_moves_with_its_disk(cluster):
    host = where(cluster)
    edit(host)
    host.run("virsh", "snapshot-create-as", NAME, "before")
    cluster.agentctl(cluster.leader(), "drain", "--yes", "--no-wait", host.name)
    forget = f"virsh snapshot-delete --metadata {NAME}"
    cluster.wait_until(lambda: forget in instances(cluster, "mine")[NAME]["reason"], 60, "it is told")
    host.run(*forget.split(), "before")
    cluster.agentctl(cluster.leader(), "drain", "--yes", host.name, seconds=120)
    wait_for_state(cluster, "mine", "running")
    assert where(cluster) not in (host, None)
    assert guest(cluster).shell("cat /data/mark") == (0, "precious\n")

"""libvirt probes QEMU before any VM needs it, and a probe that hangs does not disable the host."""

import shutil

import pytest

from harness import samples
from harness.cluster import Cluster, CommandFailed

MODULES = "/usr/lib/x86_64-linux-gnu/qemu"

# An emulator whose first probe never answers (PITFALLS.md L30).
HANGS_ONCE = """#!/bin/sh
[ -e "$0.hung" ] && exec /usr/bin/qemu-system-x86_64 "$@"
/usr/bin/qemu-system-x86_64 "$@"
kill -STOP $(cat /var/lib/libvirt/qemu/qmp-*/qmp.pid) && touch "$0.hung"
"""


def test_qemu_is_probed_without_a_vm(tmp_path):
    shutil.copytree(MODULES, tmp_path / "modules")
    with Cluster(hosts=1, own={MODULES: tmp_path / "modules"}, probed=False) as cluster:
        host = cluster.host(1)
        cache = host.directory / "cache" / "qemu" / "capabilities"

        def forget():
            for file in cache.glob("*.xml"):
                file.unlink()

        def is_probed():
            return any("qemu-system-x86_64" in file.read_text(encoding="utf-8")
                       for file in cache.glob("*.xml"))
        assert not is_probed()
        cluster.start_agents()
        cluster.wait_until(is_probed, 120, "QEMU is probed at the start of the agent")
        forget()
        (tmp_path / "modules" / "new").touch()
        cluster.wait_until(is_probed, 120, "QEMU is probed after its upgrade")
        assert not [event for event in cluster.events(host) if "not responding" in event["message"]]


@pytest.mark.parametrize("client", ["agentd", "virsh"])
def test_a_vm_starts_although_the_probe_hangs(tmp_path, client):
    emulator = tmp_path / "qemu-system-x86_64"
    tmp_path.chmod(0o777)  # QEMU's user runs it, and writes there.
    emulator.write_text(HANGS_ONCE, encoding="utf-8")
    emulator.chmod(0o755)
    with Cluster(hosts=1, types=[samples.TYPES], own={"/usr/local/bin": tmp_path},
                 probed=False) as cluster:
        host = cluster.host(1)
        if client == "virsh":
            host.start("virsh", "virsh", "--connect", "qemu:///system", "capabilities")
        else:
            cluster.start_agents()
        cluster.wait_until(emulator.with_suffix(".hung").exists, 60, "the probe hangs")
        cluster.start_agents()
        samples.apply(cluster, cluster.leader(),
                      samples.manifest("bare", "first", {"node": "10.77.1.10"}), "--no-wait")
        samples.wait_for_state(cluster, "first", "running", seconds=45)
        log = host.daemons["agentd"].log.read_text(encoding="utf-8")
        assert log.count("libvirt's probe of QEMU hung") == 1, log


# As RHEL builds it.
WITHOUT_QUORUM = """#!/bin/sh
case "$*" in *help) /usr/bin/qemu-system-x86_64 "$@" | sed 's/ quorum//; /usb-bot/d'; exit ;; esac
exec /usr/bin/qemu-system-x86_64 "$@"
"""


def test_a_host_offers_no_feature_that_its_qemu_lacks(tmp_path):
    emulator = tmp_path / "qemu-system-x86_64"
    tmp_path.chmod(0o755)  # QEMU's user runs it.
    emulator.write_text(WITHOUT_QUORUM, encoding="utf-8")
    emulator.chmod(0o755)
    with Cluster(hosts=2, types=[samples.TYPES], own={"/usr/local/bin": tmp_path}, probed=False) as cluster:
        cluster.start_agents()
        cluster.wait_until(lambda: "offers no UEFI or TPM" in cluster.agentctl(cluster.leader(), "doctor"), 60,
                           "doctor names the missing device")
        cluster.wait_until_online()  # Until then, the leader does not know what the hosts lack.
        with pytest.raises(CommandFailed, match="its QEMU lacks quorum"):
            samples.apply(cluster, cluster.leader(),
                          samples.manifest("bare", "db", {"node": "10.77.1.10"}, disk_mode="replicated"), "--no-wait")

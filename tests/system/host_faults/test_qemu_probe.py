"""libvirt probes QEMU before any VM needs it: when the agent starts, and after an upgrade."""

import shutil

from harness.cluster import Cluster

MODULES = "/usr/lib/x86_64-linux-gnu/qemu"


def test_qemu_is_probed_without_a_vm(tmp_path):
    shutil.copytree(MODULES, tmp_path / "modules")
    with Cluster(hosts=1, own={MODULES: tmp_path / "modules"}) as cluster:
        host = cluster.host(1)
        cache = host.directory / "cache" / "qemu" / "capabilities"

        def forget():
            for file in cache.glob("*.xml"):
                file.unlink()

        def is_probed():
            return any("qemu-system-x86_64" in file.read_text(encoding="utf-8")
                       for file in cache.glob("*.xml"))
        host.stop("libvirtd")
        forget()
        host.start_libvirtd()
        assert not is_probed()
        cluster.start_agents()
        cluster.wait_until(is_probed, 120, "QEMU is probed at the start of the agent")
        forget()
        (tmp_path / "modules" / "new").touch()
        cluster.wait_until(is_probed, 120, "QEMU is probed after its upgrade")
        assert not [event for event in cluster.events(host) if "not responding" in event["message"]]

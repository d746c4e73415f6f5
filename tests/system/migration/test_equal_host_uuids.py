"""Live migration between hosts whose firmware has the same UUID."""

import re
import subprocess

from harness.samples import ManagedVm, apply, instances, manifest
from harness.samples import wait_for_state

HOSTS = 3
NAME = "walker-node-1"
UUID = "03000200-0400-0500-0006-000700080009"  # Many mainboards have it.


def set_uuid(host):
    """Restarts the host's libvirtd with the common UUID."""
    path = host.directory / "etc" / "libvirtd.conf"
    path.write_text(re.sub(r'host_uuid = ".*"', f'host_uuid = "{UUID}"',
                           path.read_text(encoding="utf-8")), encoding="utf-8")
    host.stop("libvirtd")
    host.start_libvirtd()
    assert UUID in host.virsh("capabilities")


def find_vm(cluster):
    """Returns the VM's host and the boot ID of its guest."""
    host = cluster.host(instances(cluster, "walker")[NAME]["host"])
    guest = ManagedVm(host, NAME)
    cluster.wait_until(guest.answers, 120, "the guest agent answers")
    return host, guest.shell("cat /proc/sys/kernel/random/boot_id")


def test_a_drain_migrates_the_vm_and_doctor_names_the_uuid(cluster):
    for host in cluster.hosts:
        set_uuid(host)
    cluster.start_agents()
    leader = cluster.leader()
    apply(cluster, leader, manifest("bare", "walker", {"node": "10.77.9.1"}))
    wait_for_state(cluster, "walker", "running")
    source, boot = find_vm(cluster)
    cluster.agentctl(leader, "host", "drain", source.name, "--yes",
                     seconds=120)
    destination, boot_after = find_vm(cluster)
    assert destination is not source
    assert boot_after == boot, "the guest must keep running"
    findings = subprocess.run(
        cluster.agentctl_command(leader, "doctor"), capture_output=True,
        text=True, timeout=120, check=False).stdout
    assert f"same host UUID ({UUID})" in findings, findings

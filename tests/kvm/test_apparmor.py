"""Hosts with Debian's AppArmor profiles move, restore and copy a VM.

Two hosts have their own kernel, and a witness runs agentctl. The tests share
one VM with a replicated volume, and run in this order.
"""

import contextlib
import json

import pytest

from harness import backups, samples
from harness.cluster import Cluster
from harness.machines import TIMING, replace_host
from harness.replication import Instance

SECONDS = 900  # KVM itself may be emulated.
VM = "db-vm-1"
AS_ON_DEBIAN = """\
modprobe kvm_amd || modprobe kvm_intel
modprobe vhost_net
# The cache may name a newer GCC's libraries, which no profile allows.
rm /etc/ld.so.cache
tail -F /var/log/libvirt/libvirtd.log &
cd /var/cache/cierzo-build
[ ! -d apparmor ] ||
  tar -c -C apparmor . | tar -x -C / --keep-directory-symlink
[ ! -d libvirt-daemon-system/etc/apparmor.d ] ||
  cp -a libvirt-daemon-system/etc/apparmor.d /etc
cd /etc/apparmor.d
mkdir -p local/abstractions
touch local/usr.sbin.libvirtd local/usr.lib.libvirt.virt-aa-helper \\
  local/abstractions/libvirt-qemu
mount -t securityfs securityfs /sys/kernel/security
apparmor_parser --skip-cache usr.sbin.libvirtd usr.lib.libvirt.virt-aa-helper
cd /
sed -i '/^security_driver/d; /^namespaces/d' /etc/libvirt/qemu.conf
echo 'security_require_confined = 1' >>/etc/libvirt/qemu.conf
install -d -m 711 /var/lib/cierzo
mkdir -p /var/lib/cierzo/images/boot
cd IMAGES
cp --parents mini.qcow2 mini.qcow2.yaml boot/vmlinux boot/mini.cpio \\
  /var/lib/cierzo/images
cd /
sed -i '/^state:/d; /^images:/d' CONFIGURATION
"""


@pytest.fixture(scope="module", name="cluster")
def cluster_with_apparmor():
    with (Cluster(hosts=3, witnesses=[3], timing=TIMING, accelerator="auto",
                  probed=False) as made,
          contextlib.ExitStack() as machines):
        made.machines = {}
        for host in made.hosts[:2]:
            setup = AS_ON_DEBIAN.replace("IMAGES", str(made.images)).replace(
                "CONFIGURATION", str(host.directory / "cierzo/agentd.yaml"))
            made.machines[host.name] = replace_host(made, host, setup)
            machines.callback(made.machines[host.name].power_cut)
        made.start_agents()
        made.wait_until(
            lambda: all("KVM, QEMU" in agentctl(made, "describe", name)
                        for name in made.machines),
            SECONDS, "both hosts use KVM", poll=2)
        agentctl(made, "apply", manifest(made), "--timeout", f"{SECONDS}s")
        yield made


def agentctl(cluster, *words):
    return cluster.agentctl(cluster.host(3), *words, seconds=SECONDS)


def manifest(cluster, name="db", address="10.77.9.1", **changes):
    role = {"ip": address, "image": "mini.qcow2", "stateful": True,
            "volumes": {"store": {"size": "32M", "mount": "/store"}},
            "start": {"run": "true", "timeout": "5m"}, **changes}
    return samples.write(cluster, "db.yaml", json.dumps({"generic": {name: {
        "ensure": "running", "vm_mem": "128M", "hang_timeout": "off",
        "vm": role}}}))


def shell(cluster, command, vm=VM):
    return cluster.wait_until(
        lambda: agentctl(cluster, "exec", vm, "--", "sh", "-ec",
                         f"{command}; sync; echo"),
        SECONDS, f"{vm} answers", poll=2).strip()


def wait_until_running(cluster, vm, host):
    def runs():
        row = Instance(cluster, vm).row()
        return (row["state"], row["host"]) == ("running", host)
    cluster.wait_until(runs, SECONDS, f"{vm} runs on {host}", poll=2)
    machine = cluster.machines[host]
    processes = machine.shell("ps -C qemu-system-x86_64 -o user:20=,label=")
    assert processes
    for line in processes.decode().splitlines():
        assert line.startswith("libvirt-qemu") and "(enforce)" in line, line


def host_of(cluster, vm=VM):
    return Instance(cluster, vm).row()["host"]


def other_host(cluster, host):
    return next(name for name in cluster.machines if name != host)


def test_a_backup_is_restored(cluster):
    host = host_of(cluster)
    machine = cluster.machines[host]
    added = machine.shell(
        f"echo {backups.PASSWORD} >/run/password; {cluster.programs}/agentctl "
        "backup repo add local /var/backups/vms --password-file /run/password "
        "--allow-local 2>&1; echo status $?")
    assert added.endswith(b"status 0\n"), added
    shell(cluster, "echo saved >/store/table")
    agentctl(cluster, "backup", "create", "db", "--repo", "local")
    shell(cluster, "echo newer >/store/table")
    agentctl(cluster, "backup", "restore", "db", "--yes")
    wait_until_running(cluster, VM, host)
    assert shell(cluster, "cat /store/table") == "saved"


def test_a_change_is_rehearsed_on_a_copy(cluster):
    shell(cluster, "echo rehearsed >/store/table")
    changed = manifest(cluster, start={"run": "sync", "timeout": "5m"})
    agentctl(cluster, "apply", "--yes", "--rehearse", changed, "--check",
             "grep -x rehearsed /store/table && rm /store/table",
             "--timeout", f"{SECONDS}s")
    assert shell(cluster, "cat /store/table") == "rehearsed"


def test_the_vm_migrates_live(cluster):
    source, boot_id = host_of(cluster), "cat /proc/sys/kernel/random/boot_id"
    before = shell(cluster, boot_id)
    # Unlike `migrate`, a drain gives a slow destination more time at its
    # next attempt.
    agentctl(cluster, "host", "drain", source, "--timeout", f"{SECONDS}s")
    agentctl(cluster, "host", "undrain", source)
    wait_until_running(cluster, VM, other_host(cluster, source))
    assert shell(cluster, boot_id) == before


def test_a_replica_is_promoted_and_a_standby_takes_over(cluster):
    lost = host_of(cluster)
    survivor = other_host(cluster, lost)
    agentctl(cluster, "host", "drain", survivor, "--yes", "--no-wait")
    agentctl(cluster, "apply", "--no-wait",
             manifest(cluster, "quick", "10.77.9.2", standby=True))
    wait_until_running(cluster, "quick-vm-1", lost)
    agentctl(cluster, "host", "undrain", survivor)
    vms = [Instance(cluster, name) for name in (VM, "quick-vm-1")]
    cluster.wait_until(
        lambda: all(samples.is_protected(vm.row()) for vm in vms),
        SECONDS, "both VMs can fail over", poll=2)
    for vm in vms:
        shell(cluster, "echo acknowledged >/store/table", vm.name)
    find_standby = "pgrep -f '^/usr/bin/qemu.*guest=quick-vm-1'"
    standby = cluster.machines[survivor].shell(find_standby)
    cluster.machines[lost].power_cut()
    for vm in vms:
        wait_until_running(cluster, vm.name, survivor)
        assert shell(cluster, "cat /store/table", vm.name) == "acknowledged"
    assert standby and standby == cluster.machines[survivor].shell(
        find_standby)

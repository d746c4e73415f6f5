"""Live migration over a link that is slow, watched by strangers, or closed by a firewall.

The tests run in order, and the last one cuts the power of a host.
"""

import contextlib
import re
import socket
import subprocess
import time

import pytest

from harness import samples
from harness.cluster import Cluster
from harness.network import port, run
from harness.replication import Instance
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"
LINK_BYTES_PER_SECOND = 25_000_000
BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
MARKER = "in-the-memory-of-the-guest"
FILL = f"""mkdir /fill; mount -t tmpfs none /fill; cd /fill
yes {MARKER} | head -c 1048576 >block; for i in $(seq 16); do cat block; done >file"""
# The link needs 0.7 s for the memory that this dirties, and a VM may pause for only 0.3 s.
DIRTY = "touch /fill/busy; /sbin/dirtier /fill/busy {seconds} >/fill/verdict 2>&1 </dev/null &"
VERDICT = "rm /fill/busy; until [ -s /fill/verdict ]; do sleep 0.1; done; cat /fill/verdict"
WRITE_16_MIB = "dd if=/fill/file of=/dev/vdb bs=1M oflag=direct"
ALL_PROTOCOLS = 3  # ETH_P_ALL


@pytest.fixture(scope="module")
def cluster():
    """Three hosts whose heartbeats share a slow link and its deep queue with the migrations."""
    with Cluster(hosts=3, images=recorder_images(tools=["dirtier"])) as created:
        for host in created.hosts:
            run("tc", "qdisc", "add", "dev", port(host.number), "root", "tbf", "rate",
                f"{LINK_BYTES_PER_SECOND}bps", "burst", "256k", "latency", "500ms")
            # Like Debian's default, this algorithm fills the queue. Every kernel has it.
            host.run("sysctl", "net.ipv4.tcp_congestion_control=reno")
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module")
def vm(cluster):
    """An instance with many local disks, each of which needs a connection."""
    samples.apply(cluster, cluster.leader(), recorder_manifest(
        "db", ADDRESS, stateful=True, disk_mode="local", vm_mem="192 MiB",
        volumes={f"data{number}": {"size": "32M"} for number in range(7)}))
    created = Instance(cluster, "db-vm-1")
    created.shell(FILL)
    return created


@pytest.fixture
def source(vm):
    """The VM's host."""
    return vm.primary()


@pytest.fixture
def target(cluster, source):
    """The next host."""
    return cluster.host(source.number % 3 + 1)


@contextlib.contextmanager
def migration(cluster, vm, target):
    """Yields the process of `agentctl migrate`, which must succeed and leave the guest unharmed."""
    boot, term = vm.shell(BOOT_ID), cluster.status()["leader"]["term"]
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes()
        with subprocess.Popen(cluster.agentctl_command(
                target, "migrate", vm.name, "--to", target.name, "--timeout", "3m")) as command:
            yield command
        assert command.returncode == 0 and vm.hosts() == [target]
        assert writer.missing() == []
        print(f"longest stall: {writer.longest_stall(0):.1f} s")
    assert (vm.shell(BOOT_ID), cluster.status()["leader"]["term"]) == (boot, term)


def open_port(host):
    """Returns the port on which the host awaits a migration, or None."""
    words = host.run("ss", "-Hltn", "sport >= :7700 and sport <= :7899").split()
    return int(words[3].rpartition(":")[2]) if words else None


def test_a_guest_that_dirties_memory_faster_than_the_link_still_moves(cluster, vm, source, target):
    seen = {"Dirty rate": 0, "Auto converge throttle": 0}

    def has_ended():
        with contextlib.suppress(RuntimeError):  # The VM has left.
            job = source.virsh("domjobinfo", vm.name)
            for name, value in re.findall(rf"({'|'.join(seen)}): *(\d+)", job):
                seen[name] = max(seen[name], int(value))
        return command.poll() is not None

    cluster.make_leader(target)  # The answers to its heartbeats wait behind the VM's data.
    vm.shell(DIRTY.format(seconds=0))
    with migration(cluster, vm, target) as command:
        cluster.wait_until(has_ended, 200, "the migration has ended", poll=0.5)
    assert vm.shell(VERDICT).strip() == "intact"
    print(seen)
    assert seen["Auto converge throttle"] > 20  # QEMU's first step.


def test_a_guest_that_writes_its_local_disk_faster_than_the_link_still_moves(cluster, vm, target):
    began = time.monotonic()
    vm.shell(f"for i in $(seq 10); do {WRITE_16_MIB} || exit; done")
    assert (160 << 20) / (time.monotonic() - began) > 1.5 * LINK_BYTES_PER_SECOND
    # Several writers leave no gap in which a copy in the background could catch up.
    vm.shell("touch /fill/busy; rm -f /fill/verdict; (for at in 0 5 11 16; do "
             f"while [ -e /fill/busy ] && {WRITE_16_MIB} seek=$at; do :; done & done; wait; "
             "[ ! -e /fill/busy ]; echo $? >/fill/verdict) </dev/null >/dev/null 2>&1 &")
    with migration(cluster, vm, target) as command:
        command.wait()
    assert vm.shell(VERDICT) == "0"


def test_an_emulated_guest_loses_no_write_to_its_memory(cluster, vm, target):
    """No client writes meanwhile, because each switch of processes would flush the TLB.
    Only QEMU before 9.0 without KVM has the bug that this provokes (PITFALLS.md L29)."""
    vm.shell(DIRTY.format(seconds=2))
    cluster.agentctl(target, "migrate", vm.name, "--to", target.name, "--timeout", "3m", seconds=200)
    assert vm.shell(VERDICT).strip() == "intact"


def test_an_emulated_guest_with_hot_plug_memory_loses_no_write_either(cluster):
    """Its memory cannot be padded, so it is paused for the copy. A failure must end that pause."""
    samples.apply(cluster, cluster.leader(), recorder_manifest(
        "big", "10.77.9.2", stateful=True, disk_mode="local", vm_mem="192 MiB", vm_mem_max="1 GiB"))
    big = Instance(cluster, "big-vm-1")
    big.shell(FILL)
    boot, source = big.shell(BOOT_ID), big.primary()
    target = cluster.host(source.number % 3 + 1)
    arguments = ["migrate", big.name, "--to", target.name, "--timeout", "3m"]
    big.shell(DIRTY.format(seconds=2))
    cluster.agentctl(target, *arguments, seconds=200)
    assert big.shell(VERDICT).strip() == "intact"

    arguments[3] = source.name
    target.virsh("migrate-setspeed", big.name, "6")  # MiB/s: slower than a switchover may be.
    with subprocess.Popen(cluster.agentctl_command(target, *arguments)) as command:
        cluster.wait_until(lambda: "Memory processed" in target.virsh("domjobinfo", big.name), 60,
                           "the memory is being copied")
        is_affected = int(re.search(r"hypervisor: QEMU (\d+)", target.virsh("version"))[1]) < 9
        if is_affected and "<domain type='qemu'" in target.virsh("dumpxml", big.name):
            assert target.virsh("domstate", big.name).strip() == "paused"
        run("nft", "add rule bridge cuts pair tcp dport 7700-7899 drop")
    cluster.switch.heal()
    assert command.returncode != 0
    cluster.wait_until(lambda: big.hosts() == [target] and not open_port(source), 30,
                       "the failed migration is cleaned up")
    assert big.shell(BOOT_ID) == boot

    target.virsh("migrate-setspeed", big.name, "6")
    cluster.agentctl(target, *arguments, seconds=200)
    assert big.hosts() == [source] and big.shell(BOOT_ID) == boot
    cluster.agentctl(source, "delete", "--yes", "big")


def test_a_stranger_can_neither_read_nor_disturb_a_migration(cluster, vm, source, target):
    cluster.make_leader(source)
    captured = 0
    with contextlib.ExitStack() as sockets, migration(cluster, vm, target) as command:
        tap = sockets.enter_context(socket.socket(socket.AF_PACKET, socket.SOCK_RAW))
        tap.bind((port(target.number), ALL_PROTOCOLS))
        tap.settimeout(0.1)
        number = cluster.wait_until(lambda: open_port(target), 30, "the port is open", poll=0.01)
        for greeting in [b"", b"QEVM\0\0\0\3", b"\x16\3\1\x20\0"] * 60:
            stranger = socket.create_connection((target.address, number))
            sockets.enter_context(stranger).sendall(greeting)
        while command.poll() is None:
            with contextlib.suppress(TimeoutError):
                frame = tap.recv(1 << 17)
                captured += len(frame)
                assert MARKER.encode() not in frame and vm.name.encode() not in frame
    assert captured > 16 << 20
    assert not open_port(target)


def test_a_port_that_a_firewall_blocks_is_named(cluster, vm, source, target):
    run("nft", "add rule bridge cuts pair tcp dport 7700-7899 drop")
    try:
        errors = samples.expect_failure(cluster, source, "migrate", vm.name, "--to", target.name,
                                        seconds=60).errors
    finally:
        cluster.switch.heal()
    print(errors)
    assert f"{target.address} port 7" in errors and "firewalls" in errors
    assert vm.hosts() == [source]
    cluster.wait_until(lambda: not open_port(target), 30, "the port is closed")


def test_a_path_that_swallows_only_large_packets_ends_the_migration(cluster, vm, source, target):
    source.virsh("migrate-setspeed", vm.name, "8")  # MiB/s, so that the fault comes first.
    with subprocess.Popen(cluster.agentctl_command(
            source, "migrate", vm.name, "--to", target.name, "--timeout", "1m")) as command:
        cluster.wait_until(lambda: "Memory processed" in source.virsh("domjobinfo", vm.name), 60,
                           "the migration is sending")
        run("nft", "add rule bridge cuts pair tcp dport 7700-7899 meta length > 1000 drop")
    cluster.switch.heal()
    assert command.returncode != 0
    assert any("one of its connections had no response for 5 s" in host.log_tail(200)
               for host in (source, target))
    cluster.wait_until(lambda: vm.hosts() == [source] and not open_port(target), 30,
                       "the target has neither a VM nor an open port")
    vm.shell("true")


def test_a_source_that_loses_power_leaves_nothing_on_the_target(cluster, vm, source, target):
    source.virsh("migrate-setspeed", vm.name, "8")  # MiB/s, so that the cut comes first.
    cluster.agentctl(source, "migrate", vm.name, "--to", target.name, "--no-wait")
    cluster.wait_until(lambda: "Data processed" in source.virsh("domjobinfo", vm.name), 60,
                       "the migration is sending")
    source.power_cut()
    cluster.wait_until(lambda: not vm.hosts() and not open_port(target), 30,
                       "the target has neither a VM nor an open port")

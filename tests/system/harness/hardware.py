"""Glitches, and hardware that half works.

    with hardware.slow_disk(cluster, host):
        ...

A fault is a context manager of the cluster and a host, and lasts as long as its block. Faults can be
combined. Network faults hit link 0 in both directions, and include the traffic of the host's VMs.
Disk faults need `Cluster(loop_disks=True)`.
"""

import concurrent.futures
import contextlib
import itertools
import threading

from .network import port, run

_tables = itertools.count()


@contextlib.contextmanager
def _dropping(**matches):
    """Drops the packets that match at each named hook of the switch."""
    table = f"bridge fault{next(_tables)}"
    run("nft", f"add table {table}; " + "".join(
        f"add chain {table} at_{hook} {{ type filter hook {hook} priority 0; }}; "
        f"add rule {table} at_{hook} {match} drop; " for hook, match in matches.items()))
    try:
        yield
    finally:
        run("nft", f"delete table {table}")


def _dropping_at(host, match=""):
    name = f'"{port(host.number if host else "*")}"'
    return _dropping(prerouting=f"iifname {name} {match}", postrouting=f"oifname {name} {match}")


@contextlib.contextmanager
def _intermittent(fault, on_seconds, off_seconds):
    done = threading.Event()

    def repeat():
        while not done.is_set():
            with fault():
                done.wait(on_seconds)
            done.wait(off_seconds)
    with concurrent.futures.ThreadPoolExecutor(1) as executor:
        repeating = executor.submit(repeat)
        try:
            yield
        finally:
            done.set()
            repeating.result()


def silence(_cluster, host=None):
    """The host's port forwards nothing. Without a host, the whole switch is off."""
    return _dropping_at(host)


def packet_loss(_cluster, host, share=0.1):
    """The host's port loses this share of the packets in each direction."""
    return _dropping_at(host, f"meta random < {int(share * 2**32)}")


def small_mtu(_cluster, host, size=1200):
    """The host's port drops packets above `size` bytes, and sends no ICMP error."""
    return _dropping_at(host, f"meta length > {size}")


def flapping(cluster, host, down=1.2, up=2.0):
    """The host's port is silent for `down` seconds, works for `up` seconds, and so on."""
    return _intermittent(lambda: silence(cluster, host), down, up)


def cut_path(cluster, host, peer=None):
    """Only the path to `peer` is cut: by default to the leader, or from it to another host."""
    peer = peer or next(other for other in (cluster.leader(), *cluster.hosts) if other is not host)
    ends = f'{{ "{port(host.number)}", "{port(peer.number)}" }}'
    return _dropping(forward=f"iifname {ends} oifname {ends}")


@contextlib.contextmanager
def slow_link(_cluster, host, rate="100mbit"):
    """The host's link has this rate in each direction, and a queue of 500 ms without priorities."""
    with contextlib.ExitStack() as stack:
        for execute, device in ((run, port(host.number)), (host.run, "up0")):
            execute("tc", "qdisc", "add", "dev", device, "root", "tbf", "rate", rate,
                    "burst", "256k", "latency", "500ms")
            stack.callback(execute, "tc", "qdisc", "delete", "dev", device, "root")
        yield


@contextlib.contextmanager
def hung_disk(_cluster, host):
    """Every write to the host's VM disks blocks, and SIGKILL does not end the writer."""
    host.loop_disk.freeze()
    try:
        yield
    finally:
        host.loop_disk.thaw()


def slow_disk(cluster, host, seconds=1.5):
    """The host's VM disks accept writes only for a moment after each `seconds`."""
    return _intermittent(lambda: hung_disk(cluster, host), seconds, 0.02)


# The faults with which a host stays reachable for at least one other host.
LASTING = {fault.__name__: fault
           for fault in (hung_disk, slow_disk, packet_loss, small_mtu, flapping, cut_path)}

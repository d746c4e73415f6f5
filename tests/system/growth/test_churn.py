"""Creates, changes and deletes resources with ever new names, and checks that nothing grows.

CIERZO_CHURN_MINUTES is the total duration (default: 20). Half of it is for libvirt's test driver,
whose many VMs show small leaks of memory. The other half is for QEMU, with its interfaces, filter
rules and replicas. -s shows the figures.
"""

import collections
import contextlib
import hashlib
import json
import os
import pathlib
import re
import sqlite3
import time

import pytest

from harness.cluster import SOCKET, Cluster
from harness.guestless import GuestlessCluster
from harness.samples import TYPES

SECONDS = float(os.environ.get("CIERZO_CHURN_MINUTES", "20")) * 60 / 2
ROUNDS_MIN = 12
KIB, MIB = 1 << 10, 1 << 20
# These fill up slowly to a fixed limit. A log of SQLite starts over after 4 MiB.
LIMITS = {"events.db rows": 10_000, "audit.db rows": 10_000, "history bytes": MIB,
          "log bytes": 3 * 6 * MIB}
# A VM's filter rules stay for five minutes after its start, and its metrics until the next sample.
FILTER_SECONDS, METRICS_SECONDS = 300 + 10, 10 + 5


@pytest.fixture(name="cluster", params=["test-driver", "qemu"])
def churned_cluster(request):
    with Cluster(types=[TYPES]) if request.param == "qemu" else GuestlessCluster() as created:
        created.start_agents()
        created.leader()
        created.wait_until_online()
        yield created


def apply(cluster, number, memory):
    """Applies the resources of a round. All rounds have names of the same length."""
    disks = ["local"] * 20 if isinstance(cluster, GuestlessCluster) else ["local", "replicated"]
    manifest = cluster.directory / "churn.yaml"
    manifest.write_text("box:\n" + "".join(f"""\
  churn{number:05}x{index}:
    ensure: running
    vm_mem: {memory} MiB
    shutdown_timeout: 5s
    box: {{ip: 10.77.5.{index}, image: mini.qcow2, stateful: true, disk_mode: {disk}}}
""" for index, disk in enumerate(disks, 1)), encoding="utf-8")
    cluster.agentctl(cluster.hosts[number % 3], "apply", "--yes", manifest, seconds=180)


def state_of(host):
    return host.directory / "cierzo" / "state"


def files_of(host):
    """The agent's files and libvirt's, without the usage graphs, which expire after a day."""
    roots = (state_of(host), host.directory / "etc", host.directory / "lib",
             f"/proc/{host.daemons['agentd'].pid}/root/run/cierzo")
    return [f"{parent}/{name}" for root in roots for parent, directories, files in os.walk(root)
            if parent != str(state_of(host) / "usage") for name in directories + files]


def query(host, database, statement):
    """The first column of the result."""
    with contextlib.closing(sqlite3.connect(f"file:{state_of(host) / database}?mode=ro",
                                            uri=True)) as connection:
        return [row[0] for row in connection.execute(statement)]


def recent_vms(deleted, seconds):
    """The VMs that were deleted that recently. `deleted` maps their names to monotonic times."""
    return [name for name, when in deleted.items() if time.monotonic() - when < seconds]


def lines_without(text, words):
    """The lines without any of these words. A chain or counter of nft goes with its first line."""
    parts = re.findall(r"(?m)^\t\w.*\{\n(?:\t\t.*\n)*\t\}|^.+", text)
    return [line for part in parts if not any(word in part.split("\n")[0] for word in words)
            for line in part.splitlines() if not any(word in line for word in words)]


def listings(host, deleted):
    """Maps each kind of object to those that the host has, unless they have yet to expire."""
    taps = [hashlib.sha256(name.encode()).hexdigest()[:10]
            for name in recent_vms(deleted, FILTER_SECONDS)]
    metrics = host.run("curl", "-fsS", "--unix-socket", SOCKET, "http://agent/metrics")
    return {
        "files": files_of(host),
        "catalog keys": query(host, "state.db",
                              "SELECT key FROM catalog WHERE key NOT LIKE 'history/%'"),
        "state keys": query(host, "state.db", "SELECT key FROM meta"),
        "commands": query(host, "state.db", "SELECT number FROM unfinished"),
        "filter lines": lines_without(host.run("nft", "list", "ruleset"), taps),
        "interfaces": json.loads(host.run("ip", "-json", "link")),
        "secrets": host.virsh("secret-list").splitlines(),
        "metrics": lines_without(metrics, recent_vms(deleted, METRICS_SECONDS)),
        "processes": host.processes(),
    }


def measure(host, deleted):
    sizes = {kind: len(found) for kind, found in listings(host, deleted).items()}
    # The agent keeps as many connections as its threads have used at once. They are counted before
    # the descriptors, so that one that opens meanwhile cannot lower the count of the others.
    sockets = pathlib.Path(f"/proc/{host.daemons['agentd'].pid}/net/unix").read_text("utf-8")
    sizes["libvirtd connections"] = len(re.findall(r"(?m) 03 +\d+ .*/libvirt-sock$", sockets))
    assert sizes["libvirtd connections"], sockets
    for name in ("agentd", "guard"):
        assert not host.daemons[name].ended(), f"{name} has ended on {host.name}"
        process = pathlib.Path(f"/proc/{host.daemons[name].pid}")
        status = (process / "status").read_text(encoding="utf-8")
        sizes[f"{name} memory"] = int(re.search(r"RssAnon:\s+(\d+)", status)[1]) * KIB
        sizes[f"{name} threads"] = len(os.listdir(process / "task"))
        sizes[f"{name} descriptors"] = len(os.listdir(process / "fd"))
    sizes["agentd descriptors"] -= 2 * sizes["libvirtd connections"]  # A socket and an eventfd.
    for name in ("events.db", "audit.db"):
        sizes[f"{name} rows"] = query(host, name, "SELECT count(*) FROM events")[0]
    for name, test in (("history bytes", "LIKE"), ("catalog bytes", "NOT LIKE")):
        sizes[name] = sum(query(host, "state.db", "SELECT length(CAST(value AS BLOB)) FROM catalog "
                                                  f"WHERE key {test} 'history/%'"))
    sizes["database pages"] = sum(query(host, name, "PRAGMA page_count")[0]
                                  for name in ("state.db", "events.db", "audit.db"))
    sizes["log bytes"] = sum(file.stat().st_size for file in state_of(host).glob("*.db-wal"))
    return sizes


def find_growth(host, samples):
    """Compares the second quarter of the rounds with the last one.

    The lowest value of each counts, because a leak raises it, and unfinished work does not.
    """
    quarter = len(samples) // 4
    early, late = ({kind: min(sample[kind] for sample in part) for kind in samples[0]}
                   for part in (samples[quarter:2 * quarter], samples[-quarter:]))
    rows = sum(late[kind] - early[kind] for kind in ("events.db rows", "audit.db rows"))
    history = max(0, late["history bytes"] - early["history bytes"])
    # Some objects are made on first use. A leak of one in each round adds at least six.
    allowed = collections.defaultdict(lambda: 3, {
        "catalog bytes": KIB,
        "agentd threads": 8,  # The threads of the busiest moment stay.
        "libvirtd connections": 8,  # So do their connections.
        "guard memory": 64 * KIB,
        # An agent has several copies of the catalog, and SQLite caches its pages.
        "agentd memory": 2 * MIB + rows * KIB + 16 * history,
        "database pages": 32 + (rows * 512 + 8 * history) // (4 * KIB),
    })
    grown = []
    for kind, value in late.items():
        limit = LIMITS.get(kind, early[kind] + allowed[kind])
        line = f"{host.name}: {kind}: from {early[kind]} to {value}, limit {limit}"
        print(line)
        if value > limit:
            grown.append(line)
    return grown


def test_nothing_grows_with_new_resources(cluster):
    samples, deleted = collections.defaultdict(list), {}
    end, rounds = time.monotonic() + SECONDS, 0
    while time.monotonic() < end or rounds < ROUNDS_MIN:
        rounds += 1
        apply(cluster, rounds, 160)
        apply(cluster, rounds, 128)  # Less memory needs a restart.
        names = [row["name"]
                 for resource in cluster.status()["resources"] for row in resource["instances"]]
        for row in cluster.status()["resources"]:
            cluster.agentctl(cluster.hosts[rounds % 3], "delete", row["name"], "--purge", "--yes", "--no-wait")
        cluster.wait_until(lambda: not cluster.status()["resources"], 120, "all are deleted")
        deleted.update(dict.fromkeys(names, time.monotonic()))
        for host in cluster.hosts:
            samples[host.name].append(measure(host, deleted))
    print(f"{rounds} rounds")
    grown = [line for host in cluster.hosts for line in find_growth(host, samples[host.name])]
    # A name shows even a leak that happened only once. The first half had time to be cleaned up.
    left = [(host.name, kind, item) for host in cluster.hosts
            for kind, found in listings(host, deleted).items() for item in found
            if (name := re.search(r"churn(\d{5})x", str(item))) and int(name[1]) <= rounds // 2]
    assert not grown + left, "\n".join(map(str, grown + left))

"""Random pairs and triples of commands on one VM, while a client writes.

Each round has a backup and a snapshot with contents of their own, so the
records that a guest begins with tell which disk it runs on.
"""

import contextlib
import json
import random
import time

import pytest

from harness import backups, samples
from harness.cluster import Cluster, CommandFailed
from harness.replication import Instance
from harness.vms import VmWatcher
from harness.writers import (RECORDS, RecordWriter, recorder_images,
                             recorder_manifest)

ROUNDS = 30
ADDRESS, VM = "10.77.9.1", "db-vm-1"
MANIFEST = recorder_manifest("db", ADDRESS, disk_mode="replicated")
ENDED = ("succeeded", "failed", "canceled")
OPENERS = ("restore", "restore", "rollback", "backup", "delete")
FOLLOWERS = ("restore", "rollback", "backup", "snapshot", "apply", "stop",
             "start", "restart", "migrate", "delete", "undelete", "cancel",
             "handover")


class Client(RecordWriter):
    """Notes for each record which older records its disk had."""

    def __init__(self, cluster):
        super().__init__(cluster, ADDRESS)
        self.first = next(self._numbers)
        self.bases = {}
        self._base = None

    def base_of(self, records):
        return frozenset(number for number in records if number < self.first)

    @contextlib.contextmanager
    def connect(self):
        with super().connect() as connection:
            self._base = self.base_of(connection.ask("list", RECORDS))
            yield connection

    def write(self, connection, number):
        super().write(connection, number)
        self.bases[number] = self._base

    def written_on(self, base):
        return {number for number, had in self.bases.items() if had == base}


class Round:
    """The commands of one round, and the disks that they may leave."""

    def __init__(self, cluster, seed):
        self.cluster, self.random = cluster, random.Random(seed)
        self.snapshot = f"round-{seed}"
        self.accepted = []  # Each command's name, and its job or None.
        self.contents = {"restore": self._write()}
        self.backup = backups.create(cluster, "db", "--repo", "nas")["id"]
        self.contents["rollback"] = self._write()
        self.ask("snapshot", "create", "db", self.snapshot, "--yes")
        self.present = self._write()

    def _write(self):
        with RecordWriter(self.cluster, ADDRESS) as writer:
            writer.wait_for_writes()
        return frozenset(writer.stored())

    def ask(self, *words):
        return json.loads(self.cluster.agentctl(
            self.cluster.leader(), "--output", "json", *words,
            seconds=backups.SECONDS))

    def jobs(self):
        return {row["id"]: row for row in self.ask("job", "list")["jobs"]}

    def draw(self):
        opener = self.random.choice(OPENERS)
        others = [name for name in FOLLOWERS if name != opener]
        return [opener, *self.random.sample(others, self.random.randint(1, 2))]

    def words(self, name):
        leader = self.cluster.leader()
        other = self.random.choice(
            [host for host in self.cluster.hosts if host is not leader])
        last_job = next((job for _, job in self.accepted[::-1] if job), "none")
        file = samples.write(self.cluster, "db.yaml", MANIFEST)
        if name == "handover":
            return ["leader", "handover", other.name]
        if name == "cancel":
            return ["job", "cancel", last_job]
        return [*{
            "restore": ["backup", "restore", "db", "--repo", "nas",
                        "--id", self.backup, "--yes"],
            "rollback": ["snapshot", "rollback", "db", self.snapshot, "--yes"],
            "backup": ["backup", "create", "db", "--repo", "nas"],
            "snapshot": ["snapshot", "create", "db", f"{self.snapshot}-b",
                         "--yes"],
            "apply": ["apply", file],
            "migrate": ["migrate", VM],
            "delete": ["delete", "db", "--yes"],
        }.get(name, [name, "db"]), "--no-wait"]

    def play(self, name):
        words = self.words(name)
        try:
            answer = self.ask(*words)
        except CommandFailed as refusal:
            print(name, "is refused:", refusal.errors, refusal.output)
            assert "error" in json.loads(refusal.output), "the API must answer"
            assert name != "apply", "Puppet's unchanged apply must succeed"
            return
        self.accepted.append((name, (answer.get("job") or {}).get("id")))

    def settle(self):
        """Waits for all jobs, and lets the resource run as declared."""
        self.cluster.wait_until(
            lambda: all(row["state"] in ENDED for row in self.jobs().values()),
            backups.SECONDS, "all jobs have ended", poll=0.5)
        samples.apply(self.cluster, self.cluster.leader(), MANIFEST,
                      "--no-wait")
        self.ask("start", "db")
        Instance(self.cluster, VM).wait_until_in_sync()

    def possible_bases(self):
        """Returns the contents that the accepted commands may have left."""
        names = [name for name, _ in self.accepted]
        undone = "undelete" in names[names.index("delete"):] \
            if "delete" in names else False
        counted, untouched = self.accepted, self.present
        if "delete" in names and not undone:
            counted = self.accepted[names.index("delete"):]
            untouched = frozenset()
        jobs = self.jobs()
        states = {name: jobs[job]["state"] for name, job in counted
                  if name in self.contents}
        print("the jobs that replace the disk:", states)
        bases = {self.contents[name] for name, state in states.items()
                 if state == "succeeded"} or {untouched}
        # A job that was ended during its last step may have had its effect.
        return bases | {self.contents[name] for name, state in states.items()
                        if state == "canceled" or undone}


@pytest.fixture(scope="module", name="cluster")
def cluster_with_one_vm():
    with Cluster(images=recorder_images()) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        samples.apply(cluster, cluster.leader(), MANIFEST)
        Instance(cluster, VM).wait_until_in_sync()
        yield cluster


@pytest.mark.parametrize("seed", range(ROUNDS))
def test_no_acknowledged_write_is_lost(cluster, seed):
    played = Round(cluster, seed)
    names = played.draw()
    stopped = played.random.random() < 0.3
    print("commands:", names, "on a stopped VM" if stopped else "")
    if stopped:
        played.ask("stop", "db")
    with Client(cluster) as client, VmWatcher() as watch:
        for name in names:
            played.play(name)
            time.sleep(played.random.choice((0, 0, 0.3, 1, 2)))
        played.settle()
        client.wait_for_writes()
    stored = client.stored()
    base = client.base_of(stored)
    assert base in played.possible_bases()
    assert client.written_on(base) <= stored
    if stopped and base == played.contents.get(names[0]):
        assert not client.written_on(played.present), \
            "the VM has started on the disk that was being replaced"
    if "migrate" not in names:  # The watcher counts a migration as two VMs.
        assert watch.duplicates == []
    for name in (played.snapshot, f"{played.snapshot}-b"):
        with contextlib.suppress(CommandFailed):  # It may not exist.
            played.ask("snapshot", "delete", "db", name, "--yes")

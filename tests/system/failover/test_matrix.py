"""Plays six fixed rounds of the chaos matrix on one cluster.

The first tests check the schedule, and that the judge detects violations.
"""

import contextlib
import itertools
import time
from unittest import mock

import pytest

from chaos.matrix import judge, report, schedule, workload
from chaos.matrix.run import Matrix
from chaos.matrix.schedule import Round
from harness import writers
from harness.cluster import BUILD

ROUNDS = [
    Round("drain", "replicated", "network_cut", "peer", leader=False, delay=1.0, duration=3),
    Round("backup", "replicated", "power_loss", "own", leader=True, delay=1.0),
    Round("restore", "replicated", "agent_kill", "own", leader=True, delay=3.0),
    Round("resync", "replicated", "guest_hang", "own", leader=False, delay=0.3),
    Round("stop_start", "shared", "shutdown", "own", leader=False, delay=2.0),
    Round("resync", "replicated", "hung_disk", "third", leader=True, delay=0.3, duration=8),
]


def first(count, seed):
    return list(itertools.islice(schedule.rounds(seed, schedule.cells()), count))


def test_the_seed_determines_the_rounds():
    assert first(100, 5) == first(100, 5) != first(100, 6)


def test_every_operation_meets_every_fault_before_a_pair_is_repeated():
    rounds = first(8 * 17, 1)
    assert len({(planned.operation, planned.fault) for planned in rounds}) == len(rounds)


def test_an_outage_counts_from_the_fault_and_until_now():
    assert judge.longest_outage([1, 12, 13, 17, 18], since=10, now=19) == 4
    assert judge.longest_outage([1, 16, 17], since=10, now=18) == 6
    assert judge.longest_outage([1, 11, 12], since=10, now=110) == 98
    assert judge.longest_outage([], since=10, now=15) == 5


def test_only_the_loss_of_the_only_copy_during_a_short_resync_excuses_a_wait():
    syncing, in_sync = ({"replication": {"state": state}} for state in ("syncing", "in_sync"))
    waits = {"reason_code": "disk_unavailable", "reason": "its disk is on node2, which is lost"}
    assert judge.may_wait_for_host(10, 1, [in_sync, syncing], waits, "node2")
    assert not judge.may_wait_for_host(0, 0, [syncing], waits, "node2")
    assert not judge.may_wait_for_host(10, 11, [syncing], waits, "node2")
    assert not judge.may_wait_for_host(10, 1, [in_sync, in_sync], waits, "node2")
    assert not judge.may_wait_for_host(10, 1, [syncing], waits, "node3")
    assert not judge.may_wait_for_host(10, 1, [syncing], {**waits, "reason_code": "backoff"}, "node2")


def test_a_restore_excuses_only_the_writes_from_its_backup_to_its_first_boot(monkeypatch, tmp_path):
    disk = set()

    class FakeConnection(contextlib.nullcontext):
        def __init__(self, *_):
            super().__init__(self)

        def ask(self, command, file, number=0):
            if command == "write":
                disk.add((file, number))
            return [stored for name, stored in disk if name == file]

    def write(number):
        client.write(client.connect(), number)
        client.acknowledged[number] = time.monotonic()
    for module in (writers, workload):
        monkeypatch.setattr(module, "RecorderConnection", FakeConnection)
    client = workload.Client(mock.Mock(spec=[], directory=tmp_path), "replicated", "10.77.9.1")
    monkeypatch.setattr(client, "wait_for_writes", lambda: None)
    write(1)
    began, backup = time.monotonic(), set(disk)
    client.expect_restore(began)
    write(2)
    assert not client.restored
    disk &= backup
    write(3)
    assert client.restored and client.lost() == []
    disk.clear()
    write(4)
    assert client.lost() == [1, 3]


@pytest.fixture(scope="module", name="matrix")
def matrix_fixture():
    """The matrix. Its first round starts the cluster."""
    with Matrix(writers.recorder_images()) as created:
        yield created


@pytest.mark.parametrize("this", ROUNDS, ids=lambda this: f"{this.operation}-{this.fault}")
def test_clients_are_served_again_with_every_acknowledged_write(matrix, request, this):
    result = matrix.play(ROUNDS.index(this) + 1, this, BUILD / "logs" / request.node.name)
    assert not result.failures, "\n".join(report.details(result))

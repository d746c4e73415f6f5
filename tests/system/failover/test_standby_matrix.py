"""Plays fixed rounds of the chaos matrix in which the fault strikes during a takeover."""

import pytest

from chaos.matrix import report
from chaos.matrix.run import Matrix
from chaos.matrix.schedule import Round
from harness import writers
from harness.cluster import BUILD

ROUNDS = [
    Round("takeover", "replicated", "libvirtd_kill", "third", leader=False, delay=0, standby=True),
    Round("takeover", "replicated", "agent_kill", "peer", leader=False, delay=0.2, standby=True),
    Round("crash", "stateless", "power_cut", "peer", leader=True, delay=0.2, standby=True),
]


@pytest.fixture(scope="module", name="matrix")
def matrix_fixture():
    """The matrix. Its first round starts the cluster."""
    with Matrix(writers.recorder_images()) as created:
        yield created


@pytest.mark.parametrize("this", ROUNDS, ids=lambda this: f"{this.operation}-{this.fault}")
def test_clients_are_served_again_with_every_acknowledged_write(matrix, request, this):
    result = matrix.play(ROUNDS.index(this) + 1, this, BUILD / "logs" / request.node.name)
    assert not result.failures, "\n".join(report.details(result))
    assert result.took_over or this.victim == "peer", "a fault of another host caused a boot"

"""With the default timing, TCP and ZeroMQ reconnect in time for paused VMs to resume. (rule 33)"""

import time

import pytest

from harness import hardware
from harness.cluster import Cluster
from harness.samples import TYPES, apply, manifest, wait_for_state
from harness.security import fencings
from harness.vms import qemu_pids_on


@pytest.fixture(name="running", scope="module")
def cluster_with_a_vm_on_each_host():
    with Cluster(types=[TYPES], failover_delay=None) as cluster:
        cluster.start_agents()
        apply(cluster, cluster.leader(), manifest("bare", "app", {"node": "10.77.7.1-10.77.7.3"}))
        yield cluster


@pytest.mark.parametrize("leads, switch_off, port_off", [(True, 0, 5), (False, 0, 5), (False, 4, 10)])
def test_a_silent_port_reboots_no_vm(running, leads, switch_off, port_off):
    before = [qemu_pids_on(host) for host in running.hosts]
    assert all(before)
    leader = running.leader()
    others = [host for host in running.hosts if host is not leader]
    with hardware.silence(running, leader if leads else others[-1]):
        if switch_off:
            with hardware.silence(running, None):
                time.sleep(switch_off)  # The length of the fault.
        time.sleep(port_off)  # The same.
    running.wait_until(lambda: not any(running.status(host)["local_view"] for host in running.hosts),
                       30, "every host has a leader")
    wait_for_state(running, "app", "running")
    assert [qemu_pids_on(host) for host in running.hosts] == before


def test_gaps_that_break_the_connections_pause_no_vm(running):
    before = fencings(running)
    leader = running.leader()
    with hardware.flapping(running, next(host for host in running.hosts if host is not leader)):
        time.sleep(16)  # Five gaps. Later ones would find the host evacuated.
    assert fencings(running) == before

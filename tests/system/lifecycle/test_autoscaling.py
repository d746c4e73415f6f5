"""A role follows a queue from zero and back, takes its first VM from the warm pool, and reports
its CPU use to a program. The tests share one cluster and run in order.
"""

import json

import pytest

from harness.cluster import Cluster
from harness.samples import BOOT_SECONDS, apply, instances, resource
from harness.vms import VmWatcher, qemu_pids

MANIFEST = """
generic:
  work:
    ensure: running
    vm_mem: 128 MiB
    broker:
      ip: 10.77.4.10
      image: mini.qcow2
      stateful: false
      start: echo 0 >/run/queued
      metrics: {run: 'read -r n </run/queued; echo queued=$n; echo running=0', interval: 1s,
                names: [queued, running]}
    worker:
      ips: 10.77.4.11-10.77.4.13
      image: mini.qcow2
      start: "true"
      metrics: {run: echo load=0, interval: 1s}
      autoscale: {min: 0, max: 2, scale_in_delay: 3s, POLICY}
"""
QUEUE = "queue: broker.queued, running: broker.running, target: 10, warm: 1"


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_program(tmp_path_factory):
    """Two hosts whose autoscaling program `one` asks for one VM, and saves its input."""
    programs = tmp_path_factory.mktemp("autoscale.d")
    (programs / "one").write_text('#!/bin/sh\ncat >"$0.json"\necho 1\n', encoding="utf-8")
    (programs / "one").chmod(0o755)
    with Cluster(hosts=2, settings=f"autoscale_programs: {programs}") as cluster:
        cluster.program_input = programs / "one.json"
        cluster.start_agents()
        apply(cluster, cluster.leader(), MANIFEST.replace("POLICY", QUEUE))
        yield cluster


def workers(cluster):
    """Maps each listed worker to its state."""
    return {name: row["state"] for name, row in instances(cluster, "work").items()
            if "worker" in name}


def wait_until_warm(cluster):
    """Waits until no worker serves and one is paused. Returns the pid of its QEMU."""
    cluster.wait_until(lambda: not workers(cluster)
                       and resource(cluster, "work")["scale"][0]["autoscale"]["warm_ready"] == 1,
                       BOOT_SECONDS, "only the warm pool is left")
    assert [host.virsh("list", "--state-paused", "--name").split() for host in cluster.hosts
            ].count(["work-worker-1"]) == 1
    return qemu_pids()["work-worker-1"]


def set_queue(cluster, length):
    cluster.agentctl(cluster.leader(), "exec", "work-broker-1", "--", "sh", "-c",
                     f"echo {length} >/run/queued")


def test_a_queue_resumes_the_warm_vm_and_an_empty_one_returns_to_zero(cluster):
    with VmWatcher() as watcher:
        warm = wait_until_warm(cluster)
        set_queue(cluster, 15)
        cluster.wait_until(lambda: list(workers(cluster).values()) == ["running"] * 2, BOOT_SECONDS,
                           "two workers run")
        assert qemu_pids()["work-worker-1"] == warm, "the first worker must not boot again"
        set_queue(cluster, 0)
        assert wait_until_warm(cluster) != warm, "a VM that has served must be replaced"
    assert not watcher.duplicates
    assert [event["message"] for event in cluster.events(cluster.leader())
            if event["kind"] == "autoscale"] == [
        "work.worker: scaled out from 0 to 2: broker.queued is 15 and broker.running is 0, "
        "at 10 per instance, which needs 2",
        "work.worker: scaled in from 2 to 0: broker.queued is 0 and broker.running is 0, "
        "at 10 per instance, which needs 0"]


def test_a_program_chooses_the_count_and_sees_the_cpu_use(cluster):
    apply(cluster, cluster.leader(), MANIFEST.replace("POLICY", "program: one"))
    cluster.wait_until(lambda: workers(cluster) == {"work-worker-1": "running"}, BOOT_SECONDS,
                       "one worker runs")
    cluster.agentctl(cluster.leader(), "exec", "work-worker-1", "--", "sh", "-c",
                     "setsid sh -c 'while :; do :; done' >/dev/null 2>&1 </dev/null &")

    def cpu():
        return json.loads(cluster.program_input.read_text(encoding="utf-8"))["metrics"]["worker.cpu"]
    cluster.wait_until(lambda: cpu() > 50, 90, "the program sees a busy worker")
    text = cluster.agentctl(cluster.leader(), "describe", "work")
    assert "1: the program one printed 1" in text and "* demand" in text, text

"""Machines that come and go, on three real hosts: a head is told of its nodes, one that is scaled away drains, leaves
and stops, in this order and under another leader too.

One cluster; the tests live on it in this order. What was done is read from the guests' disks and consoles.
"""

import json
import re
import signal

import pytest

from harness import samples
from harness.vms import retained_files

HEAD = "farm-head-1"
NODES = ["farm-node-1", "farm-node-2"]
MEMBERS = [f"{name} 10.77.5.{number}" for number, name in enumerate(NODES, 11)]
MANIFEST = samples.manifest("farm", "farm", {"head": "10.77.5.10"}) + (
    "    node: {ips: 10.77.5.11-10.77.5.13, image: mini.qcow2, count: 2}\n")


@pytest.fixture(scope="module", autouse=True)
def resource(cluster):
    """A head and two nodes, of three that are declared; nobody waits for them."""
    cluster.start_agents()
    cluster.leader()
    samples.apply(cluster, cluster.host(1), MANIFEST, "--no-wait")


def domains(cluster):
    """The guests of the resource that the hypervisors have: name -> host."""
    return {name: host for host in cluster.hosts for name in host.virsh("list", "--name").split()
            if name.startswith("farm-")}


def inside(cluster, name):
    return samples.ManagedVm(domains(cluster)[name], name)


def member_log(cluster):
    """What the head was told, in order."""
    return inside(cluster, HEAD).shell("cat /data/told 2>/dev/null")[1].splitlines()


def row(cluster, name):
    return samples.instances(cluster, "farm").get(name)


def test_the_head_is_told_of_every_node_that_has_started(cluster):
    samples.wait_for_state(cluster, "farm", "running")
    assert sorted(member_log(cluster)) == [f"join {MEMBERS[0]} 1", f"join {MEMBERS[1]} 2"]
    for name in NODES:
        assert inside(cluster, name).shell("cat /data/done")[1] == "start\n"


def test_what_the_head_has_said_is_there_for_its_nodes(cluster):
    url, ticket = inside(cluster, NODES[0]).shell("cat /data/given")[1].split()
    assert url == "http://10.77.5.10/" and re.fullmatch("of-[0-9a-f]{64}", ticket), "a secret that was made up"
    assert inside(cluster, NODES[1]).shell("cat /data/given")[1].split() == [url, ticket]
    shown = cluster.agentctl(cluster.host(2), "outputs", "farm")
    rows = [line.split(maxsplit=3) for line in shown.splitlines()[1:]]
    assert sorted(rows) == [[HEAD, "head", "ticket", "(a secret)"], [HEAD, "head", "url", url]]
    whole = cluster.agentctl(cluster.host(2), "--output", "json", "status", "farm")
    whole += json.dumps(cluster.events(cluster.leader()))
    assert ticket not in whole and ticket[3:] not in whole
    # It is what they were started with: the same manifest again changes nothing.
    manifest = samples.write(cluster, "again.yaml", MANIFEST)
    assert "nothing to do" in cluster.agentctl(cluster.host(2), "--types", samples.TYPES, "plan", manifest)


def test_a_node_that_was_replaced_is_told_again(cluster):
    host = domains(cluster)["farm-node-1"]
    host.virsh("destroy", "farm-node-1")
    cluster.wait_until(lambda: domains(cluster).get("farm-node-1") and len(member_log(cluster)) == 3, samples.BOOT_SECONDS,
                    "the head is told again")
    assert member_log(cluster)[-1] == f"join {MEMBERS[0]} 1"
    samples.wait_for_state(cluster, "farm", "running")


def test_a_node_with_work_drains_also_under_another_leader(cluster):
    assert inside(cluster, "farm-node-2").shell("touch /data/work")[0] == 0
    before = member_log(cluster)
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=1", "--no-wait")

    def draining():
        seen = row(cluster, "farm-node-2")
        return seen and seen["state"] == "draining" and "some work is left" in seen["reason"]
    cluster.wait_until(draining, 60, "it drains")
    first = cluster.leader()
    cluster.restart_agent(first, signal.SIGKILL)
    cluster.leader()
    cluster.wait_until(draining, 60, "it drains under the next leader")
    assert "farm-node-2" in domains(cluster) and member_log(cluster) == before, "its work goes on, and it is not let go"


def test_it_leaves_and_stops_when_its_work_is_done(cluster):
    assert inside(cluster, "farm-node-2").shell("rm /data/work")[0] == 0
    cluster.wait_until(lambda: "farm-node-2" not in domains(cluster), 90, "it is gone")
    assert member_log(cluster)[-1] == f"leave {MEMBERS[1]} 2", "told while it still answered"
    # Its console went with it: what was done there last is what the leader has told.
    messages = [event["message"] for event in cluster.events(cluster.leader())
                  if "farm-node-2" in event["message"]]
    steps = ["run leave of node for farm-node-2", "run stop of node in farm-node-2", "stop farm-node-2"]
    assert [step for line in messages for step in steps if line.startswith(step)] == steps
    cluster.wait_until(lambda: row(cluster, "farm-node-2") is None, 30, "status has it no more")
    assert not [disk for host in cluster.hosts for disk in host.directory.rglob("farm-node-2.qcow2")]
    assert len([file for host in cluster.hosts for file in retained_files(host, "farm-node-2")]) == 1


def test_scaled_up_again_it_joins_again(cluster):
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=2", seconds=samples.BOOT_SECONDS)
    assert member_log(cluster)[-1] == f"join {MEMBERS[1]} 2"


def test_the_emptiest_is_scaled_away_first(cluster):
    assert inside(cluster, "farm-node-2").shell("echo 5 >/data/load")[0] == 0
    cluster.wait_until(lambda: [row(cluster, name)["load"] for name in NODES] == ["node=0", "node=5"], 30,
                    "both say how busy they are")
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=1", "--no-wait")
    cluster.wait_until(lambda: "farm-node-1" not in domains(cluster), 90, "the one without work is gone")
    assert "farm-node-2" in domains(cluster) and member_log(cluster)[-1] == f"leave {MEMBERS[0]} 1"


def test_what_the_manifest_has_no_more_drains_too(cluster):
    assert inside(cluster, "farm-node-2").shell("touch /data/work")[0] == 0
    one = MANIFEST.replace("10.77.5.11-10.77.5.13", "10.77.5.11").replace("count: 2", "count: 1")
    samples.apply(cluster, cluster.host(1), one, "--no-wait")

    def draining():
        seen = row(cluster, "farm-node-2")
        return seen and seen["state"] == "draining" and "some work is left" in seen["reason"]
    cluster.wait_until(draining, 60, "it drains")
    assert inside(cluster, "farm-node-2").shell("rm /data/work")[0] == 0
    cluster.wait_until(lambda: "farm-node-2" not in domains(cluster), 90, "it is gone")
    cluster.wait_until(lambda: row(cluster, "farm-node-2") is None, 30, "status has it no more")

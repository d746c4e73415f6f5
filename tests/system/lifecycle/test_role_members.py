"""Role membership on three hosts: nodes join a head, and drain, leave and stop on scale-in.

The tests share one cluster and run in order. They read the scripts' records in the guests.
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
    """Applies a head and two of three possible nodes, without waiting."""
    cluster.start_agents()
    cluster.leader()
    samples.apply(cluster, cluster.host(1), MANIFEST, "--no-wait")


def domains(cluster):
    """Maps each VM of the resource to the host whose libvirtd lists it."""
    return {name: host for host in cluster.hosts for name in host.virsh("list", "--name").split()
            if name.startswith("farm-")}


def inside(cluster, name):
    return samples.ManagedVm(domains(cluster)[name], name)


def member_log(cluster):
    """Returns the join and leave calls that the head has recorded, in order."""
    return inside(cluster, HEAD).shell("cat /data/member-log 2>/dev/null")[1].splitlines()


def row(cluster, name):
    return samples.instances(cluster, "farm").get(name)


def test_every_started_node_joins_the_head(cluster):
    samples.wait_for_state(cluster, "farm", "running")
    assert sorted(member_log(cluster)) == [f"join {MEMBERS[0]} 1", f"join {MEMBERS[1]} 2"]
    for name in NODES:
        assert inside(cluster, name).shell("cat /data/done")[1] == "start\n"


def test_the_outputs_of_the_head_reach_its_nodes_and_secrets_stay_hidden(cluster):
    url, ticket = inside(cluster, NODES[0]).shell("cat /data/given")[1].split()
    assert url == "http://10.77.5.10/" and re.fullmatch("of-[0-9a-f]{64}", ticket), \
        "the ticket must have a generated secret"
    assert inside(cluster, NODES[1]).shell("cat /data/given")[1].split() == [url, ticket]
    shown = cluster.agentctl(cluster.host(2), "describe", "--outputs", "farm")
    rows = [line.split(maxsplit=3) for line in shown.splitlines()[1:]]
    assert sorted(rows) == [[HEAD, "head", "ticket", "(secret)"], [HEAD, "head", "url", url]]
    whole = cluster.agentctl(cluster.host(2), "--output", "json", "status", "farm")
    whole += json.dumps(cluster.events(cluster.leader()))
    assert ticket not in whole and ticket[3:] not in whole
    # The nodes were started with these outputs, so the same manifest changes nothing.
    manifest = samples.write(cluster, "again.yaml", MANIFEST)
    assert "nothing to do" in cluster.agentctl(cluster.host(2), "--types", samples.TYPES, "plan",
                                               manifest)


def test_a_restarted_node_joins_again(cluster):
    host = domains(cluster)["farm-node-1"]
    host.virsh("destroy", "farm-node-1")
    cluster.wait_until(lambda: domains(cluster).get("farm-node-1")
                       and len(member_log(cluster)) == 3, samples.BOOT_SECONDS,
                       "the node has joined again")
    assert member_log(cluster)[-1] == f"join {MEMBERS[0]} 1"
    samples.wait_for_state(cluster, "farm", "running")


def test_a_busy_node_keeps_draining_across_a_leader_change(cluster):
    assert inside(cluster, "farm-node-2").shell("touch /data/work")[0] == 0
    before = member_log(cluster)
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=1", "--no-wait")

    def draining():
        seen = row(cluster, "farm-node-2")
        return seen and seen["state"] == "draining" and "some work is left" in seen["reason"]
    cluster.wait_until(draining, 60, "the node is draining")
    first = cluster.leader()
    cluster.restart_agent(first, signal.SIGKILL)
    cluster.leader()
    cluster.wait_until(draining, 60, "the node is draining under the new leader")
    assert "farm-node-2" in domains(cluster) and member_log(cluster) == before, \
        "a draining node must neither leave nor stop"


def test_a_drained_node_leaves_and_then_stops(cluster):
    assert inside(cluster, "farm-node-2").shell("rm /data/work")[0] == 0
    cluster.wait_until(lambda: "farm-node-2" not in domains(cluster), 90, "the node has stopped")
    assert member_log(cluster)[-1] == f"leave {MEMBERS[1]} 2", \
        "leave must run while the node is reachable"
    # The console log is deleted with the VM, so the order comes from the leader's events.
    messages = [event["message"] for event in cluster.events(cluster.leader())
                if "farm-node-2" in event["message"]]
    steps = ["run leave script of node for farm-node-2", "run stop script of node in farm-node-2",
             "stop farm-node-2"]
    assert [step for line in messages for step in steps if line.startswith(step)] == steps
    cluster.wait_until(lambda: row(cluster, "farm-node-2") is None, 30,
                       "status no longer lists the node")
    assert not [disk for host in cluster.hosts
                for disk in host.directory.rglob("farm-node-2.qcow2")]
    assert len([file for host in cluster.hosts
                for file in retained_files(host, "farm-node-2")]) == 1


def test_a_node_joins_again_after_a_scale_out(cluster):
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=2", seconds=samples.BOOT_SECONDS)
    assert member_log(cluster)[-1] == f"join {MEMBERS[1]} 2"


def test_scale_in_removes_the_least_loaded_node_first(cluster):
    assert inside(cluster, "farm-node-2").shell("echo 5 >/data/load")[0] == 0
    cluster.wait_until(lambda: [row(cluster, name)["load"] for name in NODES] == ["node=0", "node=5"],
                       30, "both nodes report their load")
    cluster.agentctl(cluster.host(1), "scale", "farm", "node=1", "--no-wait")
    cluster.wait_until(lambda: "farm-node-1" not in domains(cluster), 90,
                       "the idle node has stopped")
    assert "farm-node-2" in domains(cluster) and member_log(cluster)[-1] == f"leave {MEMBERS[0]} 1"


def test_a_node_removed_from_the_manifest_is_drained_too(cluster):
    assert inside(cluster, "farm-node-2").shell("touch /data/work")[0] == 0
    scaled_in = MANIFEST.replace("10.77.5.11-10.77.5.13", "10.77.5.11").replace(
        "count: 2", "count: 1")
    samples.apply(cluster, cluster.host(1), scaled_in, "--no-wait")

    def draining():
        seen = row(cluster, "farm-node-2")
        return seen and seen["state"] == "draining" and "some work is left" in seen["reason"]
    cluster.wait_until(draining, 60, "the node is draining")
    assert inside(cluster, "farm-node-2").shell("rm /data/work")[0] == 0
    cluster.wait_until(lambda: "farm-node-2" not in domains(cluster), 90, "the node has stopped")
    cluster.wait_until(lambda: row(cluster, "farm-node-2") is None, 30,
                       "status no longer lists the node")

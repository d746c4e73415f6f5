"""A replica leaves the zone of its VM without a restart, and the preview takes a zone."""

import json

from harness import samples
from harness.vms import qemu_pids_on

NAME = "safe-node-1"


def test_a_replica_leaves_the_zone_of_its_vm(cluster):
    cluster.start_agents()
    cluster.wait_until_online()
    leader = cluster.leader()
    samples.apply(cluster, leader, samples.manifest("bare", "safe", {"node": "10.77.9.1"},
                                                    disk="replicated", pool=["node1", "node2", "node3"]))

    def wait_for_replica(host):
        cluster.wait_until(
            lambda: samples.instances(cluster, "safe")[NAME]["replication"]["in_sync"] == [host],
            60, f"the only replica is on {host}")

    wait_for_replica("node2")
    process = qemu_pids_on(cluster.host(1))[NAME]
    for host, zone in (("node3", "east"), ("node1", "west"), ("node2", "west")):
        cluster.agentctl(leader, "host", "set", host, "--zone", zone)
    assert "ZONE" in cluster.agentctl(leader, "hosts")
    wait_for_replica("node3")
    assert qemu_pids_on(cluster.host(1))[NAME] == process

    loss = json.loads(cluster.agentctl(leader, "--output", "json", "plan", "--assume-lost", "west"))
    assert loss["hosts"] == ["node1", "node2"]
    assert [(row["effect"], row["to"]) for row in loss["instances"]] == [("restart", "node3")]
    assert "would lose quorum" in loss["warnings"][0]

"""Notifications across a restart without quorum, and in a rebuilt cluster. No guest runs."""

import json
import signal

from harness import enclosure, samples
from harness.cluster import SOCKET
from harness.webhook import cluster_with_webhook

SHOP = "# The shop.\n" + samples.manifest("bare", "shop", {"node": "10.77.9.1"}, ensure="stopped")


def test_a_host_without_a_vote_reports_its_quorum_across_restarts():
    with cluster_with_webhook(hosts=2, voters=1) as (cluster, url, titles):
        voter, other = cluster.hosts
        cluster.agentctl(other, "notify", "add", "hook", url, "--after", "1s")
        cluster.agentctl(other, "notify", "test", "hook")
        voter.stop("agentd", signal.SIGKILL)
        cluster.restart_agent(other)
        cluster.wait_until(lambda: "node2 has lost quorum" in titles, 30, "the loss is sent")
        cluster.restart_agent(other)
        cluster.start_agent(voter)
        cluster.wait_until(lambda: "resolved: node2 has lost quorum" in titles, 60, "its end is sent")


def test_an_export_brings_targets_and_manifest_texts_into_a_new_cluster():
    file = enclosure.scratch() / "catalog.json"
    curl = ["curl", "-fsS", "--unix-socket", SOCKET, "http://agent/v1/manifests/shop"]
    with cluster_with_webhook(hosts=1) as (cluster, url, _):
        host = cluster.host(1)
        host.run(*curl, "-X", "PUT", "--data-binary", SHOP)
        cluster.agentctl(host, "notify", "add", "hook", url)
        file.write_text(cluster.agentctl(host, "catalog", "export"), encoding="utf-8")
    with cluster_with_webhook(hosts=1) as (cluster, _, titles):
        host = cluster.host(1)
        assert "hook: notification target added" in cluster.agentctl(host, "catalog", "import", "--yes", file)
        assert "added" not in cluster.agentctl(host, "catalog", "import", "--yes", file)
        assert json.loads(host.run(*curl))["manifest"] == SHOP
        cluster.agentctl(host, "notify", "test", "hook")
        assert titles == ["Test notification"]

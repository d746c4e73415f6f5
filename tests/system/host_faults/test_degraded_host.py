"""A host with a slow disk is reported, and loses the leadership. Its replica is dropped early."""

from harness import hardware, samples
from harness.cluster import SOCKET
from harness.replication import Instance
from harness.webhook import cluster_with_webhook
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"


def test_a_leader_with_a_slow_disk_is_named_and_relieved():
    with cluster_with_webhook(images=recorder_images(), loop_disks=True,
                              settings="bandwidth_limit: 2 MiB/s") as (cluster, url, titles):
        samples.apply(cluster, cluster.leader(), recorder_manifest("safe", ADDRESS, stateful=True))
        safe = Instance(cluster, "safe-vm-1")
        with RecordWriter(cluster, ADDRESS) as writer:
            writer.wait_for_writes()
            slow, pid = safe.wait_until_in_sync().host, safe.pid()
            # The replica is dropped only during its successor's sync, which would otherwise be one step.
            safe.write_ballast(40)
            cluster.make_leader(slow)
            cluster.agentctl(slow, "notify", "add", "hook", url, "--after", "5s")
            with hardware.slow_disk(cluster, slow):
                news = {f"{slow.name}: degraded",
                        f"safe-vm-1 has dropped its slow replica on {slow.name}, "
                        "and lacks a copy until a new one is in sync"}
                cluster.wait_until(lambda: news <= set("; ".join(titles).split("; ")), 60,
                                   "the fault and the drop are notified")
                cluster.wait_until(lambda: safe.wait_until_in_sync().host is not slow, 40,
                                   "the replica has moved", poll=1)
                leader = cluster.leader()
                assert leader is not slow
                problem, = cluster.status()["problems"]
                assert problem["title"] == f"{slow.name}: degraded"
                assert problem["text"].startswith("its disk needs")
                metrics = leader.run("curl", "-fsS", "--unix-socket", SOCKET, "http://agent/metrics")
                assert f'cierzo_host_degraded{{host="{slow.name}",fault="slow_disk"' in metrics
                assert sorted("; ".join(titles).split("; ")) == sorted(news)
            cluster.agentctl(leader, "host", "undrain", slow.name)
            assert cluster.status()["problems"] == []
            assert safe.pid() == pid
            assert writer.missing() == []

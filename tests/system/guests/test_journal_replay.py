"""A guest with one vCPU gets the interrupt of every disk request (PITFALLS.md, L41).

After a failover, a guest replays its journal while it boots. With the fault, one of some thousand
replays never ends, so a single run can miss it. One guest on an idle machine did not show the fault
at all, which is why several compete for the CPUs.
"""

import time

from harness import samples
from harness.cluster import Cluster
from harness.replication import Instance
from harness.writers import recorder_images, recorder_manifest

GUESTS, REPLAYS = 3, 2000
READS_PER_REPLAY = 300  # At least. A mount without a replay makes about 15.
STALL_SECONDS = 10


def count_reads(instance):
    issued, merged = map(int, instance.shell("cat /sys/block/vda/stat").split()[:2])
    return issued + merged


def test_thousands_of_journal_replays_end():
    with Cluster(hosts=1, images=recorder_images(tools=["replay_journal"])) as cluster:
        cluster.start_agents()
        reads = {}  # Of each guest that is still replaying.
        for number in range(1, GUESTS + 1):
            samples.apply(cluster, cluster.leader(),
                          recorder_manifest(f"replay{number}", f"10.77.9.{number}"))
            instance = Instance(cluster, f"replay{number}-vm-1")
            assert instance.shell("grep -c ^processor /proc/cpuinfo") == "1"
            instance.shell(f"(/sbin/replay_journal {REPLAYS}; echo status $?) "
                           ">/tmp/result 2>&1 </dev/null &")
            reads[instance] = 0

        while reads:
            time.sleep(STALL_SECONDS)
            for instance, earlier in list(reads.items()):
                reads[instance] = count_reads(instance)
                if "status" in (result := instance.shell("cat /tmp/result")):
                    assert result == "status 0"
                    assert count_reads(instance) > REPLAYS * READS_PER_REPLAY
                    del reads[instance]
                else:
                    assert reads[instance] > earlier, f"the disk of {instance.name} has stalled"

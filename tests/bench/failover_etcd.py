"""Measures how soon etcd elects a new leader after the leader's host loses power.

Three members run Debian's package, on the same disk as the agents. Only the heartbeat and the
election timeout differ from the defaults. A follower waits between one and two timeouts.
"""

import datetime
import json
import time
import urllib.request

import bench_harness
from harness.waiting import wait_until
from failover_hosts import Hosts

PROGRAMS = {"etcd": "etcd-server"}
CLIENTS, PEERS = 2379, 2380  # Ports.


class Etcd:
    """An etcd cluster of three members. The timeouts are in milliseconds."""

    def __init__(self, cluster, heartbeat, election):
        self.cluster = cluster
        self.samples = []
        self._timing = [f"--heartbeat-interval={heartbeat}", f"--election-timeout={election}"]

    def start(self):
        """Starts every member."""
        for host in self.cluster.hosts:
            self._start(host)

    def stop(self):
        """Stops every member."""
        for host in self.cluster.hosts:
            host.stop("etcd")

    def _start(self, host):
        def url(other, port):
            return f"http://{other.address}:{port}"
        members = ",".join(f"{other.name}={url(other, PEERS)}" for other in self.cluster.hosts)
        host.start("etcd", "etcd", f"--name={host.name}", f"--data-dir={host.directory}/etcd",
                   f"--listen-peer-urls={url(host, PEERS)}",
                   f"--initial-advertise-peer-urls={url(host, PEERS)}",
                   f"--listen-client-urls={url(host, CLIENTS)}",
                   f"--advertise-client-urls={url(host, CLIENTS)}",
                   f"--initial-cluster={members}", "--logger=zap", "--log-outputs=stderr",
                   *self._timing)

    @staticmethod
    def _status(host):
        request = urllib.request.Request(f"http://{host.address}:{CLIENTS}/v3/maintenance/status",
                                         data=b"{}")
        with urllib.request.urlopen(request, timeout=5) as answer:
            return json.load(answer)

    def leader(self):
        """Returns the leader's host if all members agree on leader, term and index, otherwise None.
        """
        status = {host: self._status(host) for host in self.cluster.hosts}
        agreed = {(row.get("leader"), row["raftTerm"], row["raftAppliedIndex"])
                  for row in status.values()}
        if len(agreed) != 1:
            return None
        return next((host for host, row in status.items()
                     if row["header"]["member_id"] == row.get("leader")), None)

    def became_leader(self, since):
        """Returns the milliseconds from `since` to the first "became leader" in a log, or None."""
        found = []
        for host in self.cluster.hosts:
            for line in (host.directory / "log" / "etcd.log").read_text(encoding="utf-8").splitlines():
                if "became leader at term" in line:
                    stamp = json.loads(line)["ts"].replace("Z", "+0000")
                    at = datetime.datetime.strptime(stamp, "%Y-%m-%dT%H:%M:%S.%f%z").timestamp()
                    if at >= since:
                        found.append(1000 * (at - since))
        return min(found, default=None)

    def cut(self):
        """Measures one power cut of the leader's host, and boots it again."""
        victim = wait_until(self.leader, 60, "all members agree on a leader",
                            logs=self.cluster.log_tail)
        since = time.time()
        victim.power_cut()
        self.samples.append(wait_until(lambda: self.became_leader(since), 60,
                                       "another member is the leader",
                                       logs=self.cluster.log_tail))
        victim.power_on()
        self._start(victim)


def measure(heartbeat, election, runs):
    """Returns the milliseconds from each power cut to the next leader."""
    with Hosts(3) as cluster:
        etcd = Etcd(cluster, heartbeat, election)
        etcd.start()
        for number in range(1, runs + 1):
            etcd.cut()
            bench_harness.log(f"  etcd {heartbeat}/{election} {number}/{runs}: "
                              f"{etcd.samples[-1]:.0f} ms")
    return etcd.samples

"""Changed commands reach one instance at a time, and take effect. The cluster has the defaults of `cluster init`."""

import urllib.request

import pytest

from harness import samples
from harness.cluster import CommandFailed
from harness.joined import JoinedCluster

# The command does nothing while its server runs, and the role has no `stop`.
PAGES = """
generic:
  pages:
    ensure: running
    vm_mem: 96 MiB
    page:
      ips: 10.77.1.41-10.77.1.42
      image: mini.qcow2
      stateful: false
      start: mkdir -p /srv/{word}; echo {word} >/srv/{word}/index.html; pidof httpd || /usr/sbin/httpd -p {port} -h /srv/{word}{more}
      health_check: {{run: "wget -q -O - http://127.0.0.1:{port}/", interval: 1s, timeout: 10s}}
"""


@pytest.fixture(scope="module", name="cluster")
def joined_cluster():
    """One host."""
    with JoinedCluster(hosts=1) as created:
        yield created.add_mini_image().form()


def release(cluster, word, port, *options, more=""):
    """Applies a version of the manifest."""
    samples.apply(cluster, cluster.leader(), PAGES.format(word=word, port=port, more=more), *options, seconds=300)


def page(number, port):
    """Returns the page of an instance."""
    with urllib.request.urlopen(f"http://10.77.1.4{number}:{port}/", timeout=10) as answer:
        return answer.read().decode().strip()


def boots(cluster):
    """Returns the boot IDs of both guests."""
    return [cluster.agentctl(cluster.leader(), "exec", f"pages-page-{number}", "--", "cat", "/proc/sys/kernel/random/boot_id")
            for number in (1, 2)]


def test_a_changed_start_takes_effect_without_a_reset(cluster):
    release(cluster, "first", 80)
    before = boots(cluster)
    release(cluster, "second", 81)
    assert [page(1, 81), page(2, 81)] == ["second", "second"]
    assert boots(cluster) == before


def test_a_rehearsal_finds_a_change_that_works_only_after_a_boot(cluster):
    with pytest.raises(CommandFailed, match="the start script of page failed in the test VM"):
        release(cluster, "third", 81, "--rehearse", more="; test ! -e /srv/second")
    assert [page(1, 81), page(2, 81)] == ["second", "second"]


def test_a_typo_stops_at_the_first_instance_and_a_repair_keeps_the_old_version(cluster):
    with pytest.raises(CommandFailed, match="start script"):
        release(cluster, "third", "8l")
    with pytest.raises(CommandFailed, match="start script"):
        release(cluster, "third", "8I")
    assert page(2, 81) == "second"
    cluster.leader().virsh("destroy", "pages-page-2")
    assert cluster.wait_until(lambda: page(2, 81), 120, "the second instance is back", poll=1) == "second"
    cluster.agentctl(cluster.leader(), "scale", "--no-wait", "pages", "page=1")
    cluster.wait_until(lambda: list(samples.instances(cluster, "pages")) == ["pages-page-2"], 120, "the failed instance is gone")
    cluster.agentctl(cluster.leader(), "rollback", "pages", seconds=120)
    cluster.agentctl(cluster.leader(), "scale", "pages", "page=2", seconds=120)
    assert [page(1, 81), page(2, 81)] == ["second", "second"]

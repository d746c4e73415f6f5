"""The thesis' web site on Debian's cloud image, through a drain and a cut.

The hosts have the defaults of `cluster init` and `host join`. The guests run
Debian's nginx and MariaDB under systemd. With -s, the test prints its times.
"""

import contextlib
import time

import pytest

from harness import samples
from harness.internet import Internet
from harness.joined import JoinedCluster
from harness.vms import qemu_pids_on
from harness.writers import Visitors

SECONDS = 1200
DATABASE = "myweb-database-1"
RECIPE = """\
image: web.qcow2
base: debian-13.qcow2
ip: 10.77.1.250
guest_setup: cloud-init
disk_size: 3G
steps:
  - run: |
      printf '#!/bin/sh\\nexit 101\\n' >/usr/sbin/policy-rc.d
      chmod +x /usr/sbin/policy-rc.d
      apt-get -q -y --no-install-recommends install \\
        nginx busybox mariadb-server
      rm /usr/sbin/policy-rc.d
      systemctl disable nginx mariadb
"""
MANIFEST = """\
web {{'myweb':
  balancer    => ["10.77.1.10", "web.qcow2"],
  server      => ["{addresses}", "{images}"],
  database    => ["10.77.1.20", "web.qcow2"],
  guest_setup => 'cloud-init',
  ensure      => running,
}}
"""


@pytest.fixture(name="cluster")
def three_new_hosts():
    with JoinedCluster() as cluster, Internet(cluster.network):
        yield cluster.form("--dns", cluster.network.control)


def agentctl(cluster, *words):
    host = next(host for host in cluster.hosts if host.powered)
    print(cluster.agentctl(host, *words, seconds=SECONDS))


@contextlib.contextmanager
def timed(what):
    began = time.monotonic()
    yield began
    print(f"TIME {what}: {time.monotonic() - began:.0f} s")


def wait_until_protected(cluster):
    cluster.wait_until(
        lambda: samples.resource(cluster, "myweb")["state"] == "running",
        SECONDS, "all VMs serve, and the database has its replica", poll=2)


def database_host(cluster):
    return cluster.host(samples.instances(cluster, "myweb")[DATABASE]["host"])


def test_no_acknowledged_write_is_lost(cluster):
    agentctl(cluster, "image", "import", "debian-13")
    with timed("image build"):
        agentctl(cluster, "image", "build",
                 samples.write(cluster, "web.yaml", RECIPE))
    manifest = samples.write(cluster, "web.pp", MANIFEST.format(
        addresses=samples.write(cluster, "ips", "10.77.1.11\n10.77.1.12"),
        images=samples.write(cluster, "imgs", "web.qcow2\nweb.qcow2")))
    with timed("apply"):
        agentctl(cluster, "apply", manifest)
    for vm, unit in ((DATABASE, "mariadb"), ("myweb-balancer-1", "nginx")):
        agentctl(cluster, "exec", vm, "--", "systemctl", "is-active", unit)

    with Visitors(cluster, slots=1) as client:
        client.wait_for_writes()
        drained = database_host(cluster)
        with timed("drain") as began:
            agentctl(cluster, "host", "drain", drained.name)
        assert not qemu_pids_on(drained)
        assert client.missing() == []
        print(f"TIME longest stall: {client.longest_stall(began):.1f} s")
        agentctl(cluster, "host", "undrain", drained.name)
        wait_until_protected(cluster)

        with timed("from the power cut until all is protected") as began:
            database_host(cluster).power_cut()
            client.wait_for_writes(SECONDS)
            wait_until_protected(cluster)
        assert client.missing() == []
        print(f"TIME longest stall: {client.longest_stall(began):.1f} s, "
              f"with {len(client.counts)} acknowledged writes")

    with timed("stop"):
        agentctl(cluster, "stop", "myweb")
    assert not any(qemu_pids_on(host) for host in cluster.hosts
                   if host.powered)

"""A guest that has an sshd and no guest agent: its role is started, checked and repaired by ssh all the same.

One host, one `generic` resource. The guest has a stand-in for cloud-init that does what the seed says: it takes its
address, and lets its host in. The tests live on it in this order.
"""

import pathlib
import re
import signal
import subprocess

import pytest

from harness import image, samples
from harness.cluster import CommandFailed, Cluster

NAME = "shop-till-1"
DROPBEAR = "/usr/sbin/dropbear"
# The seed's files are short, so each is in one piece on its disk. The host key is on the machine's own, as anywhere.
CLOUD_INIT = """\
#!/bin/sh
mkdir -p /data/dropbear /run/cloud-init
ln -sfn /data/dropbear /etc/dropbear
until [ -b /dev/vdb ] && [ -e /sys/class/net/eth0 ]; do sleep 0.05; done
tr -d '\\0' </dev/vdb >/run/seed
sed -n '/#cloud-boothook$/,/^:$/p' /run/seed | tail -n +2 >/run/vendor-data
chmod 700 /root
sh /run/vendor-data
ip address add "$(sed -n 's/.*addresses: \\["\\([0-9./]*\\)"\\]/\\1/p' /run/seed | head -n 1)" dev eth0
ip link set eth0 up
touch /run/cloud-init/result.json
"""
MANIFEST = """\
generic:
  shop:
    ensure: running
    vm_mem: 128 MiB
    network: cloud-init
    channel: ssh
    till:
      ip: 10.77.4.10
      image: {image}
      start: |
        echo start >>/data/starts
        sleep 12345 & echo $! >/run/till
      health_check: {{run: 'kill -0 "$(cat /run/till)"', interval: 1s, timeout: 20s, failure_threshold: 2}}
"""


def make_image(cluster):
    """The mini image with dropbear in the place of the guest agent."""
    linked = subprocess.run(["ldd", DROPBEAR], capture_output=True, text=True, check=True).stdout
    libraries = [path for path in re.findall(r"=> (/\S+)", linked) if "/libc.so" not in path]
    files = {path: pathlib.Path(path) for path in (DROPBEAR, *libraries)}
    files["/usr/sbin/qemu-ga"] = "#!/bin/sh\nexec sleep 1000000\n"
    files["/etc/boot.d/cloud-init"] = CLOUD_INIT
    files["/usr/bin/cloud-init"] = "#!/bin/sh\n"
    target = cluster.directory / "dropbear.qcow2"
    image.add_to_mini(cluster.images, target, files, f"::respawn:{DROPBEAR} -F -E -R -s\n")
    return target


@pytest.fixture(scope="module", name="cluster")
def one_host():
    """The cluster, with the resource applied and well."""
    with Cluster(hosts=1) as created:
        text = MANIFEST.format(image=make_image(created))
        created.start_agents()
        created.leader()
        samples.apply(created, created.host(1), text)
        yield created


def inside(cluster, *command):
    """What a command in the guest prints."""
    return cluster.agentctl(cluster.host(1), "exec", NAME, "--", *command)


def is_healthy(cluster):
    """Its row, while it runs and passes its check."""
    row = samples.instances(cluster, "shop")[NAME]
    return row if (row["state"], row["health"]) == ("running", "passing") else None


def test_its_role_is_started_and_checked(cluster):
    cluster.wait_until(lambda: is_healthy(cluster), samples.BOOT_SECONDS, "it passes its check")
    assert inside(cluster, "cat", "/data/starts") == "start\n"
    assert inside(cluster, "hostname") != "", "commands of people go the same way"


def test_a_service_that_is_killed_comes_back(cluster):
    before = inside(cluster, "cat", "/run/till")
    inside(cluster, "sh", "-c", "kill -9 $(cat /run/till)")

    def recovered():
        return inside(cluster, "cat", "/run/till") != before and is_healthy(cluster)
    cluster.wait_until(recovered, 90, "its start was run again")
    assert inside(cluster, "cat", "/data/starts") == "start\nstart\n"


def test_a_restarted_agent_gets_in_again(cluster):
    cluster.restart_agent(cluster.host(1), signal.SIGKILL)
    cluster.wait_until(lambda: is_healthy(cluster), 90, "it passes its check")
    assert inside(cluster, "cat", "/data/starts") == "start\nstart\n", "and nothing is started anew"


def test_another_host_key_on_the_same_disk_is_refused_and_told(cluster):
    inside(cluster, "sh", "-c", "rm /data/dropbear/*; (sleep 1; reboot -f) >/dev/null 2>&1 </dev/null &")

    def reported():
        return "the host key has changed" in samples.instances(cluster, "shop")[NAME]["reason"]
    cluster.wait_until(reported, samples.BOOT_SECONDS, "status says why nobody gets in")
    with pytest.raises(CommandFailed):
        inside(cluster, "true")
    known = cluster.host(1).directory / "cierzo" / "state" / "ssh" / f"{NAME}.hostkeys"
    assert str(known) in samples.instances(cluster, "shop")[NAME]["reason"]
    known.unlink()  # As status says.
    cluster.wait_until(lambda: is_healthy(cluster), samples.BOOT_SECONDS, "it is configured again")

"""A guest without a guest agent is configured, checked and repaired over SSH.

The guest has a fake cloud-init, which applies the address and the host's SSH key from the seed. The
tests share one `generic` resource on one host, and run in order.
"""

import concurrent.futures
import signal

import pytest

from harness import image, samples
from harness.cluster import CommandFailed, Cluster

NAME = "shop-till-1"
DROPBEAR = "/usr/sbin/dropbear"
# The seed's files are short, so each is contiguous on its disk. The SSH host key is on the VM's
# disk.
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
    guest_setup: cloud-init
    channel: ssh
    till:
      ip: 10.77.4.10
      image: {image}
      stateful: false
      start: |
        echo start >>/data/starts
        sleep 12345 & echo $! >/run/till
      health_check: {{run: 'kill -0 "$(cat /run/till)"', interval: 1s, timeout: 20s, failure_threshold: 2}}
"""


def make_image(cluster):
    """Creates a copy of the mini image with dropbear instead of the guest agent."""
    files = image.with_libraries(DROPBEAR)
    files["/usr/sbin/qemu-ga"] = "#!/bin/sh\nexec sleep 1000000\n"
    files["/etc/boot.d/cloud-init"] = CLOUD_INIT
    files["/usr/bin/cloud-init"] = "#!/bin/sh\n"
    target = cluster.directory / "dropbear.qcow2"
    image.add_to_mini(cluster.images, target, files, f"::respawn:{DROPBEAR} -F -E -R -s\n")
    return target


@pytest.fixture(scope="module", name="cluster")
def one_host():
    """The cluster, with the resource applied and healthy."""
    with Cluster(hosts=1) as created:
        text = MANIFEST.format(image=make_image(created))
        created.start_agents()
        created.leader()
        samples.apply(created, created.host(1), text)
        yield created


def inside(cluster, *command):
    """Runs a command in the guest with `agentctl exec`, and returns its output."""
    return cluster.agentctl(cluster.host(1), "exec", NAME, "--", *command)


def is_healthy(cluster):
    """Returns the instance's status row if it is running and healthy, and otherwise None."""
    row = samples.instances(cluster, "shop")[NAME]
    return row if (row["state"], row["health"]) == ("running", "passing") else None


def test_the_role_is_started_and_checked_over_ssh(cluster):
    cluster.wait_until(lambda: is_healthy(cluster), samples.BOOT_SECONDS, "the health check passes")
    assert inside(cluster, "cat", "/data/starts") == "start\n"
    assert inside(cluster, "hostname") != "", "`agentctl exec` must work over SSH too"


def test_a_command_starts_while_others_end(cluster):
    """Dropbear closes a channel that has no command yet when it gets SIGCHLD."""
    keeps_ending = '''server=$$
        until grep -q dropbear /proc/$server/comm; do server=$(cut -d ' ' -f 4 /proc/$server/stat); done
        touch /run/signaling
        until [ -e /run/enough ]; do kill -CHLD $server; done'''
    with concurrent.futures.ThreadPoolExecutor() as pool:
        other = pool.submit(inside, cluster, "sh", "-c", keeps_ending)
        inside(cluster, "sh", "-c", "until [ -e /run/signaling ]; do sleep 0.1; done")
        for _ in range(5):
            assert inside(cluster, "echo", "started") == "started\n"
        inside(cluster, "touch", "/run/enough")
        other.result()


def test_a_killed_service_is_restarted(cluster):
    before = inside(cluster, "cat", "/run/till")
    inside(cluster, "sh", "-c", "kill -9 $(cat /run/till)")

    def recovered():
        return inside(cluster, "cat", "/run/till") != before and is_healthy(cluster)
    cluster.wait_until(recovered, 90, "the start script has run again")
    assert inside(cluster, "cat", "/data/starts") == "start\nstart\n"


def test_a_restarted_agent_reconnects_without_rerunning_the_start_script(cluster):
    cluster.restart_agent(cluster.host(1), signal.SIGKILL)
    cluster.wait_until(lambda: is_healthy(cluster), 90, "the health check passes")
    assert inside(cluster, "cat", "/data/starts") == "start\nstart\n", \
        "the start script must not run again"


def test_a_changed_host_key_on_the_same_disk_is_rejected_and_reported(cluster):
    inside(cluster, "sh", "-c",
           "rm /data/dropbear/*; (sleep 1; reboot -f) >/dev/null 2>&1 </dev/null &")

    def reported():
        return "the host key has changed" in samples.instances(cluster, "shop")[NAME]["reason"]
    cluster.wait_until(reported, samples.BOOT_SECONDS, "status reports the changed host key")
    with pytest.raises(CommandFailed):
        inside(cluster, "true")
    known = cluster.host(1).directory / "cierzo" / "state" / "ssh" / f"{NAME}.hostkeys"
    assert str(known) in samples.instances(cluster, "shop")[NAME]["reason"]
    known.unlink()  # The fix that status suggests.
    cluster.wait_until(lambda: is_healthy(cluster), samples.BOOT_SECONDS,
                       "the guest is healthy again")

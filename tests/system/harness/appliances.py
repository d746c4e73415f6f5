"""Guests that Cierzo cannot enter, and that a test controls through their web server."""

import json
import shutil
import urllib.request

from . import enclosure, image, samples
from .cluster import IMAGES

NO_AGENT, NO_SHELL = "appliance.qcow2", "no-shell.qcow2"

# The default MAC address ends with the last three bytes of a static address.
BOOT = """#!/bin/sh
(
  [ ! -e /data/slow ] || sleep "$(cat /data/slow)"
  ip link set eth0 up
  set -- $(tr : ' ' </sys/class/net/eth0/address)
  if [ "$4" = 4d ]; then
    ip address add "10.77.$((0x$5)).$((0x$6))/16" dev eth0
  else
    udhcpc -q -t 100 -T 1 -i eth0 -s /sbin/take-lease
  fi
  httpd -h /www
) &
"""
FILES = {
    "/etc/boot.d/appliance": BOOT,
    "/sbin/take-lease": '#!/bin/sh\n[ "$1" != bound ] || ip address add "$ip/$mask" dev eth0\n',
    "/www/cgi-bin/health": "#!/bin/sh\n[ ! -e /data/broken ] || echo 'Status: 503 Broken'\n"
                           "printf 'Content-Type: text/plain\\r\\n\\r\\n'\n",
    "/www/cgi-bin/run": "#!/bin/sh\nprintf 'Content-Type: text/plain\\r\\n\\r\\n'\n"
                        'sh -c "$(head -c "$CONTENT_LENGTH")" 2>&1\n',
}
HTTP = {"http": {"port": 80, "path": "/cgi-bin/health"}}
PANIC = "echo 0 >/proc/sys/kernel/panic; echo c >/proc/sysrq-trigger"


def images():
    """Creates an image directory for a cluster, with NO_AGENT and NO_SHELL.

    NO_SHELL has a guest agent that refuses guest-exec, and ignores the power button.
    """
    directory = enclosure.scratch() / "appliance-images"
    (directory / "boot").mkdir(parents=True)
    for name in ("mini.qcow2", "mini.qcow2.yaml", "boot/vmlinux", "boot/mini.cpio"):
        shutil.copy(IMAGES / name, directory / name)
    image.add_to_mini(directory, directory / NO_AGENT,
                      {**FILES, "/usr/sbin/qemu-ga": "#!/bin/sh\nexec sleep 1000000\n"})
    image.add_to_mini(directory, directory / NO_SHELL, {
        **FILES, "/etc/qemu/qemu-ga.conf": "[general]\nblock-rpcs=guest-exec\n",
        "/etc/acpi/PWRF/00000080": "#!/bin/sh\n"})
    return directory


def role(address, check, picture=NO_AGENT, **fields):
    """A role whose check fails within three seconds."""
    return {"ip": address, "image": picture, "stateful": False, **fields,
            "health_check": {**check, "interval": "500ms", "timeout": "1s"}}


def manifest(title, **fields):
    """A `generic` resource."""
    return json.dumps({"generic": {title: {"ensure": "running", "vm_mem": "128 MiB", **fields}}})


def run(address, command):
    """Runs a shell command in the guest, and returns its output."""
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(f"http://{address}/cgi-bin/run", command.encode(), timeout=20) as response:
        return response.read().decode().strip()


def hang(address):
    """Makes the guest's kernel panic."""
    run(address, f"(sleep 0.3; {PANIC}) </dev/null >/dev/null 2>&1 &")


def boot_id(address):
    """A text that changes with each boot."""
    return run(address, "cat /proc/sys/kernel/random/boot_id")


def resets(cluster):
    """The leader's events about resets."""
    return [event["message"] for event in cluster.events(cluster.leader())
            if event["message"].startswith("reset ")]


def wait_for_health(cluster, resource, expected, seconds=60):
    """Waits until the instances of a resource have these healths, in order."""
    def found():
        return [row["health"] for row in samples.instances(cluster, resource).values()]
    cluster.wait_until(lambda: found() == expected, seconds,
                       f"the health in {resource} is {expected}", poll=0.3)

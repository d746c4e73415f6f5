"""An ordinary cloud image as a guest: `network: cloud-init` with a real cloud-init, run by agents.

The image has no guest agent and no trace of the site in it. All is told by the seed.
"""

import json
import pathlib
import re

import pytest

from harness import vms
from declared import Declared

HOSTS = 1
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBbPmuDvZ8aZ4aXhTrHxLXPY4uLuA7CjCZVwS7VvHGFm tester"
MANIFEST = """
generic:
  cloud:
    ensure: running
    network: cloud-init
    user_data: {user_data}
    ssh_authorized_keys: "{key}"
    vm_mem: 640 MiB
    server:
      ip: 10.77.3.30
      image: cloud.qcow2
      start: |
        cat /srv/page
        hostname >/srv/started
      health_check: test -e /srv/started
"""
# `runcmd` here and the agent's installation must not be in each other's way.
USER_DATA = """#cloud-config
ssh_genkeytypes: [ed25519]
write_files:
  - {path: /srv/page, content: "of the manifest\\n"}
runcmd:
  - echo once >>/srv/runs
"""


@pytest.fixture(scope="module")
def cloud(site, tmp_path_factory, request):
    """The resource, once its service is ready."""
    declared = Declared(site, tmp_path_factory.mktemp("cloud"), "cloud")
    site.start_agents()
    user_data = declared.folder / "user-data"
    user_data.write_text(USER_DATA, encoding="utf-8")
    declared.apply(MANIFEST.format(user_data=user_data, key=KEY))
    yield declared
    declared.show(request.config, "cloud")


def said(cloud, command):
    """What a command prints in the machine, which must succeed."""
    status, text = cloud.machine("server").shell(command, seconds=120)
    assert status == 0, f"{command}: exit {status}: {text}"
    return text.strip()


def seed(site):
    """The seed's file on the host."""
    return pathlib.Path(site.hosts[0].folder, "cierzo", "state", "seeds", "cloud-server-1.img")


def test_a_machine_of_a_cloud_image_knows_who_it_is(site, cloud):
    assert said(cloud, "hostname") == "cloud-server-1"
    assert re.search(r"inet 10\.77\.3\.30/16 .*eth0", said(cloud, "ip -4 -o addr show dev eth0"))
    assert f"default via {site.network.control} dev eth0" in said(cloud, "ip route")
    assert "10.77.3.30 cloud-server-1" in said(cloud, "cat /etc/hosts").replace("\t", " ")
    assert KEY in said(cloud, "cat /home/*/.ssh/authorized_keys")
    assert said(cloud, "cat /srv/started") == "cloud-server-1", "the role's start has run"


def test_cloud_init_finds_nothing_wrong_with_its_seed(cloud):
    result = json.loads(said(cloud, "cat /run/cloud-init/result.json"))["v1"]
    assert result["errors"] == [], result
    assert "NoCloud" in result["datasource"], result
    # It looks at the seed as an ordinary user's file would be looked at.
    said(cloud, "cloud-init schema --system")


def test_only_the_hypervisor_reads_the_seed(site, cloud):
    assert said(cloud, "cat /srv/runs") == "once"
    assert seed(site).stat().st_mode & 0o777 == 0o600


def test_a_machine_that_is_started_again_on_its_disk_is_the_same_one(site, cloud):
    before = said(cloud, "cat /var/lib/cloud/data/instance-id /etc/ssh/ssh_host_ed25519_key.pub")
    boot = said(cloud, "cat /proc/sys/kernel/random/boot_id")
    said(cloud, "sync")  # Its user data has run only now.
    host = site.hosts[0]
    host.virsh("destroy", "cloud-server-1")

    def again():
        return vms.hypervisors() and said(cloud, "cat /proc/sys/kernel/random/boot_id") != boot
    cloud.wait(again, "it runs again")
    assert said(cloud, "cat /var/lib/cloud/data/instance-id "
                       "/etc/ssh/ssh_host_ed25519_key.pub") == before
    assert said(cloud, "cat /srv/runs") == "once", "user data is run once for a disk"


def test_the_seed_goes_with_the_machine(site, cloud):
    site.agentctl(site.leader(), "stop", "cloud", seconds=300)
    site.agentctl(site.leader(), "delete", "cloud", "--yes", seconds=300)
    cloud.wait(lambda: not seed(site).exists(), "the seed is removed")

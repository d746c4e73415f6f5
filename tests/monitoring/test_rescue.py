"""An operator rescues a guest that does not boot, with nothing but the browser."""

import pytest

from harness import appliances, disks
from harness.cluster import Cluster
from harness.firmware import Vault
from web_page import SUBMIT, page_of

NAME, ADDRESS = "office-vm-1", "10.77.3.1"
SECONDS = 180


@pytest.fixture(name="cluster")
def cluster_with_the_installer():
    with Cluster() as cluster:
        cluster.images = disks.directory_with(disks.DIRECTORY / disks.APPLIANCE)
        cluster.start_agents()
        cluster.wait_until_online()
        cluster.agentctl(cluster.leader(), "image", "import", disks.DIRECTORY / disks.INSTALLER)
        yield cluster


def rescue(page):
    page.begin("rescue_vm")
    page.choose(rescue_cd=disks.INSTALLER)
    page.click("[name=force]")
    page.shows(SUBMIT, "Restart from the CD")
    page.screenshot("rescue")
    page.confirm(NAME)
    page.shows("#facts .state", "in rescue", seconds=SECONDS)


def test_a_guest_without_a_boot_sector_serves_again(cluster):
    vm = Vault(cluster, "office", ADDRESS, firmware="bios", tpm=None).apply()
    with page_of(cluster, cluster.leader(), "operator") as page:
        page.go(f"vm/{NAME}/logs")
        # The CD boots before a disk that is bootable, and leaves that alone.
        rescue(page)
        page.shows("pre", "is missing or not blank", seconds=SECONDS)
        page.screenshot("in-rescue")
        page.begin("end_rescue")
        page.confirm()
        disks.wait_until_up(cluster, ADDRESS, SECONDS)
        page.shows("#facts .state", "running")

        appliances.run(ADDRESS, "dd if=/dev/zero of=/dev/vda bs=512 count=1 conv=fsync")
        page.begin("reset_vm")
        page.confirm(NAME)
        page.shows("#facts .state", "booting", seconds=SECONDS)
        with pytest.raises(OSError):
            disks.read(ADDRESS, disks.FILE)

        # The CD rewrites the disk and reboots, which ends the rescue.
        rescue(page)
        disks.wait_until_up(cluster, ADDRESS, SECONDS)
        page.shows("#facts .state", "running")
        assert disks.INSTALLER not in vm.primary().virsh("dumpxml", NAME)

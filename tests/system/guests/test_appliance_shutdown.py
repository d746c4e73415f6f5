"""A live guest without an agent gets to shut down before it is reset.

The tests share one VM, and run in order.
"""

import pytest

from harness import appliances, samples
from harness.cluster import Cluster
from harness.vms import qemu_pids

ADDRESS = "10.77.1.20"


@pytest.fixture(scope="module", name="cluster")
def one_appliance():
    """The cluster with the resource `fw`."""
    with Cluster(hosts=1, images=appliances.images()) as created:
        created.start_agents()
        created.wait_until_online()
        samples.apply(created, created.leader(), appliances.manifest(
            "fw", channel="none", vm=appliances.role(ADDRESS, appliances.HTTP)))
        yield created


def test_a_guest_whose_disk_is_idle_during_its_own_shutdown_keeps_its_data(cluster):
    boot = appliances.boot_id(ADDRESS)
    # As in a real shutdown, the power button has no further effect, and the last write comes late.
    appliances.run(ADDRESS, """sync; (sleep 0.3; killall -STOP acpid; killall httpd; sleep 42
        echo saved >/data/rules; sync; reboot -f) </dev/null >/dev/null 2>&1 &""")
    cluster.wait_until(lambda: "was asked to reboot" in
                       samples.instances(cluster, "fw")["fw-vm-1"]["reason"], 90, "it is asked")
    samples.wait_for_state(cluster, "fw", "running")
    assert appliances.boot_id(ADDRESS) != boot
    assert appliances.run(ADDRESS, "cat /data/rules") == "saved"


def test_a_guest_that_drops_the_checks_during_its_own_shutdown_keeps_its_data(cluster):
    boot = appliances.boot_id(ADDRESS)
    # Without a route for its replies, the guest answers only ARP, as one with a firewall does.
    # Any use of its disk delays the request by 30 s, so it waits for the button's interrupt.
    appliances.run(ADDRESS, """presses() { grep acpi /proc/interrupts; }; before=$(presses)
        killall -STOP acpid; ip route; sleep 0.1; sync
        (sleep 0.3; ip route flush dev eth0
        while [ "$(presses)" = "$before" ]; do sleep 1; done; sleep 15
        echo late >/data/rules; sync; reboot -f) </dev/null >/dev/null 2>&1 &""")
    cluster.wait_until(lambda: "was asked to reboot" in
                       samples.instances(cluster, "fw")["fw-vm-1"]["reason"], 90, "it is asked")
    samples.wait_for_state(cluster, "fw", "running")
    assert appliances.boot_id(ADDRESS) != boot
    assert appliances.run(ADDRESS, "cat /data/rules") == "late"


def test_a_guest_with_a_failed_service_is_rebooted_by_its_power_button(cluster):
    process, before = qemu_pids(), len(appliances.resets(cluster))
    appliances.run(ADDRESS, """sed -i '1a echo pressed >/data/rules' /etc/acpi/PWRF/00000080; sync
        (sleep 0.3; killall httpd) </dev/null >/dev/null 2>&1 &""")
    cluster.wait_until(lambda: len(appliances.resets(cluster)) > before, 90, "it is repaired")
    samples.wait_for_state(cluster, "fw", "running")
    assert appliances.run(ADDRESS, "cat /data/rules") == "pressed"
    assert qemu_pids() == process

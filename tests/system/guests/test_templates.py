"""Domain templates from other hosts give VMs that start, are reachable and keep their identity."""

import json

import pytest

from harness import samples
from harness.front import FrontCluster, is_reachable

IDENTITY = "cat /sys/class/net/eth*/address /sys/class/dmi/id/product_uuid"
NIC = "<interface type='{0}'><source {0}='{1}'/><model type='virtio'/></interface>"


def template(devices, machine="q35", others=""):
    """Returns a template with these devices beside its boot disk."""
    return (f"<domain type='kvm'><os><type arch='x86_64' machine='{machine}'>hvm</type></os>"
            f"<features><acpi/><apic/></features>{others}<devices><disk type='file' device='disk'>"
            f"<source file='/old.qcow2'/><target dev='vda' bus='virtio'/></disk>{devices}"
            "</devices></domain>")


@pytest.fixture(scope="module", name="cluster")
def three_hosts():
    """Only the last test leaves a resource behind."""
    with FrontCluster(3) as created:
        yield created


def delete(cluster, name):
    """Deletes a resource."""
    cluster.agentctl(cluster.leader(), "delete", name, "--yes", seconds=90)


def test_an_old_template_on_the_default_network_is_reachable(cluster):
    old = template("<emulator>/usr/libexec/qemu-kvm</emulator>" + NIC.format("network", "default"),
                   machine="pc-0.14")
    warnings = cluster.apply("old", {"ip": "10.88.0.10"}, old)["warnings"]
    # libvirt's first probe of QEMU can outlast the request, which then refers the user to `plan`.
    if any("has not yet checked" in warning for warning in warnings):
        warnings = json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "plan",
                                               cluster.directory / "manifest.yaml"))["warnings"]
    assert any("pc-0.14 and uses pc" in warning for warning in warnings), warnings
    assert is_reachable("10.88.0.10")
    delete(cluster, "old")


def test_a_template_with_numa_cells_starts(cluster):
    cells = ("<cpu><numa><cell id='0' cpus='0' memory='2' unit='GiB'/>"
             "<cell id='1' cpus='1' memory='2' unit='GiB'/></numa></cpu>"
             "<memtune><hard_limit unit='MiB'>16</hard_limit></memtune>")
    bus = ("<controller type='pci' index='0' model='pcie-root'/><controller type='pci' index='1' "
           "model='pcie-expander-bus'><target busNr='200'><node>1</node></target></controller>")
    cluster.apply("numa", {"ip": "10.88.0.11"}, template(bus, others=cells))
    delete(cluster, "numa")


@pytest.mark.parametrize("disk", ["replicated", "shared"])
def test_the_identity_survives_a_restart_on_another_host(cluster, disk):
    role = {"ip": "10.88.0.12", "stateful": True}
    if disk == "shared":
        role["image"] = samples.shared_image(cluster)
    cluster.apply("same", role, template(NIC.format("bridge", "br1") + NIC.format("bridge", "br0")),
                  disk_mode=disk)
    before, home = cluster.in_guest("same", IDENTITY), cluster.instance("same")["host"]
    assert len(set(before.split())) == 3
    cluster.agentctl(cluster.leader(), "host", "drain", home, "--yes", seconds=120)
    cluster.agentctl(cluster.leader(), "stop", "same", seconds=90)
    cluster.agentctl(cluster.leader(), "start", "same", seconds=120)
    assert cluster.instance("same")["host"] != home
    assert cluster.in_guest("same", IDENTITY) == before
    cluster.agentctl(cluster.leader(), "host", "undrain", home)
    delete(cluster, "same")


def test_failover_skips_a_host_that_lacks_a_file_of_the_template(cluster):
    for number in (1, 3):
        cluster.host(number).run("truncate", "-s", "2M", "/srv/install.iso")
    cdrom = ("<disk type='file' device='cdrom'><source file='/srv/install.iso'/>"
             "<target dev='sda' bus='sata'/><readonly/></disk>")
    answer = cluster.apply("iso", {"ip": "10.88.0.13"}, template(cdrom),
                           pool=["node1", "node2", "node3"])
    assert any("node2 lacks the file /srv/install.iso" in warning for warning in answer["warnings"])

    def assume_lost(*hosts):
        return json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "plan",
                                           "--assume-lost", *hosts))
    both = assume_lost("node1", "node3")
    assert not both["survives"] and "quorum" in both["warnings"][0]
    assert [row["effect"] for row in both["instances"]] == ["no_host"]
    single_loss = assume_lost("node1")
    assert single_loss["survives"] and [row["to"] for row in single_loss["instances"]] == ["node3"]

    cluster.host(1).power_cut()
    cluster.wait_until(lambda: is_reachable("10.88.0.13"), 120, "the VM is back", poll=0.5)
    assert cluster.instance("iso")["host"] == "node3"
    tried = [row["message"] for row in cluster.events(cluster.leader())
             if "iso-n-1" in row["message"] and "node2" in row["message"]]
    assert not tried

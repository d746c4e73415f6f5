"""A missing image, host or capacity is reported per instance and affects no other instance.

The instance starts as soon as the problem is fixed.
"""

import pathlib
import re
import shutil
import signal

import pytest

from harness import enclosure
from harness.vms import qemu_pids, qemu_pids_on
from harness.cluster import IMAGES, Cluster
from harness.samples import apply, instances, manifest, expect_failure, resource, wait_for_state, write, TYPES

# One apply has four resources that each lack something, and one that lacks nothing.
HOSTS = 3
NOWHERE = "later.qcow2"
ABSOLUTE = "/run/later/disk.qcow2"


@pytest.fixture(scope="module")
def cluster():
    """A cluster whose image directory the tests can add to."""
    images = enclosure.scratch() / "images"
    images.mkdir()
    for entry in IMAGES.iterdir():
        (images / entry.name).symlink_to(entry)
    with Cluster(hosts=HOSTS, images=images) as created:
        yield created


def bare(name, ips, **attributes):
    return manifest("bare", name, {"node": ips}, **attributes)


def reason(cluster, name):
    rows = instances(cluster, name)
    return rows[f"{name}-node-1"]["reason"]


@pytest.fixture(scope="module")
def lacking(cluster):
    cluster.start_agents()
    leader = cluster.leader()
    big = bare("big", "10.77.6.31-10.77.6.32", pool=["node1", "node2"], vm_mem="1400 MiB")
    apply(cluster, leader, big)
    directory = cluster.directory / "lacking"
    directory.mkdir()
    for name, body in {
            "noimage": bare("noimage", "10.77.6.11", image=NOWHERE),
            "nohost": bare("nohost", "10.77.6.12", pool=["node9"]),
            "nomemory": bare("nomemory", "10.77.6.13", pool=["node1", "node2"], vm_mem="1 GiB"),
            "nowhere": bare("nowhere", "10.77.6.14", image=ABSOLUTE),
            "fine": bare("fine", "10.77.6.15-10.77.6.16"),
    }.items():
        (directory / f"{name}.yaml").write_text(body, encoding="utf-8")
    cluster.agentctl(leader, "--types", TYPES, "apply", directory, "--no-wait")
    return cluster


def test_each_missing_prerequisite_is_reported_and_other_resources_converge(lacking):
    wait_for_state(lacking, "fine", "running", 60)
    lacking.wait_until(lambda: "has no image " + ABSOLUTE in reason(lacking, "nowhere"), 10,
                       "every host has reported the missing image")
    assert {f"fine-node-{i}" for i in (1, 2)} <= set(qemu_pids())
    for host in ("node1", "node2", "node3"):
        assert f"{host} has no image {NOWHERE}" in reason(lacking, "noimage")
        assert f"{host} has no image {ABSOLUTE}" in reason(lacking, "nowhere")
    assert "node9 is in its pool but not in the cluster" in reason(lacking, "nohost")
    assert "node1 has" in reason(lacking, "nomemory")
    assert "of free memory but the VM needs 1024 MiB" in reason(lacking, "nomemory")
    for name in ("noimage", "nohost", "nomemory", "nowhere"):
        row = resource(lacking, name)
        assert row["state"] == "failed"
        assert row["instances"][0]["state"] == "pending"
        assert reason(lacking, name).startswith("no eligible host: ")


def test_an_image_that_is_copied_into_place_is_used(lacking):
    for source in (IMAGES / "mini.qcow2", IMAGES / "mini.qcow2.yaml"):
        shutil.copy(source, lacking.images / source.name.replace("mini", "later"))
    wait_for_state(lacking, "noimage", "running", 30)


def test_an_absolute_image_that_appears_on_one_host_is_used_there(lacking):
    host = lacking.host(2)  # Each host has its own /run.
    host.run("mkdir", "-p", pathlib.Path(ABSOLUTE).parent)
    host.run("cp", IMAGES / "mini.qcow2", ABSOLUTE)
    wait_for_state(lacking, "nowhere", "running", 30)
    assert "nowhere-node-1" in qemu_pids_on(host)


def test_memory_that_another_resource_frees_is_used(lacking):
    before = qemu_pids()
    lacking.agentctl(lacking.leader(), "stop", "big", seconds=90)
    wait_for_state(lacking, "nomemory", "running", 30)
    assert {name: pid for name, pid in qemu_pids().items() if name != "nomemory-node-1"} == {
        name: pid for name, pid in before.items() if not name.startswith("big")}


def test_a_corrected_pool_is_used(lacking):
    apply(lacking, lacking.host(2), bare("nohost", "10.77.6.12", pool=["node9", "node3"]))
    assert "nohost-node-1" in qemu_pids_on(lacking.host(3))


def test_a_host_without_libvirtd_is_reported_and_used_when_it_returns(lacking):
    before = qemu_pids()
    host = lacking.host(3)
    host.stop("libvirtd", signal.SIGKILL)
    leader = lacking.leader()
    lacking.wait_until(lambda: "hypervisor is not responding" in lacking.agentctl(leader, "host", "list"),
                       30, "status reports the libvirtd failure")
    apply(lacking, leader, bare("late", "10.77.6.41", pool=["node3"]), "--no-wait")
    lacking.wait_until(lambda: "node3 has an unresponsive hypervisor"
                       in reason(lacking, "late"), 10, "status explains why the VM is not placed")
    apply(lacking, leader, bare("elsewhere", "10.77.6.42", pool=["node1"]))
    assert {name: qemu_pids()[name] for name in before} == before
    host.start_libvirtd()
    wait_for_state(lacking, "late", "running", 60)
    assert {name: qemu_pids()[name] for name in before} == before


def test_all_manifest_errors_are_reported_with_their_positions(lacking):
    before = qemu_pids()
    directory = lacking.directory / "invalid"
    directory.mkdir()
    wrong_template = directory / "wrong.xml"
    wrong_template.write_text("<domain><name>no end", encoding="utf-8")
    path = write(lacking, "invalid/one.yaml", f"""\
bare:
  twice:
    ensure: running
    node: {{ips: [10.77.6.50, 10.77.6.50], image: mini.qcow2}}
  missing:
    ensure: running
    node: {{ips: /nowhere/ips.txt, image: mini.qcow2}}
  template:
    ensure: running
    node: {{ip: 10.77.6.52, image: mini.qcow2}}
    vm_domain: {wrong_template}
""")
    failed = expect_failure(lacking, lacking.host(1), "--types", TYPES, "apply", path)
    assert failed.status == 1
    assert f"{path}:4:30: bare.twice.node: duplicate address 10.77.6.50," in failed.errors
    assert f"{path}:7:17: bare.missing.node: /nowhere/ips.txt: No such file" in failed.errors
    assert f"{wrong_template}:1:20: bare.template.vm_domain: is not valid XML" in failed.errors
    assert "3 errors" in failed.errors and "nothing was changed" in failed.errors
    assert resource(lacking, "twice") is None and qemu_pids() == before


def test_a_duplicate_address_is_refused_with_its_position(lacking):
    before = qemu_pids()
    (lacking.directory / "clash").mkdir()
    two = write(lacking, "clash/two.yaml", """\
bare:
  left:
    ensure: running
    node: {ips: [10.77.6.60, 10.77.6.61], image: mini.qcow2}
  right:
    ensure: running
    node:
      ips:
        - 10.77.6.62
        - 10.77.6.61
      image: mini.qcow2
""")
    failed = expect_failure(lacking, lacking.host(1), "--types", TYPES, "apply", two)
    assert failed.status == 1
    assert re.search(rf"{two}:10:\d+: 10.77.6.61: used by left-node-2 \({two}:4:\d+\)"
                     " and by right-node-2", failed.errors), failed.errors
    # If the other resource is already in the catalog, only the new one has a position.
    three = write(lacking, "clash/three.yaml", """\
bare:
  thief:
    ensure: running
    node: {ips: [10.77.6.70, 10.77.6.15], image: mini.qcow2}
  other:
    ensure: running
    node: {ip: 10.77.6.16, image: mini.qcow2}
""")
    failed = expect_failure(lacking, lacking.host(3), "--types", TYPES, "apply", three)
    assert failed.status == 2
    for place, address, existing, added in ((4, "10.77.6.15", "fine-node-1", "thief-node-2"),
                                            (7, "10.77.6.16", "fine-node-2", "other-node-1")):
        assert re.search(rf"{three}:{place}:\d+: {address}: used by {existing}.* and by {added}",
                         failed.errors), failed.errors
    assert "nothing was changed" in failed.errors
    assert resource(lacking, "thief") is None and qemu_pids() == before

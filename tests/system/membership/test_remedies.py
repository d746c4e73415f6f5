"""Runs the commands of the manual's recovery procedures, and those that messages advise.

The cluster comes from `cluster init` and `host join`. The tests run in order, once for the first host and once for a
later one. That host is the `patient`, and has the only disk of a VM for most of them.
"""

import contextlib
import re
import time
import types

import pytest

from harness import samples
from harness.cluster import CommandFailed
from harness.copies import copy_images
from harness.guides import read_commands
from harness.joined import JoinedCluster
from harness.replication import Instance
from harness.root_shell import run_as_root
from harness.waiting import SLOWDOWN
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS = "10.77.9.1"


@pytest.fixture(scope="module", name="shared", params=[1, 3], ids=["first", "later"])
def shared_fixture(request):
    """The number of the patient, and the cluster that the tests share."""
    with contextlib.ExitStack() as stack:
        yield types.SimpleNamespace(patient=request.param, stack=stack, cluster=None, failures=None)


@pytest.fixture(name="cluster")
def cluster_fixture(request, shared):
    """The cluster with its `patient`, and the other hosts `peer` and `third`. A failed test leaves it beyond repair."""
    if shared.failures != request.session.testsfailed:
        shared.stack.close()
        cluster = shared.cluster = shared.stack.enter_context(JoinedCluster())
        images = recorder_images()
        for host in cluster.hosts:
            copy_images(images, host.directory / "cierzo/state/images")
        cluster.patient = cluster.host(shared.patient)
        cluster.peer, cluster.third = (host for host in cluster.hosts if host is not cluster.patient)
        cluster.form()
        shared.failures = request.session.testsfailed
    return shared.cluster


def follow(cluster, host, page, heading, replacements=None):
    """Runs the first shell block of a guide's section. Its node2 is the patient, and its node1 another host."""
    names = {"node1": cluster.peer.name, "node2": cluster.patient.name, **(replacements or {})}
    return run_as_root(cluster, host, read_commands(page, heading, names)[0])


def rows(cluster):
    """Maps each host's name to its row in the peer's status."""
    return {row["name"]: row for row in cluster.status(cluster.peer)["hosts"]}


def wait_until_lost(cluster, host):
    cluster.wait_until(lambda: rows(cluster)[host.name]["state"] == "lost", 30, f"{host.name} is lost")


def wait_until_whole(cluster):
    """Waits until all hosts name the same leader, and are online voters."""
    def is_whole():
        views = [cluster.status(host) for host in cluster.hosts]
        return len({view["leader"]["name"] for view in views if view.get("leader")}) == 1 and all(
            not view["local_view"] and [(row["state"], row["voter"]) for row in view["hosts"]] == [("online", True)] * 3
            for view in views)
    cluster.wait_until(is_whole, 45, "the three hosts are online and vote")


def power_on(cluster, host):
    """Boots a host, but does not start its agent."""
    host.power_on()
    cluster.install(host)
    host.start_libvirtd()
    cluster.start_guard(host)


def reinstall(cluster, host):
    """Boots a host that is off with an empty installation."""
    power_on(cluster, host)
    host.run("sh", "-c", "rm -r /etc/cierzo/*.* /etc/cierzo/membership; "
             "find /var/lib/cierzo -mindepth 1 -maxdepth 1 ! -name images -exec rm -r {} +")


def last_words(cluster, host, name="agentd"):
    """Waits until a daemon has ended by itself, and returns the end of its log."""
    daemon = host.daemons.pop(name)
    cluster.wait_until(daemon.ended, 20, f"{name} ends")
    return "\n".join(daemon.log.read_text(encoding="utf-8").splitlines()[-2:])


@contextlib.contextmanager
def keeping_data(cluster):
    """Checks that the patient's VM serves afterward, with the records that it has acknowledged before."""
    if samples.resource(cluster, "db", cluster.peer) is None:
        samples.apply(cluster, cluster.peer, recorder_manifest(
            "db", ADDRESS, stateful=True, disk_mode="local", pool=[cluster.patient.name]))
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes(60)
        yield
        wait_until_whole(cluster)
        samples.wait_for_state(cluster, "db", "running", 60)
        assert writer.missing() == []


def test_a_new_address_stalls_no_write(cluster):
    patient, disk = cluster.patient, Instance(cluster, "rep-vm-1")
    samples.apply(cluster, patient, recorder_manifest(
        "rep", "10.77.9.2", disk_mode="replicated", pool=[patient.name, cluster.peer.name]))
    disk.wait_until_in_sync()
    old, new = patient.address, f"10.77.0.{20 + patient.number}"
    patient.run("ip", "address", "add", "10.77.0.99/16", "dev", "br0")
    refusal = samples.expect_failure(cluster, patient, "host", "set", patient.name, "--address", "10.77.0.99").errors
    patient.run("ip", "address", "del", "10.77.0.99/16", "dev", "br0")
    script, = read_commands("hosts", "Change a host's address",
                            {"node2": patient.name, "10.77.0.12": old, "10.77.0.22": new})
    drain, undrain = re.findall("`(.*?)`", refusal)
    assert drain in script and undrain in script, refusal
    with RecordWriter(cluster, "10.77.9.2") as writer:
        writer.wait_for_writes()
        began = time.monotonic()
        run_as_root(cluster, patient, script)
        patient.address = new
        assert writer.missing() == []
        disk.wait_until_in_sync()
        assert f"{new}:77" in cluster.peer.run("ss", "-Htn", "state", "established")
        assert writer.missing() == [] and writer.longest_stall(began) < 5  # A dead link takes 10 s to time out.
    cluster.agentctl(patient, "delete", "--yes", "--purge", "rep")


def test_a_corrupt_state_is_replaced(cluster):
    patient = cluster.patient
    with keeping_data(cluster):
        pid = Instance(cluster, "db-vm-1").pid()
        patient.stop("agentd")
        patient.run("sh", "-c", "rm -f /var/lib/cierzo/state.db-*; yes | head -c 9999 >/var/lib/cierzo/state.db")
        cluster.start_agent(patient)
        run_as_root(cluster, patient, re.search("run: (.*)", last_words(cluster, patient))[1])
    assert Instance(cluster, "db-vm-1").pid() == pid


def test_a_host_without_state_joins_again(cluster):
    patient = cluster.patient
    with keeping_data(cluster):
        patient.stop("agentd")
        patient.run("sh", "-c", "rm /var/lib/cierzo/state.db*")
        follow(cluster, patient, "hosts", "Rejoin with an outdated list of hosts")
        cluster.start_new_agent(patient)


def test_a_lost_key_is_replaced(cluster):
    patient = cluster.patient
    with keeping_data(cluster):
        patient.stop("agentd")
        patient.run("rm", "/etc/cierzo/secret.key")
        cluster.start_agent(patient)
        assert "docs/guides/hosts.md#replace-a-lost-key" in last_words(cluster, patient)
        patient.power_cut()
        time.sleep(3 * SLOWDOWN)  # A real reboot outlasts the host lease.
        power_on(cluster, patient)
        follow(cluster, patient, "hosts", "Replace a lost key")
        cluster.start_new_agent(patient)


def recover(cluster, command):
    """Runs a recovery on the patient, and returns its output. It is refused until a host lease has passed."""
    return cluster.wait_until(lambda: run_as_root(cluster, cluster.patient, command), 20, "the recovery is accepted")


def bring_back(cluster, lost):
    """Clears the state of the lost hosts, and gives all hosts their votes back."""
    for host in lost:
        power_on(cluster, host)
        follow(cluster, host, "hosts", "Clear a host's state")
    cluster.wait_until_online()
    for host in cluster.peer, cluster.third:
        run_as_root(cluster, cluster.patient, read_commands(
            "disaster-recovery", "Recover from a permanent loss of quorum", {"node4": host.name})[2])


def test_the_cluster_is_recovered_from_one_voter(cluster):
    lost = cluster.peer, cluster.third
    dry_run, real, _ = read_commands("disaster-recovery", "Recover from a permanent loss of quorum",
                                     {"node2": lost[0].name, "node3": lost[1].name})
    with keeping_data(cluster):
        for host in lost:
            host.power_cut()
        recover(cluster, dry_run)
        run_as_root(cluster, cluster.patient, real)
        bring_back(cluster, lost)


def test_a_replicated_vm_of_a_lost_host_returns_with_its_latest_writes(cluster):
    """The survivor's catalog says that its replica is in sync, but the VM has gone on without it."""
    patient, lost = cluster.patient, (cluster.peer, cluster.third)
    disk, address = Instance(cluster, "late-vm-1"), "10.77.9.3"
    samples.apply(cluster, patient, recorder_manifest(
        "late", address, disk_mode="replicated", pool=[patient.name, cluster.peer.name]))
    disk.wait_until_in_sync()
    if disk.primary() is patient:
        cluster.agentctl(patient, "migrate", "late-vm-1", "--to", cluster.peer.name)
    assert disk.wait_until_in_sync().host is patient
    with RecordWriter(cluster, address) as writer:
        writer.wait_for_writes()
        patient.power_cut()
        wait_until_lost(cluster, patient)
        writer.wait_for_writes()
        for host in lost:
            host.power_cut()
        power_on(cluster, patient)
        cluster.start_agent(patient)
        advice = recover(cluster, f"agentctl cluster recover --lost {lost[0].name} --lost {lost[1].name}")
        assert "no write is lost" in advice
        cluster.wait_until(lambda: "disk promote late-vm-1 --force" in disk.row()["reason"], 30, "the VM waits")
        bring_back(cluster, lost)
        assert writer.missing() == []
    wait_until_whole(cluster)
    cluster.agentctl(patient, "delete", "--yes", "--purge", "late")


def test_a_wrong_address_is_corrected_without_quorum(cluster):
    patient, third = cluster.patient, cluster.third
    with keeping_data(cluster):
        third.power_cut()
        wait_until_lost(cluster, third)
        with contextlib.suppress(CommandFailed):  # The change can cut off its own acknowledgment.
            cluster.agentctl(patient, "host", "set", patient.name, "--address", "10.77.0.99", "--force")
        recover(cluster, *read_commands("disaster-recovery", "Quorum was lost through a wrong address",
                                        {"node2": patient.name, "10.77.0.12": patient.address, "node3": third.name}))
        bring_back(cluster, [third])


def test_a_split_cluster_is_repaired(cluster):
    patient = cluster.patient
    with keeping_data(cluster):
        cluster.switch.link(patient.number, up=False)
        recover(cluster, f"agentctl cluster recover --lost {cluster.peer.name} --lost {cluster.third.name}")
        cluster.switch.link(patient.number, up=True)
        cluster.wait_until(lambda: "Repair a split cluster" in rows(cluster)[patient.name]["reason"], 30,
                           "the status names the procedure")
        follow(cluster, patient, "disaster-recovery", "Repair a split cluster", {"myweb-database-1": "db-vm-1"})
        cluster.start_agent(patient)


def test_a_failed_host_is_replaced_without_its_disk(cluster):
    patient, peer = cluster.patient, cluster.peer
    with keeping_data(cluster):
        # `disk abandon` waits until the VM runs, which needs another host.
        samples.apply(cluster, peer, recorder_manifest(
            "db", ADDRESS, stateful=True, disk_mode="local", pool=[patient.name, peer.name]))
    patient.power_cut()
    wait_until_lost(cluster, patient)
    with pytest.raises(RuntimeError) as refusal:
        follow(cluster, peer, "hosts", "Replace a failed host")
    run_as_root(cluster, peer, re.search("agentctl disk abandon .*", str(refusal.value))[0])
    follow(cluster, peer, "hosts", "Replace a failed host")
    reinstall(cluster, patient)
    run_as_root(cluster, patient, read_commands("hosts", "Add a host", {"node1": peer.name})[1])
    cluster.start_new_agent(patient)
    wait_until_whole(cluster)
    with RecordWriter(cluster, ADDRESS) as writer:
        writer.wait_for_writes(60)
    cluster.agentctl(peer, "delete", "--yes", "--purge", "db")


def test_a_removed_host_is_added_again(cluster):
    patient = cluster.patient
    follow(cluster, cluster.peer, "hosts", "Remove a host", {"node4": patient.name})
    cluster.wait_until(lambda: "docs/guides/hosts.md#add-a-removed-host-again" in str(cluster.status(patient)), 30,
                       "its status names the procedure")
    follow(cluster, patient, "hosts", "Add a removed host again")
    cluster.start_new_agent(patient)
    wait_until_whole(cluster)


def test_a_witness_takes_the_vote_of_a_removed_host(cluster):
    patient, peer, third = cluster.patient, cluster.peer, cluster.third
    patient.power_cut()
    wait_until_lost(cluster, patient)
    run_as_root(cluster, peer, f"agentctl host confirm-lost {patient.name}; agentctl host remove {patient.name} --yes")
    reinstall(cluster, patient)
    run_as_root(cluster, patient, read_commands("hosts", "Add a host", {"node1": peer.name})[1])
    cluster.start_new_agent(patient)
    cluster.wait_until_online()
    follow(cluster, peer, "hosts", "Two hosts: avoid split brain", {"node3": patient.name})
    wait_until_whole(cluster)
    third.power_cut()
    wait_until_lost(cluster, third)  # Only a leader with quorum declares that.
    power_on(cluster, third)
    cluster.start_agent(third)
    wait_until_whole(cluster)
    for words in ("set", patient.name, "--voter", "no"), ("set", patient.name, "--voter", "yes"), ("undrain", patient.name):
        cluster.agentctl(peer, "host", *words)
    wait_until_whole(cluster)


def test_a_new_host_follows_the_refusals_of_host_join(cluster):
    """It has created a cluster of its own, has the name of a lost host, and has another address."""
    patient, peer = cluster.patient, cluster.peer
    patient.power_cut()
    patient.address = f"10.77.0.{30 + patient.number}"
    reinstall(cluster, patient)
    cluster.agentctl(patient, "cluster", "init", "--no-start")
    cluster.start_new_agent(patient)
    cluster.wait_until(lambda: cluster.status(patient).get("leader"), 30, "it leads its own cluster")
    wait_until_lost(cluster, patient)
    join = "host", "join", "--no-start", cluster.agentctl(peer, "host", "invite").strip()
    refusal = samples.expect_failure(cluster, patient, *join).errors
    run_as_root(cluster, patient, re.search("run: (.*); then join again", refusal)[1])
    refusal = samples.expect_failure(cluster, patient, *join).errors
    run_as_root(cluster, peer, re.search("join again: (.*)", refusal)[1])
    cluster.agentctl(patient, *join)
    cluster.start_new_agent(patient)
    wait_until_whole(cluster)


def test_a_former_mount_point_is_used_again(cluster):
    patient = cluster.patient
    patient.run("sh", "-c", "mkdir -p /var/lib/cierzo/disks && touch /var/lib/cierzo/disks.mounted")
    advice = cluster.wait_until(lambda: re.search("run: (rm [^ ;]+)", rows(cluster)[patient.name]["reason"]), 30,
                                "the directory is reported")
    run_as_root(cluster, patient, advice[1])
    cluster.wait_until(lambda: rows(cluster)[patient.name]["healthy"], 30, "the host works")


def test_a_corrupt_file_of_the_guard_is_removed(cluster):
    patient = cluster.patient
    patient.stop("guard")
    patient.run("sh", "-c", "echo corrupt >/run/cierzo/new && mv /run/cierzo/new /run/cierzo/guard.shm")
    cluster.start_guard(patient)
    advice = re.search(r"memory (\S+) .* remove the file and restart the guard", last_words(cluster, patient, "guard"))
    patient.run("rm", advice[1])
    cluster.start_guard(patient)
    with keeping_data(cluster):  # A host without a guard starts no VM.
        pass

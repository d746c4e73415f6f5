"""Guests, readers and tokens attack what all resources share, on a cluster from `cluster init`.

During each attack, a client writes to the VM of `bystander`, which then crashes and must return with its data.
"""

import contextlib
import json
import os
import signal
import threading
import time

import pytest

from harness import backups, samples
from harness.cluster import CommandFailed
from harness.copies import copy_images
from harness.joined import JoinedCluster
from harness.security import ask, fencings, in_guest
from harness.vms import qemu_pids
from harness.writers import RecordWriter, recorder_images, recorder_manifest

ADDRESS, BYSTANDER, EVIL = "10.77.9.1", "bystander-vm-1", "evil-vm-1"
# A VM that ends sooner than this several times in a row is restarted with a growing delay.
EARLY_END_SECONDS = 20


def manifest(name, address, role=None, **attributes):
    vm = {"ip": address, "image": "mini.qcow2", "stateful": False, **(role or {})}
    return json.dumps({"generic": {name: {"ensure": "stopped", "vm_mem": "128 MiB", "vm": vm, **attributes}}})


def with_template(machine="q35", devices="", comment=""):
    """Returns the body of a request that declares `mine` with a domain template."""
    template = (f"<domain type='qemu'><!--{comment}--><os><type machine='{machine}'>hvm</type></os>"
                f"<devices>{devices}</devices></domain>")
    return {"manifest": manifest("mine", "10.77.9.3", vm_domain="/domain.xml"), "files": {"/domain.xml": template}}


@pytest.fixture(scope="module", name="cluster")
def cluster_fixture():
    with JoinedCluster(images=recorder_images()) as cluster:
        copy_images(cluster.images, cluster.hosts[0].directory / "cierzo/state/images")
        cluster.form()
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        samples.apply(cluster, cluster.leader(), manifest("mine", "10.77.9.3"))
        yield cluster


@pytest.fixture(scope="module", name="client")
def client_fixture(cluster):
    # The reports of the leader's own host do not cross the network.
    followers = [host.name for host in cluster.hosts if host is not cluster.leader()]
    samples.apply(cluster, cluster.leader(), recorder_manifest("bystander", ADDRESS, disk_mode="replicated", pool=followers))
    cluster.agentctl(cluster.leader(), "set", "bystander", "priority=1")  # It gets a history.
    with RecordWriter(cluster, ADDRESS) as client:
        client.wait_for_writes()
        yield client


def make_token(cluster, role, *options):
    name = f"t{os.urandom(4).hex()}"
    return cluster.agentctl(cluster.leader(), "token", "create", name, "--role", role, *options).strip()


@contextlib.contextmanager
def repeating(attack, attackers=1):
    """Calls attack(NUMBER) until the block ends. Yields the list of its results."""
    def repeat():
        while not done.wait(0.2):
            try:
                results.append(attack(len(results)))
            except Exception as error:  # pylint: disable=broad-except
                results.append(error)

    done, results = threading.Event(), []
    threads = [threading.Thread(target=repeat) for _ in range(attackers)]
    for thread in threads:
        thread.start()
    try:
        yield results
    finally:
        done.set()
        for thread in threads:
            thread.join()


def survive(cluster, client, attack, rounds=10, attackers=1):
    """Checks the bystander and an admin's work during an attack, and returns the attack's results."""
    leader, since = cluster.leader(), time.monotonic()
    before = cluster.status(leader)["leader"]["term"], fencings(cluster)
    with repeating(attack, attackers) as results:
        cluster.wait_until(lambda: len(results) >= rounds and time.monotonic() - since > EARLY_END_SECONDS, 180,
                           "the attack is in progress")
        client.wait_for_writes()
        assert client.longest_stall(since) < 3
        old = qemu_pids()[BYSTANDER]
        os.kill(old, signal.SIGKILL)
        cluster.wait_until(lambda: qemu_pids().get(BYSTANDER, old) != old, 30, "the bystander is restarted")
        assert client.missing() == []
        token = cluster.agentctl(leader, "token", "create", "leaked", "--role", "admin").strip()
        assert "not confirmed" not in cluster.agentctl(leader, "token", "revoke", "leaked")
        assert [ask(host, token)[0] for host in cluster.hosts] == [401] * 3
        samples.apply(cluster, leader, manifest("admins", "10.77.9.4", {"start": f"echo {since}"}))
    cluster.wait_until(lambda: samples.is_protected(samples.instances(cluster, "bystander")[BYSTANDER]), 120,
                       "the bystander is protected")
    assert (cluster.status(leader)["leader"]["term"], fencings(cluster)) == before
    assert [result for result in results if isinstance(result, Exception)] == []
    return results


def test_a_guest_invents_roles(cluster, client):
    host = samples.instances(cluster, "bystander")[BYSTANDER]["host"]
    samples.apply(cluster, cluster.leader(),
                  manifest("evil", "10.77.9.2", {"start": "true", "health_check": {"run": "true"}},
                           ensure="running", pool=[host]))

    def invent(number):
        in_guest(cluster, EVIL, f"""
            cd /run/cierzo/roles; read -r boot </proc/sys/kernel/random/boot_id; rm -f z*
            for i in $(seq 1500); do echo "start $boot d" >z{number}-$i; done; sleep 5""")
    survive(cluster, client, invent, rounds=6)
    cluster.agentctl(cluster.leader(), "stop", "evil")


@pytest.mark.parametrize("size, status", [(900_000, 409), (5000, 200)])
def test_a_reader_plans_long_machine_types(cluster, client, size, status):
    token, leader = make_token(cluster, "reader"), cluster.leader()
    answers = survive(cluster, client, lambda number: ask(
        leader, token, "/v1/plan/manifest", with_template(f"{number}{'x' * size}")))
    assert answers[0][0] == status, answers[0]


def test_an_operator_stores_large_jobs(cluster, client):
    token, leader = make_token(cluster, "operator"), cluster.leader()
    answers = survive(cluster, client, lambda _: ask(
        leader, token, "/v1/backups/verify", {"resource": "bystander", "repository": "nas", "id": "x" * 1_000_000}))
    assert "too long" in str(answers[0]) and backups.jobs(cluster) == [], answers[0]


def test_a_limited_token_oversteps(cluster, client):
    token, leader = make_token(cluster, "operator", "--resource", "mine"), cluster.leader()
    attempts = [
        ("at most 255 bytes", {"manifest": manifest("mine", "10.77.9.3", {"image": "/" + "x" * 300})}),
        ("backup", {"manifest": manifest("mine", "10.77.9.3", {"stateful": True},
                                         backup={"repo": "nas", "every": "30s", "keep": {"last": 1}})}),
        ("starting_mac_address", {"manifest": manifest("mine", "10.77.9.3", starting_mac_address="02:00:00:00:00:01")}),
        ("only an admin", with_template(devices="<video><model type='qxl' vram='2097152'/></video>"))]
    answers = survive(cluster, client, lambda number: ask(
        leader, token, "/v1/manifests/mine", attempts[number % len(attempts)][1], "PUT"))
    assert [status for status, _ in answers[:4]] == [400, 403, 403, 403], answers[:4]
    for (reason, _), answer in zip(attempts, answers):
        assert reason in str(answer)


def test_a_limited_token_floods_the_history_and_the_queue(cluster, client):
    token, leader = make_token(cluster, "operator", "--resource", "mine"), cluster.leader()
    history = cluster.agentctl(leader, "--output", "json", "describe", "--history", "bystander")
    answers = survive(cluster, client, lambda _: ask(
        leader, token, "/v1/manifests/mine", with_template(comment=os.urandom(300_000).hex()), "PUT"), attackers=8)
    assert [status for status, _ in answers].count(200) >= 2, answers[:3]
    assert cluster.agentctl(leader, "--output", "json", "describe", "--history", "bystander") == history


def test_a_bug_report_lacks_the_long_secret_of_a_deleted_resource(cluster):
    secret, leader = os.urandom(200).hex(), cluster.leader()
    directory = cluster.directory / "types" / "talkative"
    directory.mkdir(parents=True)
    (directory / "type.yaml").write_text(
        "type: talkative\nattributes: {word: {secret: true}}\nroles: {node: {count: 1, start: start}}\n")
    (directory / "start").write_text('#!/bin/sh\necho "wrong word $CIERZO_ATTRIBUTE_WORD"; exit 1\n')
    path = samples.write(cluster, "leak.yaml", samples.manifest("talkative", "leak", {"node": "10.77.9.5"}, word=secret))
    cluster.agentctl(leader, "--types", directory.parent, "apply", "--no-wait", path)
    cluster.wait_until(lambda: "wrong word" in cluster.agentctl(leader, "events"), 120, "the script fails")
    cluster.agentctl(leader, "delete", "--yes", "--purge", "leak", seconds=120)
    with contextlib.suppress(CommandFailed):  # The test hosts have findings.
        cluster.agentctl(leader, "doctor", "--report", cluster.directory / "report")
    report = (cluster.directory / "report").read_text()
    assert "wrong word ***" in report and secret[:16] not in report

"""`agentctl host rotate-key` replaces a host's key while its VMs run. The tests run in order."""

import contextlib
import signal
import subprocess

import pytest

from harness import samples
from harness.attackers import attack
from harness.host import children_of
from harness.security import fencings
from harness.vms import arguments, domain_of, processes, qemu_pids
from harness.waiting import Timeout

HOSTS = 3


@pytest.fixture(scope="module", name="vms", autouse=True)
def running_vms(cluster):
    """One VM on each host. Returns their processes."""
    cluster.start_agents()
    cluster.wait_until_online()
    samples.apply(cluster, cluster.leader(),
                  samples.manifest("bare", "calm", {"node": "10.77.9.1-10.77.9.3"}))
    return qemu_pids()


def key_file(host):
    return host.directory / "cierzo" / "secret.key"


def keys_in(file):
    """Returns the public and the secret key of a key file."""
    comment, secret = file.read_text(encoding="utf-8").splitlines()
    return comment.rpartition(": ")[2], secret


def test_every_host_gets_a_new_key_and_no_vm_is_paused(cluster, vms):
    for host in cluster.hosts * 4:
        cluster.make_leader(cluster.host(1))
        (host.directory / "old.key").write_bytes(key_file(host).read_bytes())
        assert cluster.agentctl(host, "host", "rotate-key").strip() != cluster.key(host)
        cluster.wait_until_online()
    assert (qemu_pids(), fencings(cluster)) == (vms, 0)


def test_a_rotation_during_a_live_migration_loses_no_vm(cluster, vms):
    source = cluster.host(1)
    with subprocess.Popen(cluster.agentctl_command(source, "host", "drain", source.name, "--yes")) as drain:
        cluster.wait_until(lambda: any("-incoming" in arguments(pid) for pid in processes()
                                       if domain_of(pid)), 60, "the migration has begun", poll=0.01)
        cluster.agentctl(source, "host", "rotate-key")
    assert drain.returncode == 0 and fencings(cluster) == 0
    assert all("-incoming" in arguments(pid) or vms[name] == pid for name, pid in qemu_pids().items())
    vms.update(qemu_pids())


def test_an_agent_starts_with_the_old_keys_in_its_configuration(cluster, vms):
    for host in cluster.hosts:
        cluster.restart_agent(host)
        cluster.wait_until(lambda host=host: "leader" in cluster.status(host), 30, "it is back")
        cluster.wait_until_online()
    assert qemu_pids() == vms


def test_an_interrupted_rotation_is_continued(cluster, vms):
    host, before = cluster.host(2), key_file(cluster.host(2)).read_bytes()
    with subprocess.Popen(cluster.agentctl_command(host, "host", "rotate-key")) as rotation:
        cluster.wait_until(lambda: key_file(host).read_bytes() != before, 30, "the key is replaced",
                           poll=0.001)
        host.stop("agentd", signal.SIGKILL)
        for pid in children_of(rotation.pid):
            subprocess.run(["kill", "-KILL", str(pid)], check=False)
    cluster.start_agent(host)
    cluster.wait_until(lambda: "leader" in cluster.status(host), 30, "it is back")
    cluster.wait_until_online()
    cluster.agentctl(host, "host", "rotate-key")
    cluster.wait_until_online()
    assert qemu_pids() == vms


def test_the_old_key_is_worthless(cluster):
    """Only an authenticated host can make the leader log a malformed message."""
    leader = cluster.leader()
    victim = next(host for host in cluster.hosts if host is not leader)

    def is_heard(file, seconds):
        with attack("rubbish", leader, key=keys_in(file), server_key=keys_in(key_file(leader))[0]):
            with contextlib.suppress(Timeout):
                return cluster.wait_until(
                    lambda: "dropped a malformed message" in
                    leader.daemons["agentd"].log.read_text(encoding="utf-8"), seconds, "it is heard")
        return False
    assert not is_heard(victim.directory / "old.key", 3)
    assert is_heard(key_file(victim), 60)

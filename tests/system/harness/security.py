"""The users and the observations that the security tests share."""

import contextlib
import http.client
import json
import ssl
import subprocess

from .cluster import CommandFailed
from .vms import qemu_pids

STRANGER = 64900  # A user ID without an entry in /etc/passwd.
GROUPS = {"operator": "staff", "reader": "users"}  # Every Debian system has them.
ROLES = f"control: {{operators: {GROUPS['operator']}, readers: {GROUPS['reader']}}}"


def agentctl_as(cluster, role, *arguments, host=None):
    """Runs agentctl as a local user with a role of ROLES. Raises CommandFailed on failure.

    The user may read every file, because the checkout can lie in a private directory.
    """
    host = host or cluster.leader()
    command = cluster.agentctl_command(host, *arguments)
    become = ["setpriv", f"--reuid={STRANGER}", f"--regid={GROUPS[role]}", "--clear-groups",
              "--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search"]
    done = subprocess.run([*host.enter, *become, *command[len(host.enter):]], capture_output=True,
                          text=True, timeout=180, check=False)
    if done.returncode != 0:
        raise CommandFailed(arguments, done)
    return done.stdout


def ask(host, token, target="/v1/version", body=None, method="POST"):
    """Returns the status and the body of one HTTPS request."""
    connection = http.client.HTTPSConnection(host.address, 7480, timeout=60, context=ssl._create_unverified_context())
    connection.request("GET" if body is None else method, target, None if body is None else json.dumps(body),
                       {"Authorization": f"Bearer {token}"} if token else {})
    response = connection.getresponse()
    return response.status, json.loads(response.read())


def in_guest(cluster, instance, script, seconds=60):
    """Runs a shell script as root in a guest, and returns its output."""
    return cluster.agentctl(cluster.leader(), "exec", "--timeout", f"{seconds}s", instance, "--",
                            "sh", "-c", script, seconds=seconds + 60)


def audit(cluster):
    """The entries of `agentctl audit`, oldest first."""
    text = cluster.agentctl(cluster.leader(), "--output", "json", "audit")
    return [json.loads(line) for line in text.splitlines()]


def fencings(cluster):
    """How often the guards have paused the VMs of their hosts."""
    return sum(log.read_text(encoding="utf-8").count("self-fencing")
               for log in cluster.directory.glob("*/log/guard.log"))


@contextlib.contextmanager
def undisturbed(cluster):
    """Fails if the block causes an election, or pauses or ends a VM, or ends an agent."""
    def observe():
        return {"term": cluster.status(cluster.leader())["leader"]["term"],
                "fencings": fencings(cluster),
                "ended agents": [host.name for host in cluster.hosts
                                 if "agentd" in host.daemons and host.daemons["agentd"].ended()]}
    before, vms = observe(), qemu_pids()
    yield
    assert observe() == before
    assert vms.items() <= qemu_pids().items()

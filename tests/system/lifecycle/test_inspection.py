"""exec, logs, console and describe work from any host, and events survive a restart of all agents.

The tests share two VMs with real guest agents, and run in order.
"""

import json
import os
import pty
import select
import subprocess
import time

import pytest

from harness.samples import apply, instances, manifest, wait_for_state

HOSTS = 2
NAME = "look-first-1"


@pytest.fixture(scope="module")
def elsewhere(cluster):
    """A host that does not run the inspected VM."""
    cluster.start_agents()
    cluster.leader()
    apply(cluster, cluster.host(1),
          manifest("chain", "look", {"first": "10.77.3.1", "second": "10.77.3.2"}), "--no-wait")
    wait_for_state(cluster, "look", "running")
    runs = instances(cluster, "look")[NAME]["host"]
    return next(host for host in cluster.hosts if host.name != runs)


def ran(cluster, host, *command, given=None):
    """Runs `agentctl exec`, and returns its (exit status, stdout, stderr)."""
    done = subprocess.run(cluster.agentctl_command(host, "exec", *command), capture_output=True,
                          text=True,
                          input=given, timeout=60, check=False)
    return done.returncode, done.stdout, done.stderr


def test_exec_passes_arguments_streams_and_exit_code(cluster, elsewhere):
    assert ran(cluster, elsewhere, NAME, "--", "sh", "-c", 'echo "$1"; echo oops >&2; exit 7',
               "sh", "it's  one") == \
        (7, "it's  one\n", "oops\n")
    assert ran(cluster, elsewhere, "--stdin", NAME, "--", "cat", given="typed\n") == \
        (0, "typed\n", "")
    code, output, errors = ran(cluster, elsewhere, "--timeout", "2s", NAME, "--", "sh", "-c",
                               "echo begun; sleep 60")
    assert (code, output) == (124, "begun\n"), errors
    assert "--timeout to allow more time" in errors


def test_logs_shows_the_console_and_the_script_output(cluster, elsewhere):
    logs = cluster.agentctl(elsewhere, "logs", NAME, "--tail", "1000")
    assert "==> console <==" in logs and "chain: start first one" in logs, logs
    ran(cluster, elsewhere, NAME, "--", "sh", "-c", "echo sold out >/run/cierzo/log/first-start")
    assert cluster.agentctl(elsewhere, "logs", NAME, "--role",
                            "first").endswith("==> first-start <==\nsold out\n")


def test_the_console_is_interactive_from_another_host(cluster, elsewhere):
    """Output arrives, input reaches the guest, and Ctrl-] disconnects."""
    master, slave = pty.openpty()
    command = cluster.agentctl_command(elsewhere, "console", NAME)
    with subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave) as console:
        os.close(slave)
        seen = b""

        def until(text, seconds=30):
            nonlocal seen
            end = time.monotonic() + seconds
            while text not in seen and time.monotonic() < end:
                if select.select([master], [], [], 0.2)[0]:
                    seen += os.read(master, 4096)
            assert text in seen, seen

        until(b"Ctrl-] to disconnect")
        reader = "read -r line </dev/ttyS0; echo \"got $line\" >/dev/console"
        with subprocess.Popen(cluster.agentctl_command(elsewhere, "exec", NAME, "--", "sh", "-c",
                                                       reader)):
            time.sleep(2)  # The guest cannot signal that it has started to read.
            os.write(master, b"hello\r")
            until(b"got hello")
        os.write(master, b"\x1d")
        assert console.wait(10) == 0
    os.close(master)
    assert "got hello" in cluster.agentctl(elsewhere, "logs", NAME), \
        "the console log must have the output too"


def test_describe_shows_the_vm_and_its_events(cluster, elsewhere):
    view = json.loads(cluster.agentctl(elsewhere, "--output", "json", "describe", NAME))
    facts = {(fact["subject"], fact["name"]): fact["value"] for fact in view["facts"]}
    host = view["resources"][0]["instances"][0]["host"]
    assert facts[f"on {host}", "guest agent"] == "responding"
    assert facts["role first", "health check"] == "passing"
    assert any(": running on " in event["message"] for event in view["events"]), view["events"]


def test_events_survive_a_restart_of_all_agents(cluster, elsewhere):
    before = {event["id"] for event in cluster.events(elsewhere)}
    for host in cluster.hosts:
        host.stop("agentd")
    for host in cluster.hosts:
        cluster.start_agent(host)
    cluster.leader()
    after = [event["id"] for event in cluster.events(elsewhere)]
    assert before <= set(after), "events were lost"
    assert len(after) == len(set(after)), "events were duplicated"

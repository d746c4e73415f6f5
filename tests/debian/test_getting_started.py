"""Runs every command of docs/getting-started.md on a terminal of the host that its prompt names.

The hosts are clean systems with the package. With CIERZO_REWRITE=1 the test replaces the output in
the document with the actual output.
"""

import fcntl
import json
import os
import pathlib
import pty
import re
import select
import struct
import subprocess
import termios
import time
import urllib.request

import pytest

from harness import enclosure, virtualization
from harness.network import Switch
from harness.cluster import CACHE, IMAGES
from harness.waiting import wait_until
from clean import clean_host, power_on

GUIDE = enclosure.REPOSITORY / "docs" / "getting-started.md"
COMMAND = re.compile(r"    (node\d)# (.+)")
ACT = re.compile(r"<!-- (pull the plug of|switch on|wait for) (node\d|all to vote) -->")
TIMEOUT = 300

# These commands are skipped: the harness has installed the package and provides the images.
DONE_BEFORE = ("apt ", "/usr/share/cierzo/images/build ")

# A fake systemctl that starts the guard and the agent. It limits the hosts' capacity, so that the
# VMs are placed as in the document. node2 and node3 also have capacity for the replica.
SYSTEMCTL = """#!/bin/sh
grep -q ^virtualization /etc/cierzo/agentd.yaml ||
  echo 'virtualization: {kind}
capacity: {{cpus: {cpus}}}' >>/etc/cierzo/agentd.yaml
for program in cierzo-guard agentd; do
  setsid $program </dev/null >>/var/log/libvirt/$program.log 2>&1 &
done
until [ -S /run/cierzo/agent.sock ]; do sleep 0.1; done
"""


class Hosts:
    """The three hosts of the guide."""

    def __init__(self):
        self.switch = Switch()
        self.hosts = {}
        kind = virtualization.probe(IMAGES, CACHE / "virtualization.json")
        for number in (1, 2, 3):
            host = clean_host(number, enclosure.scratch(), self.switch, IMAGES)
            self.hosts[host.name] = host
            host.run("sh", "-c", 'printf %s "$1" >"$0" && chmod 755 "$0"', "/usr/bin/systemctl",
                     SYSTEMCTL.format(kind=kind, cpus=2 if number == 1 else 3))
            self.booted(host)
        self.token = ""

    def booted(self, host):
        """Makes a host look like one with systemd and a default route."""
        host.run("mkdir", "-p", "/run/systemd/system")
        host.run("ip", "route", "add", "default", "via", self.switch.network.control)

    def act(self, what, name):
        """Performs a manual step, which the document marks with an HTML comment."""
        if what == "wait for":
            wait_until(lambda: all(row["voter"] for row in self.rows().values()), 60, name)
            return
        host = self.hosts[name]
        if what == "switch on":
            power_on(host)
            self.booted(host)
            host.run("timeout", "30", "systemctl")
        else:
            host.power_cut()
        # A reader would be slower than the cluster's failure detection.
        wait_until(lambda: (self.rows()[name]["state"] == "online") == host.powered, 30, what)

    def rows(self):
        """Maps each host's name to its row in `agentctl host list`."""
        view = json.loads(self.hosts["node1"].run("agentctl", "host", "list", "--output", "json"))
        return {row["name"]: row for row in view["hosts"]}

    def type(self, name, command):
        """Runs a command on a host, and returns what the terminal shows."""
        if command.startswith("curl "):
            with urllib.request.urlopen(command.split()[-1], timeout=30) as page:
                return page.read().decode()
        shown = on_terminal([*self.hosts[name].enter, "sh", "-c", f"cd /var/tmp && {command}"],
                            {"host invite: ": self.token, "[y/N] ": "y"})
        found = re.search(r"^cierzo1_\S+$", shown, re.MULTILINE)
        self.token = found[0] if found else self.token
        return shown

    def close(self):
        """Powers off all hosts."""
        for host in self.hosts.values():
            if host.powered:
                host.power_cut()
        self.switch.close()


def on_terminal(command, answers):
    """Runs a command on a terminal. `answers` maps its prompts to the replies."""
    master, slave = pty.openpty()
    fcntl.ioctl(slave, termios.TIOCSWINSZ, struct.pack("HHHH", 40, 80, 0, 0))
    text, answered, give_up = "", 0, time.monotonic() + TIMEOUT
    with subprocess.Popen(command, stdin=slave, stdout=slave, stderr=slave,
                          env={**os.environ, "NO_COLOR": "1"}) as process:
        os.close(slave)
        while time.monotonic() < give_up:
            if not select.select([master], [], [], 1)[0]:
                continue
            try:
                text += os.read(master, 65536).decode(errors="replace")
            except OSError:  # Every process has closed the terminal.
                break
            for question, answer in answers.items():
                if text.endswith(question) and len(text) > answered:
                    os.write(master, f"{answer}\n".encode())
                    answered = len(text)
        else:
            process.kill()
    os.close(master)
    # Drop the progress lines that were overwritten.
    text = re.sub(r"[^\n]*\r\x1b\[K", "", text.replace("\r\n", "\n"))
    assert process.returncode == 0, f"{command[-1]}: {text}"
    return text


@pytest.fixture(name="hosts")
def three_hosts():
    """Three clean hosts on a switch."""
    result = Hosts()
    yield result
    result.close()


def in_text(shown):
    """Formats output as an indented block for the document, with random values abbreviated."""
    shown = re.sub(r"(cierzo1_\S{12}|#code=\S{8}|SHA-256\): \S{12})\S+", r"\1...",
                   shown.rstrip("\n"))
    return [f"    {line}".rstrip() for line in shown.split("\n")] if shown else []


def without_output(text):
    """Returns the document's lines without the recorded output of the commands."""
    # A command, and the indented or empty lines up to the next command or the end of the block.
    return re.sub(r"^(    node\d# .+\n)(?:(?:\n*    (?!node\d# ).*\n)+)", r"\1", text,
                  flags=re.MULTILINE).splitlines()


def test_every_command_of_the_guide_succeeds(hosts):
    result, typed = [], 0
    for line in without_output(GUIDE.read_text(encoding="utf-8")):
        command, act = COMMAND.fullmatch(line), ACT.fullmatch(line)
        result.append(line)
        if act:
            hosts.act(act[1], act[2])
        if command and not command[2].startswith(DONE_BEFORE):
            result += in_text(hosts.type(command[1], command[2]))
            typed += 1
    assert typed > 10
    if os.environ.get("CIERZO_REWRITE"):
        pathlib.Path(GUIDE).write_text("\n".join(result) + "\n", encoding="utf-8")

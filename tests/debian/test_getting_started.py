"""docs/getting-started.md, typed: each of its commands on the host of its prompt, on clean systems with
the package, on a terminal. With CIERZO_REWRITE=1 what they print is put into the text, in place of
what was there; the diff is what a reader will see.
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

# What the bed does itself: the package is installed, the images are there.
DONE_BEFORE = ("apt ", "/usr/share/cierzo/images/build ")

# In place of systemctl, which has no systemd here: starts what the units start. Hosts with little room,
# so that the machines stand where the text has them.
SYSTEMCTL = """#!/bin/sh
grep -q ^virtualization /etc/cierzo/agentd.yaml ||
  echo 'virtualization: {kind}
capacity: {{cpus: 2}}' >>/etc/cierzo/agentd.yaml
for program in cierzo-guard agentd; do
  setsid $program </dev/null >>/var/log/libvirt/$program.log 2>&1 &
done
until [ -S /run/cierzo/agent.sock ]; do sleep 0.1; done
"""


class Hosts:
    """The three hosts of the tutorial."""

    def __init__(self):
        self.switch = Switch()
        self.hosts = {}
        kind = virtualization.probe(IMAGES, CACHE / "virtualization.json")
        for number in (1, 2, 3):
            host = clean_host(number, enclosure.scratch(), self.switch, IMAGES)
            self.hosts[host.name] = host
            host.run("sh", "-c", 'printf %s "$1" >"$0" && chmod 755 "$0"', "/usr/bin/systemctl",
                     SYSTEMCTL.format(kind=kind))
            self.booted(host)
        self.token = ""

    def booted(self, host):
        """What a boot does on a host with systemd and a way out."""
        host.run("mkdir", "-p", "/run/systemd/system")
        host.run("ip", "route", "add", "default", "via", self.switch.network.control)

    def act(self, what, name):
        """What somebody does with his hands."""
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
        # Who walks back to the keyboard needs longer than the cluster does to notice.
        wait_until(lambda: (self.rows()[name]["state"] == "online") == host.powered, 30, what)

    def rows(self):
        """`agentctl hosts`, by name."""
        view = json.loads(self.hosts["node1"].run("agentctl", "hosts", "--output", "json"))
        return {row["name"]: row for row in view["hosts"]}

    def type(self, name, command):
        """What the terminal shows after this command."""
        if command.startswith("curl "):
            with urllib.request.urlopen(command.split()[-1], timeout=30) as page:
                return page.read().decode()
        shown = on_terminal([*self.hosts[name].enter, "sh", "-c", f"cd /var/tmp && {command}"],
                            {"host invite: ": self.token, "[y/N] ": "y"})
        found = re.search(r"^cierzo1_\S+$", shown, re.MULTILINE)
        self.token = found[0] if found else self.token
        return shown

    def close(self):
        """Switches all off."""
        for host in self.hosts.values():
            if host.powered:
                host.power_cut()
        self.switch.close()


def on_terminal(command, answers):
    """Runs a command on a terminal, and answers what it asks."""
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
            except OSError:  # Everybody who had the terminal has gone.
                break
            for question, answer in answers.items():
                if text.endswith(question) and len(text) > answered:
                    os.write(master, f"{answer}\n".encode())
                    answered = len(text)
        else:
            process.kill()
    os.close(master)
    # A line that was overwritten is gone.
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
    """As it stands in the document; of a token only its beginning."""
    shown = re.sub(r"(cierzo1_\S{12})\S+", r"\1...", shown.rstrip("\n"))
    return [f"    {line}".rstrip() for line in shown.split("\n")] if shown else []


def without_output(text):
    """The document's lines, but for what commands had printed when it was written."""
    # A command, and the indented or empty lines up to the next command or the end of the block.
    return re.sub(r"^(    node\d# .+\n)(?:(?:\n*    (?!node\d# ).*\n)+)", r"\1", text,
                  flags=re.MULTILINE).splitlines()


def test_what_the_tutorial_types(hosts):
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

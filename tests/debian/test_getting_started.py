"""Runs the commands of docs/getting-started.md, and then those of docs/tutorial.md.

Each runs on a terminal of the host that its prompt names. The hosts are clean systems with the
package. The documents show only some lines of the output, and each of those must appear.
"""

import fcntl
import json
import os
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
from harness.internet import MIRROR, Internet
from harness.network import Switch
from harness.cluster import CACHE, IMAGES
from harness.waiting import wait_until
from clean import clean_host, power_on

GUIDE = enclosure.REPOSITORY / "docs" / "getting-started.md"
TUTORIAL = GUIDE.with_name("tutorial.md")
HOME = "/var/root"  # The hosts share /root with this computer.
COMMAND = re.compile(r"    (node\d)# (.+)")
ACT = re.compile(r"<!-- (pull the plug of|switch on|wait for) (node\d|all to vote) -->")
TIMEOUT = 600

# These commands are skipped: the harness has built and installed the package.
DONE_BEFORE = ("agent/package/build ", "scp ", "apt ")

# The host resolves names as with systemd-resolved, whose address is useless to a guest.
PREPARE = """sed -i 's|:/root:|:{home}:|' /etc/passwd
mkdir -p {home}/.ssh /run/systemd/resolve
ssh-keygen -q -t ed25519 -N '' -f {home}/.ssh/id_ed25519
rm -f /etc/resolv.conf
echo nameserver 127.0.0.53 >/etc/resolv.conf
echo nameserver {dns} >/run/systemd/resolve/resolv.conf
"""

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
            host = clean_host(number, enclosure.scratch(), self.switch, "images")
            host.run("sh", "-ec", PREPARE.format(home=HOME, dns=self.switch.network.control))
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

    def count_copies(self, image):
        """Returns how many hosts have read an image."""
        view = json.loads(self.hosts["node1"].run("agentctl", "image", "list", "--output", "json"))
        return sum(row["image"] == image and row["size_bytes"] > 0 for row in view["images"])

    def type(self, name, command):
        """Runs a command on a host, and returns what the terminal shows."""
        if command.startswith("curl "):
            with urllib.request.urlopen(command.split()[-1], timeout=30) as page:
                return page.read().decode()
        if command.startswith("/usr/share/cierzo/images/build "):
            for host in self.hosts.values():
                host.run("cp", "-r", *(str(IMAGES / file) for file in
                                       ("boot", "web.qcow2.yaml", "web.qcow2")), command.split()[-1])
            # The first host that reports the image would get all VMs.
            wait_until(lambda: self.count_copies("web.qcow2") == 3, 30, "all hosts have the image")
            return ""
        shown = on_terminal([*self.hosts[name].enter, "env", "-u", "SUDO_USER", f"HOME={HOME}",
                             "sh", "-c", f"cd && {command}"],
                            {"host invite: ": self.token, "[y/N] ": "y",
                             "[fingerprint])? ": "yes", "$ ": "exit"})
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
    # ssh asks its questions on the controlling terminal.
    with subprocess.Popen(["setsid", "--ctty", *command], stdin=slave, stdout=slave, stderr=slave,
                          env={**os.environ, "NO_COLOR": "1"}) as process:
        os.close(slave)
        while time.monotonic() < give_up:
            if not select.select([master], [], [], 1)[0]:
                continue
            try:
                more = os.read(master, 65536).decode(errors="replace")
            except OSError:  # Every process has closed the terminal.
                break
            print(more, end="", flush=True)  # For the report of a later failure.
            text += more
            for question, answer in answers.items():
                if text.endswith(question) and len(text) > answered:
                    os.write(master, f"{answer}\n".encode())
                    answered = len(text)
        else:
            process.kill()
    os.close(master)
    # Drop the progress lines that were overwritten.
    text = re.sub(r"[^\n]*\r\x1b\[K", "", text.replace("\r\n", "\n"))
    text = re.sub(r"\x1b\[[0-9;?]*[a-zA-Z]|\x1b\].*?\x07|\r", "", text)  # From the guest's shell.
    assert process.returncode == 0, f"{command[-1]}: {text}"
    return text


@pytest.fixture(scope="module", name="hosts")
def three_hosts():
    """Three clean hosts on a switch."""
    result = Hosts()
    with Internet(result.switch.network):
        yield result
    result.close()


def without_numbers(line):
    """Masks what differs from run to run, such as a VM's host."""
    return re.sub(r"\d+", "N", line.rstrip())


def follow(document, hosts):
    """Runs the commands of a document, and returns them with their whole output."""
    result, output = [], None
    for line in document.read_text(encoding="utf-8").splitlines():
        command, act = COMMAND.fullmatch(line), ACT.fullmatch(line)
        if act:
            hosts.act(act[1], act[2])
        if command:
            shown = "" if command[2].startswith(DONE_BEFORE) else hosts.type(command[1], command[2])
            output = [f"    {text}".rstrip() for text in shown.splitlines()]
            result += [line, *output]
        elif not line.startswith("    "):
            output = None
        elif output is not None:
            assert without_numbers(line) in map(without_numbers, output), f"{document.name}: {line}"
    return result


def test_twelve_commands_end_in_ssh_to_a_replicated_vm(hosts):
    lines = follow(GUIDE, hosts)
    *commands, selftest = [found[2] for found in map(COMMAND.fullmatch, lines) if found]
    assert len(commands) <= 12 and not re.search("[;&|]", "".join(commands))
    login = commands[-1]
    assert login.startswith("ssh ") and f"    {login}" in lines, "create prints the command"
    assert MIRROR in hosts.type("node1", f"{login} getent hosts {MIRROR}")
    assert "in sync" in hosts.type("node1", "agentctl status wiki")
    assert selftest == "agentctl selftest" and "    the self-test has passed: 10 steps passed, 2 skipped" in lines


def test_every_command_of_the_tutorial_succeeds(hosts):
    text = "\n".join(follow(TUTORIAL, hosts))
    assert "1 lost" in text, "apply has waited for a failover"
    assert "myweb: deleted" in text

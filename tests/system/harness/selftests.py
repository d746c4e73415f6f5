"""`agentctl selftest` for tests, and the faults that it must find."""

import contextlib
import json
import pathlib
import subprocess

from . import enclosure
from .network import run
from .waiting import SLOWDOWN

SECONDS = 400


def begin(cluster, *options):
    """Starts the command on the last host, and returns its process."""
    return subprocess.Popen(cluster.agentctl_command(cluster.hosts[-1], "selftest", "--output", "json", *options),
                            stdout=subprocess.PIPE, text=True)


def report_of(cluster, process):
    """Waits for the command, and returns its report."""
    report = json.loads(process.communicate(timeout=SECONDS * SLOWDOWN)[0])
    print(cluster.agentctl(cluster.leader(), "job", "show", report["job"]))
    assert report["passed"] == (process.returncode == 0)
    return report


def selftest(cluster, *options):
    """Runs the command, and returns its report."""
    return report_of(cluster, begin(cluster, *options))


def steps(report, result):
    """The steps with that result, as sorted texts such as "node1 boot"."""
    return sorted(f"{row['host']} {row['step']}" for row in report["steps"] if row["result"] == result)


def await_step(cluster, step):
    """Waits until a self-test has begun a step such as "node2: migrate", and returns its job."""
    def job():
        rows = json.loads(cluster.agentctl(cluster.leader(), "job", "list", "--output", "json"))["jobs"]
        return [row for row in rows if row["kind"] == "selftest" and row["message"] == step]
    return cluster.wait_until(job, SECONDS, f"the self-test is at {step}")[0]


def remains(cluster):
    """The resources, VMs, files and bridge ports that self-tests have left."""
    found = [row["name"] for row in cluster.status()["resources"] if row.get("temporary")]
    for host in cluster.hosts:
        found += [name for name in host.virsh("list", "--all", "--name").split() if "selftest" in name]
        found += [name for name in host.run("ls", "/sys/class/net").split() if name.startswith("czp")]
        for directory in ("disks", "images"):
            found += (host.directory / "cierzo/state" / directory).rglob("*selftest*")
    return found


@contextlib.contextmanager
def recorder_firewall(host):
    """Makes the host drop the bridged packets of the self-test's client, but not those of its own probes."""
    host.run("sysctl", "net.bridge.bridge-nf-call-iptables=1")
    host.run("nft", "add table ip wall; add chain ip wall forward { type filter hook forward priority 0; }; "
             "add rule ip wall forward tcp dport 7000 drop")
    try:
        yield
    finally:
        host.run("nft", "delete table ip wall")


@contextlib.contextmanager
def without_arrival_repair(cluster, host):
    """Keeps the host's agent from undoing libvirt's partial activation of an arriving disk."""
    library = enclosure.scratch() / "skip_set_active.so"
    run("cc", "-shared", "-fPIC", "-o", str(library), str(pathlib.Path(__file__).with_name("skip_set_active.c")))

    def restart(*prefix):
        host.clock = list(prefix)
        cluster.restart_agent(host)
        cluster.wait_until_online()
    restart("env", f"LD_PRELOAD={library}")
    try:
        yield
    finally:
        restart()

"""Many unhealthy guests on one host: each is reported and retried with backoff, and delays no
other.

One resource has a role for each kind of failure. The tests run in order.
"""

import pathlib
import re
import shutil
import signal

import pytest

from harness import virtualization
from harness.guest import UnmanagedVm
from harness.cluster import Cluster

BOOT_SECONDS = 240  # A dozen guests under emulation on two busy cores.

# Role -> (attributes in type.yaml, start script, health check script or None). The scripts record
# their runs on the guest's disk.
RECORD_START = "read -r now rest </proc/uptime; echo \"$now\" >>/data/tries\n"
RECORD_CHECK = "read -r now rest </proc/uptime; echo \"$now\" >>/data/checks\n"
FLAP = """\
read -r n </data/n || n=0
echo $((n + 1)) >/data/n
[ $((n % 2)) = 0 ] || { echo "the till is closed now and then"; exit 1; }
"""
LOUD = "head -c 1000000 /dev/urandom\n"
ROLES = {
    "healthy": ("count: 1.., health_check: {run: healthy-check, interval: 1s, timeout: 5s}",
                RECORD_START, RECORD_CHECK),
    "agentless": ("count: 1", "true\n", None),
    "failing": ("count: 1", RECORD_START + "echo 'cannot open the till' >&2\nexit 7\n", None),
    "hanging": ("count: 1, start: {run: hanging-start, timeout: 3s}",
                RECORD_START + "trap '' TERM\necho 'waits for the till'\nsetsid sleep 4321 &\nsleep 4321\n", None),
    "loud": ("count: 1", RECORD_START + LOUD + "exit 9\n", None),
    "chatty": ("count: 1, health_check: {run: chatty-check, interval: 2s, timeout: 5s}", LOUD,
               LOUD + RECORD_CHECK),
    "flapping": ("count: 1, health_check: {run: flapping-check, interval: 1s, timeout: 5s, "
                 "failure_threshold: 1}", RECORD_START, FLAP),
    "stuck": ("count: 1, stateful: true, health_check: {run: stuck-check, interval: 1s, timeout: 1s, "
              "failure_threshold: 2}", RECORD_START, "echo 'asks the till'\nsleep 4321\n"),
    "slow": ("count: 1", RECORD_START + "sleep 12\necho ended >>/data/tries\n", None),
}
ORDER = [name for name in ROLES if name != "healthy"]


def write_type(directory):
    """Writes the type `ward` into a directory of types."""
    type_directory = directory / "ward"
    type_directory.mkdir(parents=True)
    lines = ["type: ward", "roles:"]
    for name, (attributes, start, check) in ROLES.items():
        start_as = "" if "start:" in attributes else f", start: {name}-start"
        lines.append(f"  {name}: {{{attributes}{start_as}}}")
        for kind, text in (("start", start), ("check", check)):
            if text is not None:
                (type_directory / f"{name}-{kind}").write_text(f"#!/bin/sh\n{text}",
                                                               encoding="utf-8")
    (type_directory / "type.yaml").write_text("\n".join(lines) + "\n", encoding="utf-8")


class UnhealthyCluster(Cluster):
    """A cluster of one host, with the type `ward` and an image that has no guest agent."""

    def configuration(self, host):
        text = super().configuration(host)
        text = re.sub(r"types: \[.*\]", f"types: [{self.directory}/types]", text)
        return re.sub("capacity: .*", "capacity: {memory: 4 GiB, cpus: 32}", text)

    def prepare(self):
        write_type(self.directory / "types")
        self.agentless = self.directory / "agentless.qcow2"
        shutil.copy(self.images / "mini.qcow2", self.agentless)
        settings = virtualization.sidecar(self.images / "mini.qcow2")
        pathlib.Path(f"{self.agentless}.yaml").write_text(
            f"kernel: {settings['kernel']}\ninitrd: {settings['initrd']}\n"
            f"cmdline: \"{settings['cmdline']} rdinit=/bin/sleep -- 1000000\"\n", encoding="utf-8")
        manifest = self.directory / "ward.yaml"
        roles = ["    healthy: {ips: 10.77.1.10-10.77.1.12, image: mini.qcow2}"]
        for number, name in enumerate(ORDER, 20):
            image = self.agentless if name == "agentless" else "mini.qcow2"
            roles.append(f"    {name}: {{ip: 10.77.1.{number}, image: {image}}}")
        manifest.write_text("ward:\n  w:\n    ensure: running\n    vm_mem: 131072\n" + "\n".join(roles) + "\n",
                            encoding="utf-8")
        return manifest

    def rows(self):
        """Maps each instance, without the prefix `w-` and the suffix `-1`, to its status row."""
        return {row["name"][2:].removesuffix("-1"): row for resource in self.status()["resources"]
                for row in resource["instances"]}

    def wait_for_row(self, name, expected, seconds=120):
        """Waits until the row of `name` has the `expected` fields. `reason` is a regular
        expression.
        """
        def matches():
            row = self.rows()[name]
            return row if all(re.search(value, row["reason"])
                              if field == "reason" else row[field] == value
                              for field, value in expected.items()) else None
        return self.wait_until(matches, seconds, f"{name} matches {expected}")

    def inside(self, name):
        """Returns the VM of an instance, to run commands in it."""
        return RoleVm(self.host(1), name if name[-1].isdigit() else f"{name}-1")


class RoleVm(UnmanagedVm):
    """A VM of the resource `w`."""

    def __init__(self, host, name):  # pylint: disable=super-init-not-called
        self.host, self.name = host, f"w-{name}"

    def lines(self, path):
        """Returns the words of a file in the guest. A missing file is empty."""
        return self.shell(f"cat {path} 2>/dev/null")[1].split()

    def times(self, path):
        """Returns the uptimes, in seconds, that a script has recorded in a file."""
        return [float(line) for line in self.lines(path)]


@pytest.fixture(scope="module")
def cluster():
    with UnhealthyCluster(hosts=1) as created:
        manifest = created.prepare()
        created.start_agents()
        created.leader()
        created.agentctl(created.host(1), "--types", created.directory / "types", "apply",
                         "--no-wait", manifest)
        yield created


def longest_pause(times):
    return max(after - before for before, after in zip(times, times[1:]))


def agent_memory(cluster):
    """Returns the agent's private memory in KiB."""
    pid = cluster.host(1).daemons["agentd"].pid
    text = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text(encoding="utf-8")
    return sum(int(size) for size in re.findall(r"Private_\w+: +(\d+) kB", text))


def events_of(cluster, name):
    return [event["message"] for event in cluster.events(cluster.host(1))
            if event["subject"] == cluster.inside(name).name]


def test_a_restarted_agent_does_not_run_a_script_twice(cluster):
    """The guest continues the script while the agent is down, and the new agent waits for it."""
    slow = cluster.inside("slow")

    def begun():
        try:
            return slow.lines("/data/tries")
        except Exception:  # pylint: disable=broad-except  # The guest is still booting.
            return None
    cluster.wait_until(begun, BOOT_SECONDS, "the slow start script is running")
    cluster.restart_agent(cluster.host(1), signal.SIGKILL)
    cluster.wait_for_row("slow", {"state": "running"})
    tries = slow.lines("/data/tries")
    assert len(tries) == 2 and tries[1] == "ended", "the script must run once, to completion"


def test_healthy_guests_start_despite_the_unhealthy_ones(cluster):
    for name in ("healthy", "healthy-2", "healthy-3"):
        cluster.wait_for_row(name, {"state": "running", "health": "passing", "reason": "^$"},
                             BOOT_SECONDS)


def test_a_guest_without_a_guest_agent_is_reported(cluster):
    row = cluster.wait_for_row("agentless", {"state": "booting",
                                             "reason": "waiting for the guest to boot|has not responded for"})
    assert row["health"] == "unknown"


def test_a_failing_start_script_is_reported_with_status_output_and_next_retry(cluster):
    cluster.wait_for_row("failing", {
        "state": "failed",
        "reason": r"start script of failing failed \d times, retrying in \d+ s: exit status 7: "
                                     "‹cannot open the till›$"})


def test_a_hanging_start_script_is_killed_with_its_children(cluster):
    cluster.wait_for_row("hanging", {
        "state": "failed",
        "reason": r"start script of hanging failed \d times, retrying in \d+ s: killed \(time "
                  r"limit 3 s\): ‹waits for the till›$"})
    hanging = cluster.inside("hanging")
    cluster.wait_until(lambda: hanging.shell("grep -ls 432[1] /proc/[0-9]*/cmdline")[1] == ""
                       or None, 30,
                       "the script's children are killed")


def test_a_megabyte_of_script_output_is_reduced_to_one_line(cluster):
    row = cluster.wait_for_row("loud", {"state": "failed", "reason": "exit status 9: "})
    assert len(row["reason"]) < 1500 and "\n" not in row["reason"]
    cluster.wait_for_row("chatty", {"state": "running", "health": "passing", "reason": "^$"})


def test_a_hanging_health_check_counts_as_failed(cluster):
    cluster.wait_for_row("stuck", {"health": "failing",
                                   "reason": r"check of stuck failed 2 times: killed.*asks the till"})


def test_a_flapping_health_check_is_reported_and_restarts_nothing(cluster):
    cluster.wait_for_row("flapping", {"state": "running", "health": "flapping",
                                      "reason": "check of flapping is flapping.*the till is closed now and then"})
    flapping = cluster.inside("flapping")
    checks = int(flapping.lines("/data/n")[0])
    tries, event_count = flapping.lines("/data/tries"), len(events_of(cluster, "flapping"))
    cluster.wait_until(lambda: int(flapping.lines("/data/n")[0]) >= checks + 8, 60,
                       "the health check has run 8 more times")
    assert flapping.lines("/data/tries") == tries, "a flapping service must not be restarted"
    assert len(events_of(cluster, "flapping")) == event_count, \
        "flapping must not log an event for each change"


def test_a_jump_of_the_guest_clock_has_no_effect(cluster):
    healthy = cluster.inside("healthy-3")
    for date in ("203701010000", "200001010000"):
        assert healthy.shell(f"date -s {date}")[0] == 0
        before = len(healthy.lines("/data/checks"))
        cluster.wait_until(lambda: len(healthy.lines("/data/checks")) >= before + 3, 60,
                           "the health check has run 3 more times")
        row = cluster.rows()["healthy-3"]
        assert (row["state"], row["health"], row["reason"]) == ("running", "passing", "")


def test_a_guest_that_reboots_itself_or_panics_is_configured_again(cluster):
    healthy = cluster.inside("healthy-2")
    for command in ("reboot -f", "echo c >/proc/sysrq-trigger"):
        boot = healthy.lines("/proc/sys/kernel/random/boot_id")
        healthy.agent("guest-exec", path="/bin/sh", arg=["-c", f"(sleep 0.3; {command}) &"])

        def again():
            try:  # The hostname is set with the address, before `start` and the health checks.
                return healthy.lines("/proc/sys/kernel/random/boot_id") != boot and \
                    healthy.lines("/proc/sys/kernel/hostname") == ["w-healthy-2"] and \
                    healthy.lines("/run/cierzo/roles/healthy")
            except Exception:  # pylint: disable=broad-except  # The guest is booting.
                return False
        cluster.wait_until(again, 120, f"the guest is configured again after {command}")
        cluster.wait_for_row("healthy-2", {"state": "running", "health": "passing", "reason": "^$"})


def test_a_guest_with_a_full_or_read_only_run_directory_is_reported_and_recovers(cluster):
    healthy = cluster.inside("healthy-3")
    assert healthy.shell("mount -t tmpfs -o size=16k full /run; mkdir -p /run/cierzo/log;"
                         "dd if=/dev/zero of=/run/data 2>/dev/null; true")[0] == 0
    cluster.wait_for_row("healthy-3",
                         {"reason": "guest network setup failed .*No space left on device"})
    assert healthy.shell("mount -o remount,ro /run")[0] == 0
    cluster.wait_for_row("healthy-3",
                         {"state": "failed", "reason": "retrying in .*Read-only file system"})
    assert healthy.shell("umount /run")[0] == 0
    cluster.wait_for_row("healthy-3", {"state": "running", "health": "passing", "reason": "^$"})


def test_hung_guest_agents_are_reported_and_delay_no_other_guest(cluster):
    """Five guest agents are stopped with their ports open, so every request to them times out."""
    unresponsive = ("failing", "loud", "chatty", "flapping", "slow")
    healthy = cluster.inside("healthy")
    domains = cluster.host(1).virsh("list", "--name").split()
    before = healthy.times("/data/checks")[-1]
    for name in unresponsive:
        cluster.inside(name).agent("guest-exec", path="/bin/sh",
                                   arg=["-c", "(sleep 0.3; kill -STOP $(pidof qemu-ga)) &"])
    for name in unresponsive:
        cluster.wait_for_row(name, {"reason": "has not responded for"}, 60)
    assert cluster.rows()["chatty"]["state"] == "unknown"
    begin = healthy.times("/data/checks")[-1]
    cluster.wait_until(lambda: healthy.times("/data/checks")[-1] >= begin + 12, 90,
                       "the healthy guest has been checked for 12 s")
    times = [time for time in healthy.times("/data/checks") if time >= before]
    assert longest_pause(times) < 8, times
    assert cluster.host(1).virsh("list", "--name").split() == domains, \
        "no VM may be reset or replaced"


def test_a_hung_kernel_is_reported_and_reset_within_a_minute(cluster):
    slow, stuck = cluster.inside("stuck"), cluster.inside("healthy-2")
    assert slow.running()
    stuck.agent("guest-exec", path="/bin/sh",
                arg=["-c",
                     "echo 0 >/proc/sys/kernel/panic; (sleep 0.3; echo c >/proc/sysrq-trigger) &"])
    cluster.wait_until(lambda: any(message.startswith("reset w-healthy-2")
                                   for message in events_of(cluster, "healthy-2")), 60,
                       "the hung guest is reset", poll=1)
    cluster.wait_for_row("healthy-2", {"state": "running", "health": "passing", "reason": "^$"})


def test_the_memory_of_the_agent_stays_small(cluster):
    assert agent_memory(cluster) < 40 * 1024

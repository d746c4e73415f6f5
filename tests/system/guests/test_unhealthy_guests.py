"""Sick guests, many at once on one host: each is told with its reason, tried again ever more rarely, and keeps nobody
else from being started, checked and well.

One host, one resource, a role for each sickness, scripts made here. The tests live on it in this order.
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

# Role -> (attributes in type.yaml, start script, check script or None). What a script keeps is on the guest's disk.
RECORD_START = "read -r now rest </proc/uptime; echo \"$now\" >>/data/tries\n"
RECORD_CHECK = "read -r now rest </proc/uptime; echo \"$now\" >>/data/checks\n"
FLAP = """\
read -r n </data/n || n=0
echo $((n + 1)) >/data/n
[ $((n % 2)) = 0 ] || { echo "the till is closed now and then"; exit 1; }
"""
LOUD = "head -c 1000000 /dev/urandom\n"
ROLES = {
    "well": ("count: 1.., health_check: {run: well-check, interval: 1s, timeout: 5s}", RECORD_START, RECORD_CHECK),
    "mute": ("count: 1", "true\n", None),
    "failing": ("count: 1", RECORD_START + "echo 'cannot open the till' >&2\nexit 7\n", None),
    "hanging": ("count: 1, start: {run: hanging-start, timeout: 3s}",
                RECORD_START + "trap '' TERM\necho 'waits for the till'\nsetsid sleep 4321 &\nsleep 4321\n", None),
    "loud": ("count: 1", RECORD_START + LOUD + "exit 9\n", None),
    "chatty": ("count: 1, health_check: {run: chatty-check, interval: 2s, timeout: 5s}", LOUD, LOUD + RECORD_CHECK),
    "flapping": ("count: 1, health_check: {run: flapping-check, interval: 1s, timeout: 5s, failure_threshold: 1}", RECORD_START, FLAP),
    "stuck": ("count: 1, stateful: true, health_check: {run: stuck-check, interval: 1s, timeout: 1s, failure_threshold: 2}",
              RECORD_START, "echo 'asks the till'\nsleep 4321\n"),
    "slow": ("count: 1", RECORD_START + "sleep 12\necho ended >>/data/tries\n", None),
}
ORDER = [name for name in ROLES if name != "well"]


def write_type(directory):
    """The type `ward` in a directory of types."""
    type_directory = directory / "ward"
    type_directory.mkdir(parents=True)
    lines = ["type: ward", "roles:"]
    for name, (attributes, start, check) in ROLES.items():
        start_as = "" if "start:" in attributes else f", start: {name}-start"
        lines.append(f"  {name}: {{{attributes}{start_as}}}")
        for kind, text in (("start", start), ("check", check)):
            if text is not None:
                (type_directory / f"{name}-{kind}").write_text(f"#!/bin/sh\n{text}", encoding="utf-8")
    (type_directory / "type.yaml").write_text("\n".join(lines) + "\n", encoding="utf-8")


class UnhealthyCluster(Cluster):
    """A cluster of one host that knows the type `ward` and has the image `dumb`, which has no guest agent."""

    def configuration(self, host):
        text = super().configuration(host)
        text = re.sub(r"types: \[.*\]", f"types: [{self.directory}/types]", text)
        return re.sub("capacity: .*", "capacity: {memory: 4 GiB, cpus: 32}", text)

    def prepare(self):
        write_type(self.directory / "types")
        self.agentless = self.directory / "dumb.qcow2"
        shutil.copy(self.images / "mini.qcow2", self.agentless)
        settings = virtualization.sidecar(self.images / "mini.qcow2")
        pathlib.Path(f"{self.agentless}.yaml").write_text(
            f"kernel: {settings['kernel']}\ninitrd: {settings['initrd']}\n"
            f"cmdline: \"{settings['cmdline']} rdinit=/bin/sleep -- 1000000\"\n", encoding="utf-8")
        manifest = self.directory / "ward.yaml"
        roles = ["    well: {ips: 10.77.1.10-10.77.1.12, image: mini.qcow2}"]
        for number, name in enumerate(ORDER, 20):
            image = self.agentless if name == "mute" else "mini.qcow2"
            roles.append(f"    {name}: {{ip: 10.77.1.{number}, image: {image}}}")
        manifest.write_text("ward:\n  w:\n    ensure: running\n    vm_mem: 131072\n" + "\n".join(roles) + "\n",
                            encoding="utf-8")
        return manifest

    def rows(self):
        """Name without `w-` and number, where it has one brother only -> row of `agentctl status`."""
        return {row["name"][2:].removesuffix("-1"): row for resource in self.status()["resources"]
                for row in resource["instances"]}

    def wait_for_row(self, name, expected, seconds=120):
        """Waits until the row of `name` matches: a dictionary of fields, `reason` as a regular expression."""
        def matches():
            row = self.rows()[name]
            return row if all(re.search(value, row["reason"]) if field == "reason" else row[field] == value
                              for field, value in expected.items()) else None
        return self.wait_until(matches, seconds, f"{name} becomes {expected}")

    def inside(self, name):
        """A guest, to run commands in."""
        return RoleVm(self.host(1), name if name[-1].isdigit() else f"{name}-1")


class RoleVm(UnmanagedVm):
    """A guest that the agent has started."""

    def __init__(self, host, name):  # pylint: disable=super-init-not-called
        self.host, self.name = host, f"w-{name}"

    def lines(self, path):
        """The lines of a file in the guest; none where there is no file."""
        return self.shell(f"cat {path} 2>/dev/null")[1].split()

    def times(self, path):
        """The guest's seconds since it was booted that a script has written down."""
        return [float(line) for line in self.lines(path)]


@pytest.fixture(scope="module")
def cluster():
    with UnhealthyCluster(hosts=1) as created:
        manifest = created.prepare()
        created.start_agents()
        created.leader()
        created.agentctl(created.host(1), "--types", created.directory / "types", "apply", "--no-wait", manifest)
        yield created


def longest_pause(times):
    return max(after - before for before, after in zip(times, times[1:]))


def agent_memory(cluster):
    """KiB of private memory of the agent."""
    pid = cluster.host(1).daemons["agentd"].pid
    text = pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text(encoding="utf-8")
    return sum(int(size) for size in re.findall(r"Private_\w+: +(\d+) kB", text))


def events_of(cluster, name):
    return [event["message"] for event in cluster.events(cluster.host(1)) if event["subject"] == f"w-{name}-1"]


def test_a_restarted_agent_does_not_run_a_script_twice(cluster):
    """Killed while `start` of slow runs: the guest goes on with it, and the next agent waits for its end."""
    slow = cluster.inside("slow")

    def begun():
        try:
            return slow.lines("/data/tries")
        except Exception:  # pylint: disable=broad-except  # It has not booted yet.
            return None
    cluster.wait_until(begun, BOOT_SECONDS, "the script of slow has begun")
    cluster.restart_agent(cluster.host(1), signal.SIGKILL)
    cluster.wait_for_row("slow", {"state": "running"})
    tries = slow.lines("/data/tries")
    assert len(tries) == 2 and tries[1] == "ended", "one run, to its end"


def test_the_well_are_well_beside_all_the_sick(cluster):
    for name in ("well", "well-2", "well-3"):
        cluster.wait_for_row(name, {"state": "running", "health": "passing", "reason": "^$"}, BOOT_SECONDS)


def test_a_guest_without_an_agent_is_told(cluster):
    row = cluster.wait_for_row("mute", {"state": "booting", "reason": "booting, for .* s|has not answered for"})
    assert row["health"] == "unknown"


def test_a_start_script_that_fails_is_told_with_its_status_its_words_and_the_next_try(cluster):
    cluster.wait_for_row("failing", {
        "state": "failed", "reason": r"start of failing failed \d times, next try in \d+ s: exit status 7: "
                                     "cannot open the till$"})


def test_a_start_script_that_hangs_is_killed_with_its_children(cluster):
    cluster.wait_for_row("hanging", {
        "state": "failed", "reason": r"start of hanging failed \d times, next try in \d+ s: killed \(its time "
                                     r"limit is 3 s\): waits for the till$"})
    hanging = cluster.inside("hanging")
    cluster.wait_until(lambda: hanging.shell("grep -ls 432[1] /proc/[0-9]*/cmdline")[1] == "" or None, 30,
                    "none of its children is left")


def test_a_script_that_prints_a_megabyte_of_rubbish_is_told_in_a_line(cluster):
    row = cluster.wait_for_row("loud", {"state": "failed", "reason": "exit status 9: "})
    assert len(row["reason"]) < 1500 and "\n" not in row["reason"]
    cluster.wait_for_row("chatty", {"state": "running", "health": "passing", "reason": "^$"})


def test_a_check_that_hangs_is_a_check_that_fails(cluster):
    cluster.wait_for_row("stuck", {"health": "failing", "reason": r"check of stuck failed 2 times: killed.*asks the till"})


def test_a_check_that_flaps_is_told_and_left_alone(cluster):
    cluster.wait_for_row("flapping", {"state": "running", "health": "flapping",
                              "reason": "check of flapping flaps.*the till is closed now and then"})
    flapping = cluster.inside("flapping")
    checks = int(flapping.lines("/data/n")[0])
    tries, event_count = flapping.lines("/data/tries"), len(events_of(cluster, "flapping"))
    cluster.wait_until(lambda: int(flapping.lines("/data/n")[0]) >= checks + 8, 60, "it was checked 8 times more")
    assert flapping.lines("/data/tries") == tries, "not restarted while it flaps"
    assert len(events_of(cluster, "flapping")) == event_count, "and no event for each turn"


def test_tries_get_rarer(cluster):
    failing = cluster.inside("failing")

    def pauses():
        tries = failing.times("/data/tries")
        return [after - before for before, after in zip(tries, tries[1:])]
    cluster.wait_until(lambda: max(pauses()) >= 40, 150, "a pause of 40 s")
    seen = pauses()
    for pause, least in zip(seen[-4:], (5, 10, 20, 40)):
        assert least <= pause < 2 * least + 10, seen  # The first may be from before the agent's restart.
    assert len(events_of(cluster, "failing")) <= 3 * len(seen) + 13, "a few events for each try"


def test_a_clock_that_jumps_is_nothing(cluster):
    healthy = cluster.inside("well-3")
    for date in ("203701010000", "200001010000"):
        assert healthy.shell(f"date -s {date}")[0] == 0
        before = len(healthy.lines("/data/checks"))
        cluster.wait_until(lambda: len(healthy.lines("/data/checks")) >= before + 3, 60, "it is checked")
        row = cluster.rows()["well-3"]
        assert (row["state"], row["health"], row["reason"]) == ("running", "passing", "")


def test_a_guest_that_reboots_itself_or_panics_is_configured_again(cluster):
    healthy = cluster.inside("well-2")
    for command in ("reboot -f", "echo c >/proc/sysrq-trigger"):
        boot = healthy.lines("/proc/sys/kernel/random/boot_id")
        healthy.agent("guest-exec", path="/bin/sh", arg=["-c", f"(sleep 0.3; {command}) &"])

        def again():
            try:  # The name comes with the address; `start` and checks follow.
                return healthy.lines("/proc/sys/kernel/random/boot_id") != boot and \
                    healthy.lines("/proc/sys/kernel/hostname") == ["w-well-2"] and \
                    healthy.lines("/run/cierzo/roles/well")
            except Exception:  # pylint: disable=broad-except  # It boots.
                return False
        cluster.wait_until(again, 120, f"it is configured again after {command}")
        cluster.wait_for_row("well-2", {"state": "running", "health": "passing", "reason": "^$"})


def test_a_guest_that_cannot_write_is_told_and_heals(cluster):
    healthy = cluster.inside("well-3")
    assert healthy.shell("mount -t tmpfs -o size=16k full /run; mkdir -p /run/cierzo/log;"
                      "dd if=/dev/zero of=/run/data 2>/dev/null; true")[0] == 0
    cluster.wait_for_row("well-3", {"reason": "setting its guest's address failed .*No space left on device"})
    assert healthy.shell("mount -o remount,ro /run")[0] == 0
    cluster.wait_for_row("well-3", {"state": "failed", "reason": "next try in .*Read-only file system"})
    assert healthy.shell("umount /run")[0] == 0
    cluster.wait_for_row("well-3", {"state": "running", "health": "passing", "reason": "^$"})


def test_guests_that_hang_are_unknown_and_hold_up_nobody(cluster):
    """The agents of five are stopped, whose ports stay open: every question to them waits for its time-out."""
    unresponsive = ("failing", "loud", "chatty", "flapping", "slow")
    healthy = cluster.inside("well")
    domains = cluster.host(1).virsh("list", "--name").split()
    before = healthy.times("/data/checks")[-1]
    for name in unresponsive:
        cluster.inside(name).agent("guest-exec", path="/bin/sh", arg=["-c", "(sleep 0.3; kill -STOP $(pidof qemu-ga)) &"])
    for name in unresponsive:
        cluster.wait_for_row(name, {"reason": "has not answered for"}, 60)
    assert cluster.rows()["chatty"]["state"] == "unknown"
    begin = healthy.times("/data/checks")[-1]
    cluster.wait_until(lambda: healthy.times("/data/checks")[-1] >= begin + 12, 90, "the well was checked for 12 s")
    times = [time for time in healthy.times("/data/checks") if time >= before]
    assert longest_pause(times) < 8, times
    assert cluster.host(1).virsh("list", "--name").split() == domains, "none was reset or replaced"


def test_a_kernel_that_hangs_is_unknown_and_can_be_reset_by_hand(cluster):
    slow, stuck = cluster.inside("stuck"), cluster.inside("well-2")
    assert slow.running()
    stuck.agent("guest-exec", path="/bin/sh",
                arg=["-c", "echo 0 >/proc/sys/kernel/panic; (sleep 0.3; echo c >/proc/sysrq-trigger) &"])
    cluster.wait_for_row("well-2", {"state": "unknown", "reason": "virsh console w-well-2 on node1"})
    cluster.host(1).virsh("reset", "w-well-2")
    cluster.wait_for_row("well-2", {"state": "running", "health": "passing", "reason": "^$"})


def test_the_agent_stays_small(cluster):
    assert agent_memory(cluster) < 40 * 1024

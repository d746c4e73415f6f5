"""No default destroys data: stateful roles, disk retention, shared disks and per-host volumes.

The tests use clusters of three hosts and run in this order. They check the data from inside the
guests, or as a visitor of the web site.
"""

import contextlib
import http.client
import json
import re
import shutil
import threading
import time
import urllib.request

import pytest

from harness import samples
from harness.vms import qemu_pids, qemu_pids_on, retained_files
from harness.network import run
from harness.cluster import CommandFailed, Cluster
from harness.waiting import SLOWDOWN

PAGE = "http://10.77.1.10/"
DATABASE = "myweb-database-1"
WEB_SECONDS = 180  # Four emulated guests boot on two busy cores.

# The small VMs start on SOURCE. TARGET is the only other host that they may use.
SOURCE, TARGET = "node3", "node2"
# The second disk is /srv/INSTANCE, and each host has its own /srv.
TEMPLATE = """\
<domain type='kvm'>
  <os><type arch='x86_64' machine='q35'>hvm</type></os>
  <features><acpi/><apic/></features>
  <devices>
    <disk type='file' device='disk'>
      <source file='<%= vm[:disk] %>'/><target dev='vda' bus='virtio'/>
    </disk>
    <disk type='block' device='disk'>
      <driver name='qemu' type='raw' cache='none'/>
      <source dev='/srv/<%= vm[:name] %>'/><target dev='vdb' bus='virtio'/>
    </disk>
  </devices>
</domain>
"""


@pytest.fixture(scope="module")
def cluster():
    """The cluster of the small VMs."""
    with Cluster(hosts=3, memory="6 GiB", own={"/srv": "srv"}) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


def agentctl(cluster, *words):
    """Runs agentctl on the leader and returns its output."""
    return cluster.agentctl(cluster.leader(), *words, seconds=samples.BOOT_SECONDS)


class Visitor(threading.Thread):
    """Requests one page after the other. `counts` has the visit counter of each served page."""

    def __init__(self):
        super().__init__(daemon=True)
        self.counts = []
        self._done = threading.Event()

    def __enter__(self):
        self.start()
        return self

    def __exit__(self, *_):
        self._done.set()
        self.join()

    def run(self):
        while not self._done.wait(0.1):
            with contextlib.suppress(OSError, http.client.HTTPException):
                with urllib.request.urlopen(PAGE, timeout=3) as answer:
                    found = re.search(r"visit (\d+)\n", answer.read().decode())
                if found:
                    self.counts.append(int(found[1]))


@contextlib.contextmanager
def counter_never_goes_back(cluster):
    """Visits the web site before, during and after the fault in the `with` block."""
    with Visitor() as visitor:
        cluster.wait_until(lambda: len(visitor.counts) >= 5, 60, "pages are served")
        yield
        cluster.wait_until_online()
        samples.wait_for_state(cluster, "myweb", "running", WEB_SECONDS)
        served = len(visitor.counts)
        cluster.wait_until(lambda: len(visitor.counts) >= served + 3, 60, "pages are served again")
    steps_back = [(before, after) for before, after in zip(visitor.counts, visitor.counts[1:])
                  if after <= before]
    assert not steps_back, f"the visit counter went back: {steps_back}"


def cut_network(cluster, host, seconds):
    """Takes a host's link down for a while. A slowdown lengthens that like the leases."""
    cluster.switch.link(host.number, up=False)
    time.sleep(seconds * SLOWDOWN)  # The duration of the fault.
    cluster.switch.link(host.number, up=True)


class TestReadmeWebSite:
    """The database of the README's web site keeps every acknowledged write.

    Its disk is replicated at first, which is the default, and then local.
    """

    @pytest.fixture(scope="class")
    def cluster(self):
        """A separate cluster, because three outages in a minute degrade a host and move its VMs.

        The README's manifest uses the default of 1 GiB of memory for each VM.
        """
        with Cluster(hosts=3, memory="6 GiB",
                     policy={"recovery.evacuate_degraded_hosts": "false"}) as created:
            created.start_agents()
            created.wait_until_online()
            yield created

    @pytest.fixture(scope="class", autouse=True)
    def web_site(self, cluster):
        """Deploys the web site."""
        samples.apply(cluster, cluster.leader(), samples.readme_manifest(), seconds=WEB_SECONDS)

    @pytest.fixture
    def host(self, cluster):
        """The host of the database."""
        return cluster.host(samples.instances(cluster, "myweb")[DATABASE]["host"])

    def test_a_network_cut_fails_the_database_over_and_loses_no_visit(self, cluster, host):
        with counter_never_goes_back(cluster):
            cut_network(cluster, host, 4)
        assert DATABASE not in qemu_pids_on(host)

    def test_a_change_to_a_local_disk_loses_no_visit(self, cluster):
        with counter_never_goes_back(cluster):
            samples.apply(cluster, cluster.leader(), samples.readme_manifest() + "    disk_mode: local\n",
                          seconds=WEB_SECONDS)
        assert samples.instances(cluster, "myweb")[DATABASE].get("replication") is None

    @pytest.mark.parametrize("seconds", [1, 4])
    def test_a_network_cut_loses_no_visit(self, cluster, host, seconds):
        process = qemu_pids()[DATABASE]
        with counter_never_goes_back(cluster):
            cut_network(cluster, host, seconds)
        assert qemu_pids()[DATABASE] == process, "the VM must keep running"

    def test_a_reboot_loses_no_visit_and_status_explains_the_wait(self, cluster, host):
        with counter_never_goes_back(cluster):
            host.power_cut()
            try:
                samples.wait_until_blocked_on_disk(cluster, DATABASE, host)
                assert DATABASE not in qemu_pids()
            finally:
                cluster.boot(host)
        assert DATABASE in qemu_pids_on(host)


def manifest(name, role, **attributes):
    """The text of a generic resource with the single role `vm`."""
    resource = {"ensure": "running", "vm_mem": "128 MiB", "pool": [SOURCE, TARGET], **attributes,
                "vm": {"image": "mini.qcow2", **role}}
    return json.dumps({"generic": {name: resource}})


def status_row(cluster, instance):
    """The row of an instance in `agentctl status`."""
    return samples.instances(cluster, instance.partition("-")[0])[instance]


def host_of(cluster, instance):
    """The name of the host that has the QEMU process of an instance, or None."""
    return next((host.name for host in cluster.hosts
                 if host.powered and instance in qemu_pids_on(host)), None)


def shell(cluster, instance, command):
    """Runs a command in a guest as soon as the guest is up, and returns the output."""
    def reachable_guest():
        name = host_of(cluster, instance)
        guest = name and samples.ManagedVm(cluster.host(name), instance)
        return guest and guest.answers() and guest
    guest = cluster.wait_until(reachable_guest, samples.BOOT_SECONDS, f"{instance} answers")
    status, output = guest.shell(command)
    assert status == 0, output
    return output.strip()


def write_note(cluster, instance, text):
    """Writes a file to the local disk of an instance."""
    shell(cluster, instance, f"echo {text} >/data/note && sync")


def read_note(cluster, instance):
    """The text from `write_note`. It is empty on a new disk."""
    return shell(cluster, instance, "[ ! -e /data/note ] || cat /data/note")


def write_volume(cluster, instance, text):
    """Writes a line to the start of the second disk of an instance."""
    shell(cluster, instance, f"echo {text} >/dev/vdb && sync")


def read_volume(cluster, instance):
    """The text from `write_volume`, read from the device instead of the guest's cache."""
    return shell(cluster, instance,
                 "echo 3 >/proc/sys/vm/drop_caches && head -c 512 /dev/vdb").strip("\0\n")


def test_a_health_check_works_without_a_start_command(cluster):
    role = {"ip": "10.77.2.1", "health_check": {"run": "true", "interval": "1s", "timeout": "5s"}}
    samples.apply(cluster, cluster.leader(), manifest("probe", {**role, "stateful": False}),
                  "--timeout", "60s")
    cluster.wait_until(lambda: status_row(cluster, "probe-vm-1")["health"] == "passing", 30,
                       "the health check passes")
    agentctl(cluster, "delete", "--yes", "--no-wait", "probe")


def assert_refused(cluster, text, subcommands):
    """Checks that each subcommand rejects the resource `twins` because of a writable disk."""
    file = samples.write(cluster, "twins.yaml", text)
    for subcommand in subcommands:
        options = ["--no-wait"] if subcommand == "apply" else []
        failed = samples.expect_failure(cluster, cluster.leader(), subcommand, file, *options)
        assert "writable disk" in failed.output + failed.errors, failed
    assert samples.resource(cluster, "twins") is None


def test_one_shared_image_for_two_vms_is_refused(cluster):
    role = {"ips": "10.77.2.11-10.77.2.12", "image": samples.shared_image(cluster)}
    assert_refused(cluster, manifest("twins", role, disk_mode="shared"), ["validate", "plan", "apply"])


def test_a_symbolic_link_to_the_shared_image_of_another_vm_is_refused(cluster):
    image, alias = samples.shared_image(cluster), cluster.directory / "alias.qcow2"
    alias.symlink_to(image)
    shutil.copy(f"{image}.yaml", f"{alias}.yaml")
    declared = json.loads(manifest("twins", {"ip": "10.77.2.11", "image": image}, disk_mode="shared"))
    declared["generic"]["twins"]["other"] = {"ip": "10.77.2.12", "image": str(alias)}
    assert_refused(cluster, json.dumps(declared), ["plan", "apply"])


@contextlib.contextmanager
def vm_with_volume(cluster, name, role, backing_files):
    """Starts a VM on SOURCE with a loop device as its second disk, and yields the instance's name.

    `backing_files` maps the name of each host to the file behind its loop device.
    """
    instance = f"{name}-vm-1"
    with contextlib.ExitStack() as devices:
        for host, file in backing_files.items():
            run("truncate", "--size", "1M", str(file))
            device = run("losetup", "--find", "--show", str(file)).strip()
            # The kernel defers detaching until the last close, so a killed test leaks no device.
            devices.enter_context(open(device, "rb"))
            run("losetup", "--detach", device)
            (cluster.host(host).directory / "srv" / instance).symlink_to(device)
        template = samples.write(cluster, "volume.xml", TEMPLATE)
        samples.apply(cluster, cluster.leader(), manifest(name, role, vm_domain=str(template)))
        assert host_of(cluster, instance) == SOURCE
        yield instance


def drain_and_undrain(cluster):
    """Drains SOURCE and puts it back into service. Returns the exit status and output of `drain`."""
    try:
        return 0, agentctl(cluster, "host", "drain", "--yes", SOURCE, "--timeout", "90s")
    except CommandFailed as failed:
        return failed.status, failed.output + failed.errors
    finally:
        agentctl(cluster, "host", "undrain", SOURCE)


def test_a_vm_with_a_volume_that_both_hosts_share_is_live_migrated(cluster):
    files = dict.fromkeys((SOURCE, TARGET), cluster.directory / "san.raw")
    role = {"ip": "10.77.2.21", "stateful": True, "disk_mode": "local"}
    with vm_with_volume(cluster, "san", role, files) as instance:
        write_note(cluster, instance, "local")
        write_volume(cluster, instance, "shared")
        boot = shell(cluster, instance, "cat /proc/sys/kernel/random/boot_id")
        status, output = drain_and_undrain(cluster)
        assert status == 0 and host_of(cluster, instance) == TARGET, output
        assert shell(cluster, instance, "cat /proc/sys/kernel/random/boot_id") == boot
        assert (read_volume(cluster, instance), read_note(cluster, instance)) == ("shared", "local")
        assert samples.retained_disks(cluster, instance) == [], "a migration supersedes no data"
        agentctl(cluster, "delete", "--yes", "san")


@pytest.fixture(scope="module")
def pinned(cluster):
    """A stateless VM whose second disk has the same path on both hosts but is different storage."""
    files = {host: cluster.host(host).directory / "volume.raw" for host in (SOURCE, TARGET)}
    with vm_with_volume(cluster, "lvm", {"ip": "10.77.2.22", "stateful": False}, files) as instance:
        write_volume(cluster, instance, "precious")
        yield instance


def names_other_storage(text, instance):
    """True if `text` explains that the volume of the instance is different on other hosts."""
    words = " ".join(text.split())  # agentctl wraps long lines.
    return "other storage" in words and f"/srv/{instance}" in words


def test_drain_leaves_a_vm_with_a_per_host_volume_in_place(cluster, pinned):
    process = qemu_pids()[pinned]
    preview = agentctl(cluster, "host", "drain", "--dry-run", SOURCE)
    status, output = drain_and_undrain(cluster)
    assert read_volume(cluster, pinned) == "precious", output
    assert qemu_pids_on(cluster.host(SOURCE))[pinned] == process
    assert names_other_storage(preview, pinned), preview
    assert status == 2 and names_other_storage(output, pinned), output


class TestHostFailure:
    """SOURCE loses power while it runs three VMs, and returns after the first three tests."""

    STATELESS, STATEFUL = "cache-vm-1", "ledger-vm-1"

    @pytest.fixture(scope="class", autouse=True)
    def outage(self, cluster, pinned):
        """Writes to the disks, cuts the power and waits for the failover of the stateless VM."""
        samples.apply(cluster, cluster.leader(),
                      manifest("cache", {"ip": "10.77.2.31", "stateful": False}))
        samples.apply(cluster, cluster.leader(),
                      manifest("ledger", {"ip": "10.77.2.32", "disk_mode": "local"}))
        assert [status_row(cluster, name)["empty_after_failover"]
                for name in (self.STATELESS, self.STATEFUL)] == [True, False]
        for instance in (self.STATELESS, self.STATEFUL):
            write_note(cluster, instance, "before")
        assert {self.STATELESS, self.STATEFUL, pinned} <= set(qemu_pids_on(cluster.host(SOURCE)))
        cluster.host(SOURCE).power_cut()
        cluster.wait_until(lambda: host_of(cluster, self.STATELESS) == TARGET, 60,
                           f"{self.STATELESS} fails over")

    def test_a_stateless_vm_fails_over_to_an_empty_disk(self, cluster):
        assert read_note(cluster, self.STATELESS) == ""
        write_note(cluster, self.STATELESS, "after")

    def test_a_stateful_vm_waits_until_its_disk_is_abandoned(self, cluster):
        samples.wait_until_blocked_on_disk(cluster, self.STATEFUL, cluster.host(SOURCE))
        agentctl(cluster, "host", "confirm-lost", cluster.host(SOURCE).name, "--yes")
        samples.expect_failure(cluster, cluster.leader(), "disk", "abandon", self.STATEFUL)  # It needs --yes.
        assert host_of(cluster, self.STATEFUL) is None
        agentctl(cluster, "disk", "abandon", self.STATEFUL, "--yes")
        assert read_note(cluster, self.STATEFUL) == ""
        assert host_of(cluster, self.STATEFUL) == TARGET

    def test_a_vm_does_not_fail_over_to_the_volume_of_another_host(self, cluster, pinned):
        cluster.wait_until(lambda: host_of(cluster, pinned)
                           or names_other_storage(status_row(cluster, pinned)["reason"], pinned),
                           30, f"status explains why {pinned} does not fail over")
        assert host_of(cluster, pinned) is None

    def test_the_returning_host_retains_both_superseded_disks(self, cluster):
        cluster.boot(cluster.host(SOURCE))
        cluster.wait_until_online()
        for instance, stateful in ((self.STATELESS, False), (self.STATEFUL, True)):
            rows = cluster.wait_until(lambda name=instance: samples.retained_disks(cluster, name),
                                      60,
                                      f"the old disk of {instance} is retained")
            assert [(row["host"], row["stateful"]) for row in rows] == [(SOURCE, stateful)]
            assert len(retained_files(cluster.host(SOURCE), instance)) == 1
            assert host_of(cluster, instance) == TARGET

    def test_the_vm_with_the_per_host_volume_restarts_on_its_host(self, cluster, pinned):
        assert read_volume(cluster, pinned) == "precious"
        assert host_of(cluster, pinned) == SOURCE

    def test_disk_restore_brings_the_old_data_back(self, cluster):
        agentctl(cluster, "disk", "restore", self.STATELESS, "--yes")
        assert host_of(cluster, self.STATELESS) == SOURCE
        assert read_note(cluster, self.STATELESS) == "before"
        cluster.wait_until(
            lambda: [row["host"]
                     for row in samples.retained_disks(cluster, self.STATELESS)] == [TARGET],
            30, "the disk that was used since the failover is retained instead")
        agentctl(cluster, "disk", "restore", self.STATELESS, "--yes")
        assert read_note(cluster, self.STATELESS) == "before", "a retry does not undo the restore"

    def test_disk_purge_deletes_only_the_retained_disk_of_that_instance(self, cluster):
        assert len(retained_files(cluster.host(TARGET), self.STATELESS)) == 1
        agentctl(cluster, "disk", "purge", self.STATELESS, "--yes")
        cluster.wait_until(lambda: not samples.retained_disks(cluster, self.STATELESS)
                           and not retained_files(cluster.host(TARGET), self.STATELESS),
                           30, "the retained disk is deleted")
        assert len(retained_files(cluster.host(SOURCE), self.STATEFUL)) == 1
        assert read_note(cluster, self.STATELESS) == "before"

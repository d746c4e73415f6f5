"""A small company moves three libvirt VMs into a cluster, with the commands of the manual.

After each step, clients find every acknowledged row, the appliance's page and the secret in the
TPM. The tests run in order, and each needs the import. `--guests=uefi` takes only one of the VMs.
"""

import concurrent.futures
import re

import pytest
import yaml

from harness import appliances, backups, enclosure, samples
from harness.dhcp import DhcpCluster
from harness.vms import qemu_pids_on

from originals import GUESTS, SECONDS, Appliance


class Office(DhcpCluster, samples.OwnImagesCluster):
    """Three hosts without any image, and a second network with a DHCP server."""

    def __init__(self):
        super().__init__(hosts=3)
        self.serve()

    def plug_front(self, host):
        super().plug_front(host)
        # A health check needs an address in the guest's network.
        host.run("ip", "link", "set", "br1", "address", f"02:00:00:88:00:{host.number:02x}")
        host.run("ip", "address", "add", f"10.88.0.{10 + host.number}/24", "dev", "br1")

    def boot(self, host):
        host.power_on()
        self.plug_front(host)
        host.start_libvirtd()
        self.start_agent(host)


class Site:
    """The current cluster and the guests. The original VMs are on `server`."""

    def __init__(self, kinds):
        self.cluster = Office()
        self.server = self.cluster.host(1)
        self.guests = [GUESTS[kind](self) for kind in kinds]

    def each(self, action):
        """Calls `action` for all guests at once, and returns the results."""
        with concurrent.futures.ThreadPoolExecutor() as pool:
            return list(pool.map(action, self.guests))

    def agentctl(self, *words):
        """Runs a command on the leader."""
        return self.cluster.agentctl(self.cluster.leader(), *words, seconds=2 * SECONDS)

    def hosts_of(self, guest):
        """The hosts that have a QEMU process of the imported VM."""
        return [host for host in self.cluster.hosts
                if host.powered and guest.instance in qemu_pids_on(host)]

    def change(self):
        """Stores new data in every guest."""
        self.each(lambda guest: guest.change())

    def boot_ids(self):
        """Maps each guest to a text that changes when it boots."""
        return {guest.name: guest.boot_id() for guest in self.guests}

    def check(self):
        """Waits until every VM is healthy and could fail over, and then checks its data."""
        def check(guest):
            guest.wait_until_up()

            def is_protected():
                row = guest.row()
                if (row["health"], row["replication"]["state"]) != ("passing", "in_sync"):
                    raise RuntimeError(row)
                return self.hosts_of(guest) == [self.cluster.host(row["host"])]
            self.cluster.wait_until(is_protected, SECONDS, f"{guest.name} is protected", poll=1)
            guest.check()
        self.each(check)


@pytest.fixture(scope="module", name="site")
def site_fixture(request):
    """The first cluster. No VM is defined yet."""
    site = Site(request.config.getoption("guests").split(","))
    yield site
    site.each(lambda guest: guest.finish())
    site.cluster.close()


@pytest.fixture(name="cluster")
def current_cluster(site):
    """The cluster whose logs are saved after a failure."""
    return site.cluster


def test_the_imported_vms_have_the_data_of_their_originals(site, cluster):
    server = site.server

    def move_in(guest):
        guest.define(server)
        guest.wait_until_up()
        guest.change()
        text = cluster.agentctl(server, "import", *guest.import_options, "--template",
                                cluster.directory / f"{guest.name}.template.xml", guest.name)
        print(text)
        declared = yaml.safe_load(text)
        declared["generic"][guest.name]["server"]["health_check"] = guest.health_check
        manifest = samples.write(cluster, f"{guest.name}.yaml", yaml.safe_dump(declared))
        cluster.agentctl(server, "plan", manifest)
        server.virsh("autostart", "--disable", guest.name)
        server.virsh("shutdown", guest.name)
        cluster.wait_until(lambda: "shut off" in server.virsh("domstate", guest.name), SECONDS,
                           f"the original {guest.name} is off", poll=1)
        cluster.agentctl(server, "apply", manifest, seconds=2 * SECONDS)
    site.each(move_in)
    site.check()


def test_a_drain_moves_the_vms_while_they_run(site, cluster):
    site.change()
    boots = site.boot_ids()
    assert all(site.hosts_of(guest) == [site.server] for guest in site.guests)
    site.agentctl("drain", site.server.name)
    assert not qemu_pids_on(site.server)
    site.check()
    assert site.boot_ids() == boots

    # With all VMs back, one power cut hits each of them, the originals and the leader.
    site.agentctl("undrain", site.server.name)
    site.change()
    for guest in site.guests:
        site.agentctl("migrate", guest.instance, "--to", site.server.name)
        assert site.hosts_of(guest) == [site.server]
    site.check()
    assert site.boot_ids() == boots
    cluster.make_leader(site.server)


def test_the_vms_fail_over_after_a_power_cut(site, cluster):
    hosts = {host for guest in site.guests for host in site.hosts_of(guest)}
    assert hosts == {site.server}
    site.change()
    site.server.power_cut()
    site.check()

    cluster.boot(site.server)
    cluster.wait_until_online()
    site.change()
    site.check()
    assert not {guest.name for guest in site.guests} & set(qemu_pids_on(site.server))


def test_the_hung_appliance_is_reset(site, cluster):
    appliance = next((guest for guest in site.guests if isinstance(guest, Appliance)), None)
    if appliance is None:
        pytest.skip("--guests leaves the appliance out")
    site.change()
    boots, earlier = site.boot_ids(), appliances.resets(cluster)
    appliances.hang(appliance.address)
    cluster.wait_until(lambda: appliance.row()["health"] != "passing", SECONDS,
                       "the status reports the appliance", poll=0.5)
    site.check()
    reset, = appliances.resets(cluster)[len(earlier):]
    assert appliance.instance in reset
    assert [name for name, boot in site.boot_ids().items() if boot != boots[name]] == ["gate"]


def test_a_new_cluster_restores_the_vms_from_their_backups(site, cluster):
    nas = enclosure.scratch() / "nas"
    backups.add_repository(cluster, "nas", nas)
    site.change()
    site.each(lambda guest: guest.finish())
    site.each(lambda guest: site.agentctl("backup", "create", guest.name))

    cluster.close()  # The hosts are gone, with their disks, their images and the originals.
    site.cluster = Office()
    backups.add_repository(site.cluster, "nas", nas)
    assert {row["resource"] for row in backups.listed(site.cluster)} == {
        guest.name for guest in site.guests}

    def restore(guest):
        # An admin must accept the imported image, and the original that the declaration names.
        errors = samples.expect_failure(site.cluster, site.cluster.leader(), "backup", "restore",
                                        guest.name, seconds=SECONDS).errors
        print(errors)
        assert "the backup uses the libvirt VM " in errors
        token = re.search(r"--accept (\w+)", errors)[1]
        site.agentctl("backup", "restore", guest.name, "--accept", token, "--yes")
    site.each(restore)
    site.check()

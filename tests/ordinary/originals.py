"""Three plain libvirt VMs, as virt-install would define them, and their clients.

The clients run outside all hosts, and use only the network. Each class has the VM's `name`, the
options of its import, the `health_check` that its administrator adds, and these methods:

    wait_until_up   waits until the guest serves
    change          stores new data, so that an outdated copy is noticed
    check           asserts that the guest has all data that it has acknowledged
    boot_id         a text that changes with each boot
"""

import contextlib
import secrets
import shutil

import psycopg2

from harness import appliances, disks, samples, writers

SECONDS = 300  # Three emulated guests may boot on two busy cores.

DOMAIN = """\
<domain type='{type}'>
  <name>{name}</name>
  <memory unit='MiB'>256</memory>
  {os}
  <features><acpi/><apic/></features>
  <devices>{devices}<serial type='pty'/></devices>
</domain>
"""
MACHINE = "<type arch='x86_64' machine='q35'>hvm</type><boot dev='hd'/>"
AGENT = "<channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>"


def interface(bridge, mac):
    """The XML of a network interface."""
    return (f"<interface type='bridge'><source bridge='{bridge}'/><mac address='{mac}'/>"
            "<model type='virtio'/></interface>")


class Original:
    """What the three VMs have in common. `shop.cluster` is the current cluster."""

    name, files, devices, health_check, import_options = "", (), "", {}, ()
    os = f"<os>{MACHINE}</os>"

    def __init__(self, shop):
        self.shop = shop
        self.instance = f"{self.name}-server-1"

    def define(self, host):
        """Defines the VM with autostart, and starts it."""
        (host.directory / "lib" / "images").mkdir(exist_ok=True)
        devices = self.devices
        for letter, file in zip("abc", self.files):
            shutil.copy(disks.DIRECTORY / file, host.directory / "lib" / "images")
            devices += ("<disk type='file' device='disk'><driver name='qemu' type='qcow2'/>"
                        f"<source file='/var/lib/libvirt/images/{file}'/>"
                        f"<target dev='vd{letter}' bus='virtio'/></disk>")
        cluster = self.shop.cluster
        host.virsh("define", samples.write(cluster, f"{self.name}.xml", DOMAIN.format(
            type=cluster.virtualization, name=self.name, os=self.os, devices=devices)))
        host.virsh("autostart", self.name)
        host.virsh("start", self.name)

    def row(self):
        """The row of the imported VM in `agentctl status`."""
        return samples.instances(self.shop.cluster, self.name)[self.instance]

    def finish(self):
        """Stops changing the data."""


class RowWriter(writers.Writer):
    """Commits one row for each record."""

    ERRORS = (psycopg2.Error,)
    pause = 0.2

    def connect(self):
        # The keepalives end a query whose host has lost power.
        connection = psycopg2.connect(
            host=Debian.address, user="postgres", connect_timeout=10, tcp_user_timeout=10000,
            keepalives_idle=2, keepalives_interval=2)
        connection.autocommit = True
        return contextlib.closing(connection)

    def query(self, text):
        """Returns the first column of a query's result."""
        with self.connect() as connection, connection.cursor() as cursor:
            cursor.execute(text)
            return [row[0] for row in cursor]

    def write(self, connection, number):
        connection.cursor().execute("INSERT INTO numbers VALUES (%s)", (number,))

    def stored(self):
        return set(self.query("SELECT number FROM numbers"))


class Debian(Original):
    """Debian with systemd, and PostgreSQL on a second disk. A client writes all the time."""

    name, address = "db", "10.77.6.10"
    files = ("debian.qcow2", "debian-data.qcow2")
    devices = interface("br0", "52:54:00:ab:cd:01") + AGENT + "<graphics type='vnc'/>"
    health_check = {"tcp": 5432}

    def __init__(self, shop):
        super().__init__(shop)
        self._writer = RowWriter(shop.cluster)

    def wait_until_up(self):
        def answers():
            try:
                return self._writer.query("SELECT 1")
            except psycopg2.OperationalError as error:
                raise OSError(error) from error
        self.shop.cluster.wait_until(answers, SECONDS, "PostgreSQL answers", poll=1)

    def change(self):
        if not self._writer.is_alive():
            self._writer.query("CREATE TABLE numbers (number int PRIMARY KEY); SELECT 1")
            self._writer.start()
        self._writer.wait_for_writes(SECONDS)

    def check(self):
        acknowledged = set(self._writer.acknowledged.copy())
        assert acknowledged and not acknowledged - self._writer.stored()

    def boot_id(self):
        return self._writer.query("SELECT pg_postmaster_start_time()")

    def finish(self):
        if self._writer.is_alive():
            self._writer.__exit__()


class SmallGuest(Original):
    """A guest of harness.disks, with a new text in each of its `places` after every change."""

    address, places = "", ()
    health_check = {**appliances.HTTP, "interval": "2s"}

    def __init__(self, shop):
        super().__init__(shop)
        self.texts = {}

    def wait_until_up(self):
        disks.wait_until_up(self.shop.cluster, self.address, SECONDS)

    def change(self):
        self.texts = {place: secrets.token_hex(16) for place in self.places}
        for place, text in self.texts.items():
            disks.write(self.address, place, text)

    def check(self):
        assert {place: disks.read(self.address, place) for place in self.places} == self.texts

    def boot_id(self):
        return appliances.boot_id(self.address)


class Appliance(SmallGuest):
    """A guest without an agent that serves a page.

    Its first interface uses DHCP, and gets the health check. It configures the second one itself.
    """

    name, address, places = "gate", "10.77.6.20", (disks.FILE,)
    files = (disks.APPLIANCE,)
    devices = interface("br1", "52:54:00:ab:cd:02") + interface("br0", "52:54:00:4d:06:14")
    import_options = ("--ip", "dhcp,unmanaged")

    def check(self):
        super().check()
        lease = self.row()["address"]
        assert lease.startswith("10.88.0.")
        assert disks.read(lease, disks.FILE) == self.texts[disks.FILE]


class Uefi(SmallGuest):
    """A UEFI guest with a secret in its TPM, and a UEFI variable of its own."""

    name, address, places = "vault", "10.77.6.30", (disks.TPM, disks.VARIABLE, disks.FILE)
    files = (disks.UEFI,)
    os = (f"<os firmware='efi'>{MACHINE}"
          "<firmware><feature enabled='no' name='secure-boot'/></firmware></os>")
    devices = (interface("br0", "52:54:00:4d:06:1e") + AGENT
               + "<tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm>")


GUESTS = {"debian": Debian, "appliance": Appliance, "uefi": Uefi}

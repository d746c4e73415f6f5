"""The services of `standby` and `recovery`, and their clients.

A service has the name of its `resource`, an image directory, a manifest, and clients like those of
harness.writers. The first client is timed, and the last one writes directly to the database.
"""

import contextlib
import json
import socket
import subprocess
import sys

from bench_harness import IMAGES, REPOSITORY, RESOURCE, UP_SECONDS
from harness import disks, samples
from harness.writers import Visitors, Writer

CONNECT_SECONDS = 0.1  # TCP would repeat its attempt only after a second.
# A request waits up to 3 s for lost VMs, without using a CPU. The next ones must not wait for it.
VISITOR_SLOTS = 12


def wait_until_protected(cluster, resource):
    """Waits until all VMs are healthy, with replicas and prepared standbys. Returns their rows."""
    def protected():
        rows = samples.instances(cluster, resource)
        return all(row["health"] == "passing" and samples.is_protected(row)
                   and not (row.get("standby") or {}).get("reason")
                   for row in rows.values()) and rows
    return cluster.wait_until(protected, UP_SECONDS, f"{resource} can fail over", poll=0.5)


def resumed_at(client, cut_at):
    """Returns when the client's outage ended. A reply may have been on its way at the cut."""
    times = [cut_at, *sorted(at for at in client.acknowledged.copy().values() if at > cut_at)]
    return max(zip(times, times[1:]), key=lambda gap: gap[1] - gap[0])[1]


class RedisWriter(Writer):
    """Adds each record to a set in the web example's database."""

    pause = 0.05
    password = "of-the-benchmark"

    def connect(self, seconds=CONNECT_SECONDS):
        connection = socket.create_connection(("10.77.1.20", 6379), seconds)
        connection.settimeout(max(seconds, 1))
        connection.sendall(f"AUTH {self.password}\r\n".encode())
        if connection.recv(256) != b"+OK\r\n":
            raise ConnectionError("Redis has refused the password")
        return connection

    def write(self, connection, number):
        connection.sendall(f"SADD numbers {number}\r\n".encode())
        if connection.recv(256) != b":1\r\n":
            raise ConnectionError("Redis has refused the write")

    def stored(self):
        with self.connect(30) as connection, connection.makefile() as lines:
            connection.sendall(b"SMEMBERS numbers\r\nQUIT\r\n")
            return {int(line) for line in lines if line.strip().isdigit()}


class RowWriter(Writer):
    """Commits one row for each record."""

    pause = 0.1

    def __init__(self, cluster):
        super().__init__(cluster)
        import psycopg2  # pylint: disable=import-outside-toplevel  (the benchmark installs it)
        self._driver, self.ERRORS = psycopg2, (OSError, psycopg2.Error)
        self._query("CREATE TABLE numbers (number int PRIMARY KEY); SELECT 1")

    def _open(self, **options):
        connection = self._driver.connect(host=Debian.address, user="postgres", connect_timeout=30,
                                          **options)
        connection.autocommit = True
        return contextlib.closing(connection)

    def _query(self, text):
        with self._open() as connection, connection.cursor() as cursor:
            cursor.execute(text)
            return {row[0] for row in cursor}

    def connect(self):
        socket.create_connection((Debian.address, 5432), CONNECT_SECONDS).close()
        # These options end a query whose host has lost power.
        return self._open(tcp_user_timeout=1000, keepalives_idle=1, keepalives_interval=1)

    def write(self, connection, number):
        connection.cursor().execute("INSERT INTO numbers VALUES (%s)", (number,))

    def stored(self):
        return self._query("SELECT number FROM numbers")


class Web:
    """The web example. One of its servers is lost together with the database."""

    resource = RESOURCE

    @staticmethod
    def images():
        return disks.directory_with(IMAGES / "web.qcow2")

    @staticmethod
    def manifest(standby):
        text = samples.WEB_EXAMPLE.read_text(encoding="utf-8") + f"    database_password: {RedisWriter.password}\n"
        return text if standby else text.replace(", standby: true", "")

    @staticmethod
    def clients(cluster):
        return [Visitors(cluster, slots=VISITOR_SLOTS), RedisWriter(cluster)]


class WebAtFixedAddresses(Web):
    """The same without address space randomization in the guests.

    QEMU's emulation would otherwise translate a program again at each start, which no CPU does.
    """

    @staticmethod
    def images():
        directory = Web.images()
        sidecar = directory / "web.qcow2.yaml"
        text = (IMAGES / sidecar.name).read_text(encoding="utf-8")
        sidecar.write_text(text.replace('cmdline: "', 'cmdline: "norandmaps '), encoding="utf-8")
        return directory


class Debian:
    """The guest `postgres` of tests/disks/build, whose role starts Debian's own unit."""

    resource, address = "shop", "10.77.6.10"

    @staticmethod
    def build():
        """Installs the client's packages, and builds the image."""
        for command in (["tests/install", "tests/ordinary/packages"],
                        ["resources/images/build", "--for-tests", IMAGES, "mini"],
                        ["tests/disks/build", IMAGES, "postgres"]):
            subprocess.run(command, cwd=REPOSITORY, stdout=sys.stderr, check=True)

    @staticmethod
    def images():
        return disks.directory_with(disks.DIRECTORY / "postgres.qcow2")

    @classmethod
    def manifest(cls, standby):
        role = {"ip": cls.address, "image": "postgres.qcow2",
                "volumes": {"data": {"size": "256M", "mount": "/var/lib/postgresql"}},
                "scsi_disks": "none",  # The image has no SCSI modules.
                "start": "systemctl start postgresql@15-main", "health_check": {"tcp": 5432},
                **({"standby": True} if standby else {})}
        return json.dumps({"generic": {cls.resource: {
            "ensure": "running", "vm_mem": "384 MiB", "database": role}}})

    @staticmethod
    def clients(cluster):
        return [RowWriter(cluster)]

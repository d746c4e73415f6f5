"""A real Ceph cluster from Debian's packages: one monitor and one OSD, with cephx and no manager.

    with Cluster(hosts=3) as cluster, Ceph(cluster.network.control) as ceph:
        cluster.settings = ceph.settings()
        cluster.start_agents()

The daemons run in the enclosure and not on a host, so they survive every fault of a host. A host
whose link is cut loses Ceph as well. The packages are listed in tests/system/storage/packages.
"""

import json
import shutil
import signal
import subprocess
import uuid

from . import enclosure
from .network import run

POOL, USER = "vms", "cierzo"

CONFIGURATION = """\
[global]
fsid = {fsid}
mon host = [v2:{address}:3300,v1:{address}:6789]
public addr = {address}
cluster addr = {address}
keyring = {directory}/keyring
run dir = {directory}
crash dir = {directory}
admin socket =
mon cluster log file = {directory}/cluster.log
osd pool default size = 1
osd pool default pg autoscale mode = off
osd crush chooseleaf type = 0
auth allow insecure global id reclaim = false
# The read lease of a placement group lasts 80 % of this, and must outlast freeze(). A request that
# finds it expired makes the group "laggy" until a second OSD answers, and there is none. See
# https://github.com/ceph/ceph-container/issues/1682.
osd heartbeat grace = 3600
[mon]
mon data = {directory}/mon
mon data avail crit = 1
log file = {directory}/mon.log
[osd]
osd data = {directory}/osd
log file = {directory}/osd.log
osd objectstore = {store}
memstore device bytes = 2147483648
bluestore block size = 4294967296
bluestore block create = true
osd class update on start = false
[client]
log file = /dev/null
"""


class Ceph:
    """A running Ceph cluster with the pool POOL, which the user USER may use. It starts in 10 s.

    address   an address of the enclosure that the hosts can reach
    store     "bluestore" writes to a file and flushes it; "memstore" keeps the data in memory
    """

    def __init__(self, address, store="bluestore"):
        if not shutil.which("ceph-osd"):
            raise RuntimeError("Ceph is missing: install tests/system/storage/packages")
        self.address = address
        self.directory = enclosure.scratch() / "ceph"
        self.keyring = self.directory / f"{USER}.keyring"  # It has only the key of USER.
        self._conf = self.directory / "ceph.conf"
        self._daemons = []
        for part in ("mon", "osd"):
            (self.directory / part).mkdir(parents=True)
        self._conf.write_text(CONFIGURATION.format(
            fsid=uuid.uuid4(), address=address, directory=self.directory, store=store), "utf-8")
        try:
            self._create_keys()
            self.run("ceph-mon", "-i", "a", "--mkfs")
            self._start("ceph-mon", "a")
            osd = str(uuid.uuid4())
            self.run("ceph", "osd", "new", osd)
            self.run("ceph-osd", "-i", "0", "--mkfs", "--osd-uuid", osd, "--no-mon-config")
            self._start("ceph-osd", "0")
            self.run("ceph", "osd", "pool", "create", POOL, "8")
            self.run("rbd", "pool", "init", POOL)
        except BaseException:
            self.close()
            raise

    def _create_keys(self):
        everything = str(self.directory / "keyring")
        run("ceph-authtool", "-C", str(self.keyring), "-g", "-n", f"client.{USER}",
            "--cap", "mon", "profile rbd", "--cap", "osd", f"profile rbd pool={POOL}")
        run("ceph-authtool", "-C", everything, "--import-keyring", str(self.keyring))
        for name, mon in (("mon.", "allow *"), ("client.admin", "allow *"),
                          ("osd.0", "allow profile osd")):
            run("ceph-authtool", everything, "-g", "-n", name, "--cap", "mon", mon,
                "--cap", "osd", "allow *")

    def _start(self, program, name):
        with open(self.directory / f"{program}.out", "ab") as log:
            self._daemons.append(subprocess.Popen(
                [program, "--conf", self._conf, "-f", "-i", name], stdin=subprocess.DEVNULL,
                stdout=log, stderr=log, start_new_session=True,
                cwd="/"))  # Debian 13's OSD finds its plugins by a relative path.

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self.close()

    def close(self):
        """Kills the daemons and deletes the data."""
        for daemon in self._daemons:
            daemon.kill()
            daemon.wait()
        shutil.rmtree(self.directory, ignore_errors=True)

    def settings(self, **changes):
        """The `ceph` section of agentd.yaml, with `changes` applied to its keys."""
        keys = {"monitors": [self.address], "pool": POOL, "user": USER,
                "keyring": str(self.keyring), **changes}
        return f"ceph: {json.dumps(keys)}"

    def run(self, program, *words):
        """Runs one of Ceph's programs as the administrator, and returns its stdout."""
        return run(program, "--conf", str(self._conf), *[str(word) for word in words])

    def images(self):
        """The names of the images in the pool."""
        return self.run("rbd", "ls", POOL).split()

    def save_logs(self, directory):
        """Copies the daemons' logs to `directory`."""
        directory.mkdir(parents=True, exist_ok=True)
        for log in (*self.directory.glob("*.log"), *self.directory.glob("*.out")):
            shutil.copy(log, directory)

    def freeze(self):
        """Stops the daemons, so that every request hangs as if Ceph were unreachable."""
        for daemon in self._daemons:
            daemon.send_signal(signal.SIGSTOP)

    def thaw(self):
        """Continues the daemons."""
        for daemon in self._daemons:
            daemon.send_signal(signal.SIGCONT)

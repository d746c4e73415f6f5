"""`agentctl backup` for tests, a small resource to back up, and a real S3 server."""

import contextlib
import json
import os
import re
import shutil
import subprocess
import urllib.request

from . import enclosure, samples
from .cluster import BUILD, REPOSITORY, CommandFailed
from .replication import Instance
from .waiting import wait_until

PASSWORD = "correct horse battery staple"
SECONDS = 300
MINIO = BUILD / "minio" / "bin" / "minio"  # From tests/install-conda.


def backup(cluster, *words, host=None):
    """Runs `agentctl backup`, and returns its JSON. Raises CommandFailed on failure."""
    return json.loads(cluster.agentctl(host or cluster.leader(), "--output", "json", "backup",
                                       *words, seconds=SECONDS))


def failure(cluster, *words):
    """Runs an `agentctl backup` that must fail, and returns its standard error."""
    try:
        answer = backup(cluster, *words)
    except CommandFailed as failed:
        return failed.errors
    raise AssertionError(f"agentctl backup {words} should have failed: {answer}")


@contextlib.contextmanager
def nas():
    """Yields a directory with a file system of its own. The hosts that boot afterward share it."""
    directory = enclosure.scratch() / "export"
    directory.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", directory], check=True)
    try:
        yield directory
    finally:
        subprocess.run(["umount", "--lazy", directory], check=True)
        directory.rmdir()


def add_repository(cluster, name, url, *options, password=PASSWORD, allow_local=True):
    """Creates or adds a repository. The hosts share the root file system, which needs the option."""
    file = samples.write(cluster, "password", password + "\n")
    options += ("--allow-local",) * allow_local
    return backup(cluster, "repo", "add", name, url, "--password-file", file, *options)


def listed(cluster, *words):
    """The rows of `agentctl backup list`, oldest first."""
    return backup(cluster, "list", *words)["backups"]


def jobs(cluster, host=None):
    """The rows of `agentctl job list` that use a repository."""
    view = cluster.agentctl(host or cluster.leader(), "--output", "json", "job", "list",
                            seconds=SECONDS)
    return [row for row in json.loads(view)["jobs"] if row["repository"]]


def job(cluster, job_id):
    """A job's row in `agentctl job list`."""
    return next(row for row in jobs(cluster) if row["id"] == job_id)


def begin(cluster, *words, step):
    """Creates a job, waits until the step has made progress, and returns the job's ID."""
    job_id = backup(cluster, *words, "--no-wait")["job"]["id"]

    def in_step():
        row = job(cluster, job_id)
        assert row["state"] in ("waiting", "running"), row
        return row["message"].startswith(step) and row["done_bytes"] > 0
    cluster.wait_until(in_step, SECONDS, f"job {job_id} is {step}", poll=0.02)
    return job_id


def ended(cluster, job_id):
    """Waits until a job has ended, and returns its row."""
    return cluster.wait_until(
        lambda: (row := job(cluster, job_id))["state"] in ("succeeded", "failed", "canceled") and row,
        SECONDS, f"job {job_id} has ended")


def restic(url, *words):
    """The command line and the environment of plain restic, as arguments for subprocess."""
    return {"args": ["restic", "--no-cache", "-r", str(url), *[str(word) for word in words]],
            "env": {**os.environ, "RESTIC_PASSWORD": PASSWORD}}


def create(cluster, resource, *options):
    """Makes a backup. Returns its job, and in it as `notes` the output, which says how it was made."""
    row = backup(cluster, "create", resource, *options)["job"]
    return {**row, "notes": "\n".join(row["output"])}


def restore_without_cierzo(cluster, url, backup_id, name):
    """Runs the commands of the manual, and returns the path of the raw disk."""
    guide = (REPOSITORY / "docs" / "guides" / "backups.md").read_text("utf-8")
    script = re.search(r"### Without Cierzo.*?```sh\n(.*?)```", guide, re.DOTALL)[1]
    for example, value in (("/mnt/nas/backups", str(url)), ("3fa9c1d2", backup_id),
                           ("myweb-database-1", name)):
        script = script.replace(example, value)
    directory = cluster.directory / f"{backup_id}.{name}"
    directory.mkdir()
    subprocess.run(["sh", "-ec", script], cwd=directory, check=True,
                   env={**restic(url)["env"], "RESTIC_CACHE_DIR": str(directory / "cache")})
    return directory / "disk.raw"


def leftovers(cluster):
    """The work directories and the test VMs on all powered hosts."""
    return [left for host in cluster.hosts if host.powered for left in (
        *host.directory.glob("cierzo/state/disks/backup/*"),
        *host.directory.glob("cierzo/state/backup/captures/*"),
        *[name for name in host.virsh("list", "--name").split() if name.startswith("verify.")])]


def scratch_file_modes(host):
    """The octal modes of the files in which QEMU saves the blocks that are overwritten during a backup."""
    return set(host.run("find", host.directory / "cierzo/state/disks", "-ignore_readdir_race",
                        "-name", "cierzo@scratch-*", "-printf", "%m ").split())


class Store(Instance):
    """A resource with one stateful VM, whose service loads `table` into memory when it starts.

    Without that file the running service stays healthy, but a backup of it does not serve.
    """

    def __init__(self, cluster, name="db", table="/store/table"):
        super().__init__(cluster, f"{name}-vm-1")
        self.resource, self.table = name, table

    def apply(self, address, policy=None, **changes):
        """Declares the resource, and waits until it runs."""
        role = {"ip": address, "image": "mini.qcow2", "stateful": True,
                "volumes": {"store": {"size": "32M", "mount": "/store"}},
                "start": f"[ -e /data/created ] || echo 1 | tee /data/created >{self.table}; "
                         f"cat {self.table} >/run/table; true",
                "health_check": {"run": "test -s /run/table", "interval": "500ms"}, **changes}
        resource = {"ensure": "running", "vm_mem": "128 MiB",
                    "vm": {key: value for key, value in role.items() if value is not None},
                    **({"backup": policy} if policy else {})}
        samples.apply(self.cluster, self.cluster.leader(),
                      json.dumps({"generic": {self.resource: resource}}))
        return self

    def write(self, text):
        """Writes to both disks without a flush, so only a freeze brings it into a backup."""
        self.shell(f"echo {text} >{self.table}; echo {text} >/data/created")

    def read(self):
        """What `write` has written. Both disks must agree."""
        table, root = self.shell(f"cat {self.table} /data/created").split()
        assert table == root
        return table

    def summary(self):
        """The resource's `backup` in `agentctl status`."""
        return samples.resource(self.cluster, self.resource)["backup"]


class S3:
    """A MinIO server in the enclosure, where it survives every fault of a host.

    While it exists, its credentials are in the environment, where agentctl and restic find them.
    """

    def __init__(self, address):
        if not MINIO.exists():
            raise RuntimeError("MinIO is missing: run tests/install-conda build/minio minio-server")
        self._endpoint = f"http://{address}:9000"
        self._directory = enclosure.scratch() / "minio"
        self._process = None
        self.url = f"s3:{self._endpoint}/backups"
        os.environ.update(AWS_ACCESS_KEY_ID="cierzo-test", AWS_SECRET_ACCESS_KEY="not-a-secret")

    def __enter__(self):
        self._directory.mkdir()
        self.start()
        return self

    def __exit__(self, *_):
        self.stop()
        shutil.rmtree(self._directory)
        del os.environ["AWS_ACCESS_KEY_ID"], os.environ["AWS_SECRET_ACCESS_KEY"]

    def start(self):
        """Starts the server on its earlier data."""
        self._process = subprocess.Popen(
            [MINIO, "server", "--quiet", "--address", ":9000", self._directory],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL,
            env={"HOME": str(enclosure.scratch()), "MINIO_UPDATE": "off", "MINIO_BROWSER": "off",
                 "MINIO_ROOT_USER": os.environ["AWS_ACCESS_KEY_ID"],
                 "MINIO_ROOT_PASSWORD": os.environ["AWS_SECRET_ACCESS_KEY"]})

    def wait_until_ready(self):
        """Waits until the server answers. Its address exists only while a cluster does."""
        direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        wait_until(lambda: direct.open(f"{self._endpoint}/minio/health/cluster", timeout=2), 60,
                   "MinIO is ready")

    def stop(self):
        """Kills the server."""
        self._process.kill()
        self._process.wait()

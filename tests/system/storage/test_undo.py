"""Whatever gives up data is refused, or is undone with the guest's data.

Every command, and every route but GET, must be in one of three groups: UNDONE, FINAL or HARMLESS.
The tests share a cluster with the defaults of `cluster init`, and one VM with a volume.
"""

import json
import re
import shlex
import uuid

import pytest

from harness import backups, samples, snapshots
from harness.cluster import REPOSITORY, SOCKET
from harness.joined import JoinedCluster
from harness.replication import Instance

ADDRESS = "10.77.8.1"


def names(text):
    """The set of the names between the commas."""
    return {" ".join(name.split()) for name in text.split(",")}


UNDONE = set()  # `covers` fills it.

# Removing data is the purpose of these, of `delete --purge` and of `stop --ignore-missing-disk`.
# `cluster set` removes retained disks if it shortens `retention.period`.
FINAL = names("""
    disk purge, DELETE /disks/*, backup prune, backup delete, POST /backups/prune,
    DELETE /backups/*, image delete, DELETE /images/*,
    snapshot delete, DELETE /resources/*/snapshots/*, cluster set, POST /cluster/settings""")

# These give up no stateful disk, snapshot or backup. A program in a guest may still change its files.
HARMLESS = names("""
    plan, validate, get, convert, type list, puppet-module, import, create, list, clone, start, stop, restart,
    reset, migrate, autoscale simulate, retry, undelete, lab cards, status, ui, doctor, top, describe,
    events, audit, inventory, job list, job show, job cancel, notify add, notify list,
    notify test, notify remove, logs, exec, cp, console, image list, image import, image build, network list,
    network add, network set, network remove, host list, host drain, host undrain, host upgrade, host handover,
    host invite, host join, host add, host set, host replace, host rotate-key, host remove, host confirm-lost,
    rebalance, maintenance, selftest, leader handover, cluster shutdown, cluster init, cluster upgrade,
    cluster recover, keygen, token create, token list, token revoke, cloud add, cloud list, cloud remove,
    backup create, backup list, backup verify, backup extract, backup repo add, backup repo list,
    backup repo remove, backup repo unlock, backup repo password, snapshot create, snapshot list, disk list,
    disk scrub, catalog export, drill, version, help,

    POST /images, POST /images/import, POST /images/build, POST /host/reload-key, POST /plan,
    POST /plan/manifest, POST /plan/settings/*, POST /plan/host-loss, POST /instances, POST /resources/*/undelete,
    POST /resources/*/stop, POST /resources/*/start, POST /resources/*/retry, POST /resources/*/clone,
    POST /resources/*/snapshots, POST /resources/*/rehearse, POST /resources/*/drill,
    POST /instances/*/start, POST /instances/*/stop, POST /instances/*/restart, POST /instances/*/reset,
    POST /instances/*/migrate, POST /instances/*/exec, POST /instances/*/logs, POST /instances/*/console,
    POST /disks/scrub, POST /backups/repositories, DELETE /backups/repositories/*, POST /backups,
    POST /backups/verify, POST /backups/extract, POST /selftest, POST /jobs/*/cancel, PUT /jobs/*/input,
    POST /jobs/*/directory, POST /clouds, DELETE /clouds/*, DELETE /cluster/invitations,
    POST /hosts/drain, POST /hosts/handover, POST /hosts/upgrade, POST /hosts/change,
    POST /host/cancel-migrations, POST /rebalance, POST /maintenance, POST /leader/handover,
    POST /hosts/confirm-lost, PUT /networks/*, DELETE /networks/*, POST /cluster/shutdown,
    POST /cluster/invitations, POST /cluster/join, POST /cluster/recover, POST /cluster/upgrade,
    POST /login/link, POST /login,
    DELETE /session, POST /tokens, DELETE /tokens/*, POST /notifications, DELETE /notifications/*,
    POST /notifications/*/test""")


def covers(text):
    """Names the commands and the routes that a test takes."""
    UNDONE.update(names(text))
    return lambda test: test


def test_every_command_and_route_is_classified():
    """Other tests keep the reference pages equal to the programs' tables."""
    commands, routes = ((REPOSITORY / "docs/reference" / page).read_text("utf-8")
                        for page in ("agentctl.md", "http-api.md"))
    existing = re.findall(r"^### (.*)", commands, re.M) + [
        method + re.sub(r"\{\w+\}", "*", path)
        for method, path in re.findall(r"^\| `(?!GET)([A-Z]+ )/v1(\S+)`", routes, re.M)]
    assert sorted(existing) == sorted([*UNDONE, *FINAL, *HARMLESS])


class Database(backups.Store):
    """The VM, and the steps that the tests share."""

    def run(self, *words):
        """Runs agentctl without a terminal."""
        return self.cluster.agentctl(self.cluster.leader(), *words, seconds=samples.BOOT_SECONDS)

    def refusal(self, *words):
        """Returns the error of a command that must fail."""
        return samples.expect_failure(self.cluster, self.cluster.leader(), *words).errors

    def curl(self, method, path, *options):
        """Returns the JSON of a response."""
        return json.loads(self.cluster.leader().run("curl", "-s", "--unix-socket", SOCKET, "-X", method,
                                                    *options, f"http://agent/v1{path}"))

    def manifest(self, *settings):
        """Returns a file with the changed manifest."""
        return samples.write(self.cluster, "changed.yaml", self.run("set", "db", *settings, "--new-disks", "--print"))

    def check_refusals(self, *words):
        """The command needs --yes, and fails even with that option while the resource is protected."""
        process = self.pid()
        shown = self.refusal(*words)
        assert "--yes" in shown and re.search(r"db-vm-\d (gives up|has): .*\d [KMG]iB\).*backup", shown), shown
        self.run("set", "db", "protected=true")
        assert "db is protected" in self.refusal(*words, "--yes")
        self.run("set", "db", "protected=")
        assert self.pid() == process

    def undo(self, command):
        """Runs a command that agentctl has printed, and answers its question."""
        words = shlex.split(command)[1:]
        self.run(*words, *([] if words[0] == "undelete" else ["--yes"]))

    def give_up(self, *words):
        """Runs a command, and returns the command that undoes it."""
        return re.search(r"to undo it, run: (.*)", self.run(*words, "--yes"))[1]


@pytest.fixture(scope="module", name="deployed")
def deployed_fixture():
    """The VM has the snapshot `first`, and a backup of the same content."""
    with JoinedCluster(2) as cluster:
        cluster.add_mini_image().add_mini_image("next").form()
        db = Database(cluster).apply(ADDRESS)
        db.wait_until_in_sync()
        db.write("first")
        snapshots.snapshot(cluster, "create", "db", "first")
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        backups.create(cluster, "db")
        yield db


@pytest.fixture(name="db")
def db_fixture(deployed):
    """The VM with new data on both disks. It must have that data again after the test."""
    deployed.wait_until_in_sync()
    deployed.write(text := uuid.uuid4().hex)
    deployed.shell("sync")
    yield deployed
    assert deployed.read() == text


@covers("delete, DELETE /resources/*")
def test_a_deletion_is_undone_although_another_resource_has_had_the_name(db):
    db.check_refusals("delete", "db")
    undo = db.give_up("delete", "db")
    assert not db.hosts()
    assert db.apply(ADDRESS).read() == "1" and not snapshots.listed(db.cluster, "db")
    assert "another resource has the name" in db.refusal(*undo.split()[1:])
    db.run("delete", "db", "--purge", "--yes")
    db.undo(undo)


@covers("DELETE /resources/*")
def test_a_deletion_by_a_program_is_undone_at_once(db):
    db.undo(db.curl("DELETE", "/resources/db")["changes"][0]["undo"])


@covers("snapshot rollback, POST /resources/*/snapshots/rollback")
def test_a_rollback_to_a_snapshot_from_before_the_deletions_is_undone(db):
    db.check_refusals("snapshot", "rollback", "db", "first")
    db.run("snapshot", "rollback", "db", "first", "--yes")
    assert db.read() == "first"
    db.run("snapshot", "rollback", "db", "undo-1", "--yes", "--no-undo")


@covers("backup restore, POST /backups/restore, disk restore, POST /disks/restore")
def test_a_restore_is_undone(db):
    db.check_refusals("backup", "restore", "db")
    db.run("backup", "restore", "db", "--yes")
    assert db.read() == "first"
    undo = samples.undo_of_restore(db.cluster, db.name)
    db.check_refusals(*undo)
    db.run(*undo, "--yes")


@covers("apply, POST /apply")
@pytest.mark.parametrize("settings", [
    ["volumes="], ["image=next.qcow2"], ["vm.stateful=false", "volumes="]], ids=" ".join)
def test_a_change_of_the_manifest_is_undone(db, settings):
    words = ("apply", db.manifest(*settings), "--new-disks")
    process = db.pid()
    db.check_refusals(*words)
    undo = db.give_up(*words, "--no-wait")
    db.cluster.wait_until(lambda: not db.hosts() or db.pid() != process, 60, "the VM has ended")
    db.undo(undo)


@pytest.mark.parametrize("ensure", ["absent", "running"])
def test_a_manifest_without_the_role_is_undone(db, ensure):
    resource = {"ensure": ensure, "vm_mem": "128M", "other": {"ip": "10.77.8.2", "image": "mini.qcow2"}}
    file = samples.write(db.cluster, "other.yaml", json.dumps({"generic": {"db": resource}}))
    db.check_refusals("apply", file, "--new-disks")
    undo = db.give_up("apply", file, "--new-disks")
    db.cluster.wait_until(lambda: not db.hosts(), 60, "the VM has ended")
    db.undo(undo)


@covers("scale, POST /resources/*/scale")
def test_a_scale_in_is_undone(db):
    db.apply(None, ips=f"{ADDRESS}-10.77.8.2")
    second = Instance(db.cluster, "db-vm-2")
    second.shell("echo second >/store/note")
    db.check_refusals("scale", "db", "vm=1")
    undo = db.give_up("scale", "db", "vm=1")
    db.cluster.wait_until(lambda: samples.retained_disks(db.cluster, second.name), 60, "its disk is retained")
    assert not second.hosts()
    db.undo(undo)
    assert second.shell("cat /store/note") == "second"
    db.apply(ADDRESS)


def test_a_program_gives_up_no_data_without_confirming_it(db):
    db.apply(None, ips=f"{ADDRESS}-10.77.8.2")
    process, fewer = db.pid(), db.manifest("vm.ips=10.77.8.2")
    for method, path, body in (("PUT", "/manifests/db", f"@{fewer}"),
                               ("POST", "/resources/db/settings", '{"values": {"vm.ips": "10.77.8.2"}}'),
                               ("POST", "/resources/db/scale", '{"roles": {"vm": 0}}')):
        refusal = db.curl(method, path, "--data-binary", body)
        assert refusal["code"] == "not_confirmed" and "confirm=true" in refusal["hint"]
    assert db.pid() == process
    answer = db.curl("PUT", "/manifests/db?confirm=true", "--data-binary", f"@{fewer}")
    db.cluster.wait_until(lambda: not db.hosts(), 60, "the VM has ended")
    db.undo(answer["changes"][0]["undo"])
    db.apply(ADDRESS)


@covers("set, edit, rollback, catalog import, POST /resources/*/settings, PUT /manifests/*")
def test_the_other_ways_to_change_a_manifest_have_the_same_checks(db, monkeypatch):
    db.run("catalog", "export", export := db.cluster.directory / "catalog.json")
    both = db.manifest("protected=false")  # It removes the protection and the volume at once.
    db.run("set", "db", "volumes.more.size=16M", "protected=true")
    assert "db is protected" in db.refusal("rollback", "db", "--new-disks", "--yes")
    assert "db is protected" in db.refusal("catalog", "import", export, "--new-disks", "--yes")
    assert "db is protected" in str(db.curl("PUT", "/manifests/db?new_disks=true", "--data-binary", f"@{both}"))
    db.run("set", "db", "protected=")
    monkeypatch.setenv("VISUAL", f"cp {both}")
    db.check_refusals("edit", "db", "--new-disks")
    db.check_refusals("set", "db", "volumes.more=", "--new-disks")
    db.shell("echo raw | dd of=/dev/$(grep -lx 32768 /sys/block/*/size | cut -d/ -f4) conv=fsync")
    db.undo(db.give_up("set", "db", "volumes.more=", "--new-disks"))
    assert db.shell("head -c 3 /dev/$(grep -lx 32768 /sys/block/*/size | cut -d/ -f4)") == "raw"


@covers("disk abandon, POST /disks/abandon, disk promote, POST /disks/promote, lab reimage, POST /resources/*/reimage")
def test_a_working_disk_is_not_given_up(db):
    process = db.pid()
    for words in (("disk", "abandon", db.name), ("disk", "promote", db.name, "--force"), ("lab", "reimage", "db", "1")):
        assert "db" in db.refusal(*words, "--yes")
    assert db.pid() == process


def test_a_purge_frees_the_space_of_a_deleted_resource(deployed):
    deployed.run("delete", "db", "--yes")
    assert "--yes" in deployed.refusal("delete", "db", "--purge")
    assert all(deployed.files_on(host) for host in deployed.cluster.hosts)
    deployed.run("delete", "db", "--purge", "--yes")
    assert [file for host in deployed.cluster.hosts for file in deployed.files_on(host)] == []
    assert re.search("was purged|no deletion of db", deployed.refusal("undelete", "db"))

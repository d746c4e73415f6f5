"""Backups survive a hacked host, on Debian's `rclone serve restic --append-only`.

The tests run in this order. They use the commands of backups.md and disaster-recovery.md, and
clusters from `cluster init`. Files are dated back on the server to let days pass.
"""

import base64
import contextlib
import datetime
import hashlib
import json
import os
import re
import runpy
import shutil
import socket
import subprocess
import time
import urllib.error
import urllib.parse
import urllib.request

import pytest

from harness import backups, enclosure, guides, samples
from harness.backups import PASSWORD, Store, backup
from harness.cluster import REPOSITORY
from harness.joined import JoinedCluster
from harness.network import Network
from harness.waiting import wait_until

SERVER = f"{Network().control}:8000"
URL = f"rest:http://{SERVER}/cierzo"
LOGIN = {"RESTIC_REST_USERNAME": "hosts", "RESTIC_REST_PASSWORD": "p@ss/word#1"}
DAY = 86400


def root():
    return enclosure.scratch() / "srv"


def files(*kinds):
    return {file for kind in kinds for file in (root() / "restic/cierzo" / kind).rglob("*") if file.is_file()}


def let_days_pass(days):
    for file in files(""):
        os.utime(file, (then := file.stat().st_mtime - days * DAY, then))


@contextlib.contextmanager
def rest_server(*options):
    with subprocess.Popen(["rclone", "serve", "restic", "--quiet", "--cache-objects=false", "--addr", ":8000", *options,
                           "--user", "hosts", "--pass", LOGIN["RESTIC_REST_PASSWORD"], root() / "restic"]) as server:
        def listens():
            with socket.socket() as probe:
                return probe.connect_ex(("127.0.0.1", 8000)) == 0
        try:
            wait_until(listens, 30, "rclone listens")
            yield
        finally:
            server.kill()


def commands(page, word):
    """The shell block of a guide that has the word, with this test's paths."""
    block = next(text for text in re.findall(r"(?s)```sh\n(.*?)```", guides.read_guide(page)) if word in text)
    return (block.replace("/srv/", f"{root()}/").replace("/root/old-password", f"{root()}/restic-password")
            .replace("https://backup.example.org:8000", f"http://{SERVER}").replace("myweb", "db")
            .replace("cierzo RESTIC_REST_PASSWORD=SECRET", "hosts"))


def shell(script, host=None, path=""):
    path = f"{path}:{REPOSITORY}/agent/package:{os.environ['PATH']}".lstrip(":")
    return subprocess.run([*(host.enter if host else []), "sh", "-ec", script], env={**os.environ, "PATH": path},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                          timeout=backups.SECONDS, check=False)


def follow(cluster, page, word):
    done = shell(commands(page, word), cluster.host(1), cluster.programs)
    assert done.returncode == 0, done.stdout
    return done.stdout


def prune(path=""):
    return shell(commands("backups", "--keep-days"), path=path)


def request(method, path, body=None):
    """What an attacker can do with the hosts' login. Returns the HTTP status."""
    login = base64.b64encode(":".join(LOGIN.values()).encode()).decode()
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        return direct.open(urllib.request.Request(f"http://127.0.0.1:8000/cierzo/{path}", body,
                                                  {"Authorization": f"Basic {login}"}, method=method)).status
    except urllib.error.HTTPError as error:
        return error.code


def restic(*words, **options):
    url = f"rest:http://hosts:{urllib.parse.quote(LOGIN['RESTIC_REST_PASSWORD'], safe='')}@127.0.0.1:8000/cierzo"
    return subprocess.run(**backups.restic(url, *words), capture_output=True, check=True, **options).stdout


def stored_ids():
    snapshots = json.loads(restic("snapshots", "--json", "--no-lock"))
    return {tag.removeprefix("backup=")
            for snapshot in snapshots for tag in snapshot["tags"] if tag.startswith("backup=")}


@pytest.fixture(scope="module", name="ids")
def backup_ids():
    """Receives the IDs of the real backups by their content."""
    (root() / "restic").mkdir(parents=True)
    (root() / "restic-password").write_text(PASSWORD)
    os.environ.update(LOGIN, RESTIC_PASSWORD=PASSWORD)
    yield {}
    for name in *LOGIN, "RESTIC_PASSWORD":
        del os.environ[name]


def test_hosts_back_up_but_neither_prune_nor_repair(ids):
    with JoinedCluster(1) as cluster:
        cluster.add_mini_image().form()

        def can_delete():
            return backup(cluster, "repo", "list")["repositories"][0]["hosts_can_delete"]
        with rest_server("--append-only"):
            assert re.search(r"(?s)append-only.*/cierzo +no ", follow(cluster, "backups", "repo add vault"))
            store = Store(cluster).apply("10.77.7.1", {"repo": "vault", "every": "1h", "keep": {"last": 1},
                                                       "verify": "off"})
            ids["scheduled"] = cluster.wait_until(lambda: store.summary()["last_id"], backups.SECONDS, "a backup")
            for days, text in (10, "ancient"), (35, "old"), (2, "good"):
                store.write(text)
                ids[text] = backups.create(cluster, "db")["backup"]
                let_days_pass(days)
            assert store.summary()["problems"] == []
            assert "is append-only" in backups.failure(cluster, "prune", "db", "--yes")
            assert len(backups.listed(cluster, "db")) == 4

            pack = max(files("data"), key=lambda file: file.stat().st_size).rename(root() / "pack")
            index = files("index")
            assert "on its server" in backups.failure(cluster, "create", "db")
            assert index <= files("index")
            name = hashlib.sha256(pack.read_bytes()).hexdigest()
            pack.rename(root() / "restic/cierzo/data" / name[:2] / name)
        assert can_delete() == "unknown"
        with rest_server():
            assert request("POST", f"locks/{'1' * 64}", b"lock") == 200
            before = files("")
            assert (can_delete(), files("")) == ("yes", before)
            assert request("DELETE", f"locks/{'1' * 64}") == 200
        assert "p@ss" not in (log := (cluster.host(1).directory / "log/agentd.log").read_text()) and "%70%40" not in log
    let_days_pass(1)


def test_an_incomplete_backup_displaces_none_that_has_more():
    find_expired = runpy.run_path(REPOSITORY / "agent/package/prune-backups")["find_expired"]
    lacking = [[], [], ["missing=VM a"], ["missing=VM a"], ["missing=VM b"]]
    snapshots = [{"id": str(day), "arrived": day, "tags": ["cierzo=part", "part=0", "parts=1", f"backup={day}", *tags]}
                 for day, tags in enumerate(lacking)]
    assert find_expired(snapshots, cutoff=9) == ["0", "2"]


def test_a_false_index_that_arrives_after_the_check_costs_no_backup(ids):
    """The wrapper deletes what a false index would make restic delete."""
    (tools := root() / "tools").mkdir()
    (tools / "restic").write_text(f'#!/bin/sh\n{shutil.which("restic")} "$@" || exit\n'
                                  '[ "$4" != prune ] || rm "$3"/data/*/* "$3"/index/*\n')
    (tools / "restic").chmod(0o755)
    before = files("snapshots", "data", "index")
    done = prune(tools)
    assert done.returncode == 1 and "restic check has failed" in done.stdout, done.stdout
    assert before <= files("snapshots", "data", "index")


def test_the_server_prunes_by_arrival_after_an_attack(ids):
    with rest_server("--append-only"):
        before = {file: file.read_bytes() for file in files("")}
        for file in before:
            path = f"data/{file.name}" if "data" in file.parts else file.relative_to(root() / "restic/cierzo")
            request("POST", path, b"overwritten")
            for target in path, f"locks/../{path}", f"{path}/locks/..":
                request("DELETE", target)
        assert {file: file.read_bytes() for file in before} == before
        real = next(snapshot for snapshot in json.loads(restic("snapshots", "--json"))
                    if {"cierzo=part", f"backup={ids['good']}"} <= set(snapshot["tags"]))
        series = [tag for tag in real["tags"] if re.match("cierzo=|cluster=|resource=|lineage=|parts?=", tag)]
        for year in range(2090, 2096):
            tags = ",".join([*series, f"backup=forged{year}", f"sequence={2 ** 60 + year}", "passed=1"])
            restic("backup", "--stdin", "--host=cierzo", f"--time={year}-01-01 00:00:00", f"--tag={tags}", input=b"x")
        done = prune()
        assert done.returncode == 0, done.stdout
        assert stored_ids() & set(ids.values()) == {ids["old"], ids["good"]}

        for kind in "index", "snapshots", "data", "locks", *["keys"] * 25:
            junk = os.urandom(500)
            assert request("POST", f"{kind}/{hashlib.sha256(junk).hexdigest()}", junk) == 200
        for pack in files("data"):
            request("POST", f"data/zz/{pack.name}", b"short")
            request("POST", f"snapshots/{pack.name}/directory", b"junk")
    before = files("")
    assert (prune().returncode, files("")) == (1, before)


def test_a_new_cluster_restores_the_backup_from_before_the_break_in(ids):
    since = f"{datetime.datetime.fromtimestamp(time.time() - DAY / 2):%F %H:%M}"
    script = commands("disaster-recovery", "--set-aside").replace("2027-03-01 14:00", since)
    assert "in the future" in shell(script.replace(since, "2999-01-01 00:00")).stdout
    assert "repeat this command" in shell(script.replace("PASSWORD_FILE=", "PASSWORD_FILE=/typo")).stdout
    done = shell(script)
    assert done.returncode == 0, done.stdout
    with JoinedCluster(1) as cluster, rest_server("--append-only"):
        cluster.form()
        assert "forged" not in follow(cluster, "disaster-recovery", "repo add old")
        follow(cluster, "disaster-recovery", "backup restore")
        samples.wait_for_state(cluster, "db", "running")
        cluster.wait_until(lambda: backups.listed(cluster, "--repo", "vault"), backups.SECONDS, "a new backup", poll=2)
        assert Store(cluster).read() == "good"  # The guest takes no commands while that backup freezes it.

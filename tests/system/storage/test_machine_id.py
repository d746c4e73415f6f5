"""A copy gets its own /etc/machine-id, and every other VM keeps its ID."""

import pytest

from harness import backups, image, samples
from harness.joined import JoinedCluster

SECONDS = 300
MANIFEST = """\
generic:
  {name}:
    ensure: running
    vm_mem: 128 MiB
    {more}
    server:
      ip: 10.77.8.10
      image: kept.qcow2
      start: cat /etc/machine-id >>/data/seen
"""
# The small image runs from memory, unlike the systems that have such an ID.
KEEP_FILES = """\
#!/bin/sh
[ -d /data/etc ] || cp -a /etc /var/lib/cierzo /data/
mount --bind /data/etc /etc
mount --bind /data/cierzo /var/lib/cierzo
[ -e /etc/machine-id ] ||
  tr -d - </proc/sys/kernel/random/uuid >/etc/machine-id
mkdir -p /etc/ssh && ssh-keygen -A
"""
KEYGEN = """\
#!/bin/sh
key=/etc/ssh/ssh_host_ed25519_key
[ -e $key ] || cat /proc/sys/kernel/random/uuid >$key
"""


@pytest.fixture(scope="module", name="cluster")
def host_with_a_vm():
    with JoinedCluster(hosts=1) as cluster:
        cluster.form()
        file = cluster.images / "kept.qcow2"
        image.add_to_mini(cluster.images, file,
                          {"/etc/boot.d/keep": KEEP_FILES,
                           "/usr/bin/ssh-keygen": KEYGEN}, "")
        agentctl(cluster, "image", "import", "--sidecar", file)
        apply(cluster, "wiki")
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        yield cluster


def agentctl(cluster, *words):
    return cluster.agentctl(cluster.leader(), *words, seconds=SECONDS)


def apply(cluster, name, more=""):
    samples.apply(cluster, cluster.leader(),
                  MANIFEST.format(name=name, more=more), seconds=SECONDS)


def seen_by_service(cluster, name):
    """Returns the ID at each start of the VM's service."""
    return agentctl(cluster, "exec", name, "--", "cat", "/data/seen").split()


def test_copies_start_their_services_with_new_ids(cluster):
    [original] = seen_by_service(cluster, "wiki")
    agentctl(cluster, "clone", "wiki", "cloned", "--first-address",
             "10.77.8.20")
    backups.backup(cluster, "create", "wiki")
    backups.backup(cluster, "restore", "wiki", "--as", "restored",
                   "--first-address", "10.77.8.30", "--yes")
    ids = {original}
    for name in ("cloned", "restored"):
        inherited, own = seen_by_service(cluster, name)
        assert inherited == original and len(own) == 32 and own not in ids
        ids.add(own)
    keys = {agentctl(cluster, "exec", name, "--", "cat",
                     "/etc/ssh/ssh_host_ed25519_key")
            for name in ("wiki", "cloned", "restored")}
    assert len(keys) == 3
    agentctl(cluster, "restart", "restored")
    assert seen_by_service(cluster, "restored") == [original, own, own]


def test_a_restart_a_rename_and_a_restore_keep_the_id(cluster):
    original = seen_by_service(cluster, "wiki")[0]
    backups.backup(cluster, "create", "wiki")
    backups.backup(cluster, "restore", "wiki", "--yes")
    apply(cluster, "pages", "renamed_from: wiki")
    agentctl(cluster, "restart", "pages")
    assert seen_by_service(cluster, "pages") == [original] * 3

"""A lab on two hosts: students log in with their cards, and cannot reach each other.

The guests have dropbear. A third host is a witness, so that one host can be lost. The tests share
one lab and run in order.
"""

import json
import os
import shutil
import subprocess
import time

import pytest

from harness import enclosure, image, samples
from harness.cluster import IMAGES, Cluster
from harness.logins import read_cards, ssh
from harness.network import run
from harness.vms import qemu_pids

DROPBEAR = "/usr/sbin/dropbear"
GATEWAY = "10.77.0.1"
MANIFEST = """\
lab:
  class:
    ensure: running
    roster: students.csv
    ips: 10.77.6.10-10.77.6.19
    image: classroom.qcow2
    vm_mem: 128 MiB
    disk_mode: local
"""


def make_images():
    """Creates an image directory with classroom.qcow2: the mini image and an SSH server.

    Live migration needs an image that the hosts have compared, which excludes an absolute path.
    """
    images = enclosure.scratch() / "images"
    (images / "boot").mkdir(parents=True)
    for name in ("mini.qcow2", "mini.qcow2.yaml", "boot/mini.cpio", "boot/vmlinux"):
        shutil.copy(IMAGES / name, images / name)
    files = image.with_libraries(DROPBEAR)
    files["/etc/boot.d/dropbear"] = "#!/bin/sh\nmkdir -p /etc/dropbear; chmod 755 /\n"
    image.add_to_mini(images, images / "classroom.qcow2", files, f"::respawn:{DROPBEAR} -F -E -R\n")
    sidecar = images / "classroom.qcow2.yaml"
    sidecar.write_text(sidecar.read_text(encoding="utf-8").replace(f"{images}/", ""), "utf-8")
    return images


@pytest.fixture(scope="module", name="cluster")
def lab():
    """The cluster with three seats. `ana` has an SSH key."""
    with Cluster(hosts=3, witnesses=[3], images=make_images()) as created:
        created.start_agents()
        key = created.directory / "ana"
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", key], check=True)
        public = key.with_suffix(".pub").read_text(encoding="utf-8")
        samples.write(created, "students.csv", f"ben\ncarl\nana,Ana Díaz,{public}")
        created.leader()
        created.wait_until_online()
        samples.apply(created, created.host(1), MANIFEST)
        yield created


def ctl(cluster, *arguments):
    """Runs agentctl on the witness, which is never lost."""
    return cluster.agentctl(cluster.host(3), *arguments, seconds=samples.BOOT_SECONDS)


def cards(cluster):
    """Maps each user to the row of `lab cards`."""
    return {row["user"]: row for row in read_cards(cluster, cluster.host(3), "class")}


def hosts(cluster):
    """Maps each user to the name of the seat's host."""
    return {row["seat"]: row["host"] for row in samples.instances(cluster, "class").values()}


def reachable(cluster, target="class"):
    """Maps each seat to the addresses that answer its pings, besides its own."""
    addresses = " ".join([GATEWAY, *(card["address"] for card in cards(cluster).values())])
    script = f"for to in {addresses}; do ping -q -c 1 -W 1 $to >/dev/null && echo $to & done; wait"
    results = json.loads(ctl(cluster, "--output", "json", "exec", target, "--", "sh", "-c", script))
    own = cards(cluster)
    return {row["seat"]: set(row["exec"]["output"].split()) - {own[row["seat"]]["address"]}
            for row in results["results"]}


def received_pings(cluster, seat):
    """The number of echo requests that have reached a seat's guest or, for None, the gateway."""
    command = ("grep", "^Icmp:", "/proc/net/snmp")
    lines = ctl(cluster, "exec", f"class-vm-{seat}", "--", *command) if seat else run(*command)
    return int(dict(zip(*(line.split() for line in lines.splitlines())))["InEchos"])


def test_students_log_in_with_their_own_card_or_key(cluster):
    ana, ben = cards(cluster)["ana"], cards(cluster)["ben"]
    assert ssh(cluster, ben, "whoami; pwd") == "ben\n/home/ben"
    assert ssh(cluster, ben, "whoami", password=ana["password"]) is None
    assert ssh(cluster, ana, "whoami", key=cluster.directory / "ana") == "ana"
    known = ctl(cluster, "exec", "class/ben", "--", "cat", "/run/cierzo/resource.json", "/etc/hosts")
    assert ben["password"] in known and "class-vm-ana" not in known and "seed" not in known


def test_files_are_handed_out_and_collected(cluster):
    exercise = cluster.directory / "exercise"
    exercise.mkdir()
    data = os.urandom(300_000)  # It takes several requests in each direction.
    (exercise / "data").write_bytes(data)
    ctl(cluster, "cp", exercise, "class:")
    ctl(cluster, "exec", "--as-user", "class", "--", "sh", "-c",
        "whoami >exercise/answer && ln -s /etc/shadow exercise/trap")
    (exercise / "answer").write_text("an empty form\n", encoding="utf-8")
    ctl(cluster, "cp", exercise, "class/ana:")  # It must not replace her work.
    collected = cluster.directory / "collected"
    ctl(cluster, "cp", "class:exercise", collected)
    for user in ("ana", "ben", "carl"):
        files = {path.name: path.read_bytes()
                 for path in (collected / f"class-vm-{user}" / "exercise").iterdir()}
        assert files == {"data": data, "answer": f"{user}\n".encode()}


def test_seats_reach_the_gateway_but_no_neighbor_on_any_host(cluster):
    assert sorted(hosts(cluster).values()) in (["node1", "node1", "node2"],
                                               ["node1", "node2", "node2"])
    assert reachable(cluster) == {user: {GATEWAY} for user in ("ana", "ben", "carl")}


def test_forged_packets_reach_nobody(cluster):
    ana, ben = cards(cluster)["ana"]["address"], cards(cluster)["ben"]["address"]
    mac = ctl(cluster, "exec", "class-vm-ben", "--", "cat", "/sys/class/net/eth0/address").strip()
    before = received_pings(cluster, "ben"), received_pings(cluster, None)
    answered = ctl(cluster, "exec", "class-vm-ana", "--", "sh", "-c", f"""
        try() {{ "$@" >/dev/null 2>&1 && echo "$@"; }}
        own=$(cat /sys/class/net/eth0/address)
        arp -s {ben} {mac}
        router=$(awk '$1 == "{GATEWAY}" {{ print $4 }}' /proc/net/arp)
        arp -s {GATEWAY} $router || exit
        ip address add 10.77.99.99/32 dev eth0
        try ping -c 1 -W 1 {ben} &
        try ping -c 1 -W 1 -I 10.77.99.99 {ben} &
        try ping -c 1 -W 1 -I 10.77.99.99 {GATEWAY} &
        try arping -c 1 -w 1 -I eth0 -s 10.77.99.99 {GATEWAY} &
        ping6 -c 2 -w 1 -I eth0 ff02::1 2>&1 | grep DUP; wait
        ip link set eth0 address 52:54:00:aa:bb:cc || exit
        arp -s {GATEWAY} $router
        try ping -c 1 -W 1 -I {ana} {GATEWAY}
        ip link set eth0 address $own; ip address del 10.77.99.99/32 dev eth0""")
    assert answered == ""
    assert (received_pings(cluster, "ben"), received_pings(cluster, None)) == before


def test_flushed_rules_are_restored(cluster):
    for host in cluster.hosts[:2]:
        host.run("nft", "flush", "ruleset")
    cluster.wait_until(lambda: all("to_seat" in host.run("nft", "list", "ruleset")
                                   for host in cluster.hosts[:2]), 20, "the rules are back")
    assert reachable(cluster) == {user: {GATEWAY} for user in ("ana", "ben", "carl")}


def test_reset_gives_one_seat_a_new_disk_and_keeps_its_login(cluster):
    ctl(cluster, "exec", "class", "--", "sh", "-c", "echo work >/data/work && sync")
    before, rows = cards(cluster), samples.instances(cluster, "class")
    ctl(cluster, "lab", "reimage", "--yes", "class", "ben")
    assert cards(cluster) == before
    assert ssh(cluster, before["ben"], "cat /data/work || echo empty") == "empty"
    assert [row["stateful"] for row in samples.retained_disks(cluster, "class-vm-ben")] == [True]
    for name in ("class-vm-ana", "class-vm-carl"):
        assert samples.instances(cluster, "class")[name]["incarnation"] == rows[name]["incarnation"]


def test_logins_of_a_spreadsheet_work(cluster):
    samples.write(cluster, "guests.csv",
                  "\ufeffName;Login;Group\r\nDíaz, Ana;Ana.Diaz;1\r\nBo;123456;2\r\n")
    samples.apply(cluster, cluster.host(3), MANIFEST.replace("class:", "guests:")
                  .replace("students", "guests").replace("10.77.6.", "10.77.8."))
    rows = read_cards(cluster, cluster.host(3), "guests")
    assert [ssh(cluster, row, "whoami") for row in rows] == ["u123456", "Ana.Diaz"]
    assert ctl(cluster, "exec", "--as-user", "guests-vm-123456", "--", "whoami").strip() == "u123456"
    ctl(cluster, "delete", "guests", "--purge", "--yes")


def test_isolation_survives_live_migration_and_the_loss_of_a_host(cluster):
    placed = list(hosts(cluster).values())
    source = cluster.host(min(placed, key=placed.count))
    moved = next(user for user, host in hosts(cluster).items() if host == source.name)
    boot = ("exec", f"class-vm-{moved}", "--", "cat", "/proc/sys/kernel/random/boot_id")
    before = ctl(cluster, *boot)
    ctl(cluster, "host", "drain", "--yes", source.name)
    samples.wait_for_state(cluster, "class", "running")
    assert hosts(cluster)[moved] != source.name and ctl(cluster, *boot) == before
    assert reachable(cluster) == {user: {GATEWAY} for user in ("ana", "ben", "carl")}

    # A seat whose disk is on a lost host waits for it, until the teacher resets the seat.
    ctl(cluster, "host", "undrain", source.name)
    lost = cluster.host(hosts(cluster)[moved])
    lost.power_cut()
    samples.wait_until_blocked_on_disk(cluster, "class-vm-ana", lost)
    ctl(cluster, "host", "confirm-lost", "--yes", lost.name)
    ctl(cluster, "lab", "reimage", "--yes", "class", "ana")
    assert ssh(cluster, cards(cluster)["ana"], "whoami") == "ana"
    assert hosts(cluster) == {"ana": source.name, "ben": "", "carl": ""}


def test_lab_stops_when_it_expires_and_keeps_its_disks(cluster):
    end = time.strftime("%Y-%m-%d %H:%M:%S UTC", time.gmtime(time.time() + 6))
    answer = samples.apply(cluster, cluster.host(3), MANIFEST + f"    expires: {end}\n", "--no-wait")
    assert [row["ensure"] for row in answer["changes"]] == ["running"]
    cluster.wait_until(lambda: not qemu_pids(), 60, "no VM runs")
    assert samples.resource(cluster, "class")["ensure"] == "stopped"
    samples.apply(cluster, cluster.host(3), MANIFEST + f"    expires: {end}\n", seconds=20)
    # The lost host still has the disk from before the reset.
    assert len(list(cluster.directory.glob("node*/cierzo/state/disks/class-vm-ana.qcow2"))) == 2

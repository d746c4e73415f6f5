"""What the default settings keep from other guests and from readers.

The tests run in this order. `old` configures its own address, as an imported
VM does, so its port is not pinned.
"""

import json
import re

import pytest

from harness import frames, samples
from harness.cluster import Cluster
from harness.security import ROLES, agentctl_as, in_guest
from harness.vms import qemu_pids
from harness.webhook import webhook

OLD = "old-vm-1"
OWN, VIRTUAL, FREE = "10.77.9.1", "10.77.9.100", "10.77.9.201"
NEIGHBOR, NEIGHBOR_MAC = "10.77.9.2", "52:54:00:aa:00:02"
NEIGHBOR_IPV6, BEHIND_ROUTER = "fd77::2", "10.99.0.2"
OUTPUT = "aHVudGVyMg"  # A password that its script has encoded.


@pytest.fixture(scope="module", name="cluster")
def cluster_with_a_guest():
    with Cluster(hosts=2, settings=ROLES) as cluster:
        for host in cluster.hosts:
            host.run("ip", "link", "add", "br9", "up", "type", "bridge")
        cluster.start_agents()
        cluster.wait_until_online()
        for name, bridge, cidr in (("back", "br9", "10.99.0.0/24"),
                                   ("six", "br0", "fd77::/64")):
            cluster.agentctl(cluster.leader(), "network", "add", name,
                             "--bridge", bridge, "--cidr", cidr)
        declare(cluster, "old", {"ip": OWN}, guest_setup="image",
                allowed_addresses=["10.77.9.96/28"])
        in_guest(cluster, OLD,
                 f"ip link set eth0 up; ip address add {OWN}/16 dev eth0")
        yield cluster


def manifest(name, role, **attributes):
    return json.dumps({"generic": {name: {
        "ensure": "running", "vm_mem": "128 MiB", **attributes,
        "vm": {"image": "mini.qcow2", "stateful": False, **role}}}})


def declare(cluster, name, role, *options, **attributes):
    samples.apply(cluster, cluster.leader(),
                  manifest(name, role, **attributes), *options)


def home(cluster):
    return cluster.host(samples.instances(cluster, "old")[OLD]["host"])


def gets_replies_as(cluster, address):
    command = (f"ping -q -c 2 -W 2 -I {address} {cluster.network.control}"
               " && echo yes; true")
    if address != OWN:  # BusyBox would delete the guest's own address.
        command = (f"ip address add {address}/32 dev eth0; {command}; "
                   f"ip address del {address}/32 dev eth0")
    return "yes" in in_guest(cluster, OLD, command)


def test_a_guest_cannot_use_the_addresses_of_another_instance(cluster):
    assert gets_replies_as(cluster, NEIGHBOR), "nobody has it yet"
    pid = qemu_pids()[OLD]
    declare(cluster, "home", {"interfaces": [
        {"ip": NEIGHBOR, "mac": NEIGHBOR_MAC}, {"ipv6": NEIGHBOR_IPV6},
        {"ip": BEHIND_ROUTER}]}, ensure="stopped")
    declare(cluster, "twin", {"ip": VIRTUAL}, ensure="stopped")
    cluster.wait_until(lambda: not gets_replies_as(cluster, NEIGHBOR), 30,
                       "the address is protected")
    for address in OWN, VIRTUAL, FREE:
        assert gets_replies_as(cluster, address), address
    assert qemu_pids()[OLD] == pid
    cluster.wait_until(
        lambda: re.search(f"drops packets of [^\n]*{OLD}",
                          cluster.agentctl(cluster.leader(), "status")),
        20, "the status names the VM")


def passing_frames(cluster):
    text = in_guest(cluster, OLD, "cat /sys/class/net/eth0/address")
    mac = bytes.fromhex(text.replace(":", ""))

    def packet(source):
        return frames.ipv4(source, FREE, 17, (9, 9))
    passed = frames.passing(OLD, mac, {
        "own ARP": frames.arp(mac, OWN),
        "own tagged ARP": frames.vlan(7) + frames.arp(mac, OWN),
        "ARP": frames.arp(mac, NEIGHBOR),
        "tagged ARP": frames.vlan(0) + frames.arp(mac, NEIGHBOR),
        "IPv6 target": frames.advertisement("fe80::9", NEIGHBOR_IPV6),
        "IPv6 source": frames.advertisement(NEIGHBOR_IPV6, "fe80::9"),
        "packet": packet(NEIGHBOR),
        "packet with the tag 0": frames.vlan(0) + packet(NEIGHBOR),
        "routed into a VLAN": frames.vlan(7) + packet(NEIGHBOR),
        "routed from another link": packet(BEHIND_ROUTER)})
    other = bytes.fromhex(NEIGHBOR_MAC.replace(":", ""))
    return passed | frames.passing(OLD, other, {"MAC": packet(OWN)})


ROUTED = {"own ARP", "own tagged ARP", "routed into a VLAN",
          "routed from another link"}


def test_a_router_still_forwards_the_packets_of_other_instances(cluster):
    assert passing_frames(cluster) == ROUTED


def test_the_addresses_stay_protected_without_a_leader(cluster):
    host = home(cluster)
    text = in_guest(cluster, OLD, "cat /sys/class/net/eth0/address")
    mac = bytes.fromhex(text.replace(":", ""))
    for each in cluster.hosts:
        each.stop("agentd")
    host.run("nft", "delete", "table", "bridge", "cierzo")
    cluster.start_agent(host)
    cluster.wait_until(lambda: "from_czv" in host.run("nft", "list ruleset"),
                       30, "the agent has loaded its rules")
    assert frames.passing(OLD, mac, {
        "own": frames.arp(mac, OWN),
        "other": frames.arp(mac, NEIGHBOR)}) == {"own"}
    cluster.start_agent(next(it for it in cluster.hosts if it is not host))
    cluster.wait_until_online()


def test_a_host_without_a_filter_starts_and_receives_no_vm(cluster):
    broken = home(cluster)
    in_guest(cluster, OLD, "echo kept >/run/mark")
    broken.run("mount", "--bind", "/bin/false", "/usr/sbin/nft")
    declare(cluster, "new", {"ip": "10.77.9.3"}, "--no-wait",
            pool=[broken.name])
    cluster.wait_until(
        lambda: "cannot load its packet filter"
        in samples.instances(cluster, "new")["new-vm-1"]["reason"],
        30, "the status says why the VM waits")
    assert "new-vm-1" not in qemu_pids()
    declare(cluster, "new", {"ip": "10.77.9.3"})
    refusal = samples.expect_failure(cluster, cluster.leader(), "migrate",
                                     "new-vm-1", "--to", broken.name)
    assert "cannot load its packet filter" in refusal.errors, refusal.errors
    assert in_guest(cluster, OLD, "cat /run/mark") == "kept\n"
    broken.run("umount", "/usr/sbin/nft")
    cluster.wait_until(lambda: "filter_unavailable" not in str(
        cluster.status()), 30, "the host has its filter again")
    cluster.agentctl(cluster.leader(), "migrate", "new-vm-1", "--to",
                     broken.name, seconds=120)
    cluster.agentctl(cluster.leader(), "delete", "new", "--yes", seconds=120)


def findings(cluster):
    text = cluster.leader().run("sh", "-c", '"$@" || true', "sh", *(
        cluster.agentctl_command(cluster.leader(), "doctor")
        [len(cluster.leader().enter):]))
    return " ".join(text.split())


def test_doctor_misses_a_backup_and_a_notification_target(cluster):
    assert "no scheduled backup" not in findings(cluster)
    declare(cluster, "db", {"ip": "10.77.9.4", "stateful": True},
            ensure="stopped")
    text = findings(cluster)
    assert "db has stateful VMs, but no scheduled backup" in text
    assert "the cluster has no notification target" in text


def fetch(cluster, path):
    """Returns what an anonymous reader gets from a host within 3 s."""
    return cluster.leader().run(
        "sh", "-c", f"curl -s -m 3 http://127.0.0.1:7480{path} || true")


def test_only_operators_see_the_output_of_a_failed_script(cluster):
    with webhook(cluster) as (url, titles):
        cluster.agentctl(cluster.leader(), "notify", "add", "chat", url,
                         "--after", "1s")
        assert "no notification target" not in findings(cluster)
        start = "printf hunter2 | base64; exit 3"
        declare(cluster, "shop", {"ip": "10.77.9.5", "start": start},
                "--no-wait")
        cluster.wait_until(lambda: any("shop" in it for it in titles), 180,
                           "the failure is sent")
        assert "exit status 3" in str(titles.bodies)
        assert OUTPUT not in str(titles.bodies)
    for words in ("status",), ("describe", "shop-vm-1"), ("events",):
        assert OUTPUT in agentctl_as(cluster, "operator", *words)
        for host in cluster.hosts:
            shown = agentctl_as(cluster, "reader", *words, host=host)
            assert "exit status 3" in shown and OUTPUT not in shown
    assert "exit status 3" in (live := fetch(cluster, "/v1/live"))
    assert "shop" in (metrics := fetch(cluster, "/metrics"))
    log = "".join(file.read_text(encoding="utf-8")
                  for file in cluster.directory.glob("*/log/agentd.log"))
    assert "exit status 3" in log
    assert OUTPUT not in live + metrics + log


def test_the_plan_of_a_reader_does_not_confirm_a_secret(cluster):
    def with_password(password):
        path = samples.write(cluster, "user-data",
                             f"#cloud-config\npassword: {password}\n")
        return manifest("vault", {"ip": "10.77.9.6"}, ensure="stopped",
                        guest_setup="cloud-init", user_data=str(path))

    def plan(role, password):
        path = samples.write(cluster, "guess.yaml", with_password(password))
        return agentctl_as(cluster, role, "--output", "json", "plan", path)
    samples.apply(cluster, cluster.leader(), with_password("right"))
    assert "user_data: changed" in plan("operator", "wrong")
    assert "user_data" not in plan("operator", "right")
    right, wrong = (json.loads(plan("reader", guess))
                    for guess in ("right", "wrong"))
    assert right["changes"] == wrong["changes"]
    assert right["warnings"] == wrong["warnings"]
    assert "only an operator's plan compares secrets" in str(right)


def test_a_token_expires_unless_it_is_made_to_last(cluster):
    for words in ("usual",), ("lasting", "--ttl", "off"):
        cluster.agentctl(cluster.leader(), "token", "create", *words)
    rows = json.loads(cluster.agentctl(cluster.leader(), "--output", "json",
                                       "token", "list"))["tokens"]
    assert {row["name"]: bool(row["expires_at"]) for row in rows} == {
        "usual": True, "lasting": False}

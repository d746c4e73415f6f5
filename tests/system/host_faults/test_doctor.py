"""Each check of `agentctl doctor` fails on a host that was broken for it.

Only node1 votes, so no heartbeat passes between node2 and node3.
"""

import contextlib
import json
import os
import re
import shutil
import socketserver
import subprocess
import threading

import pytest

from harness import hardware
from harness.cluster import Cluster
from harness.network import run
from harness.waiting import SLOWDOWN

# The hosts emulate, and have the clock, the disks and the mounts of the test machine.
OF_THE_TEST_MACHINE = re.compile(
    "VMs are emulated|clock is not synchronized|a sync in .* takes|is mounted with")

# Runs its arguments as on a new host with systemd. $0 is the directory of the programs.
ON_A_NEW_HOST = """
mkdir -p /run/systemd/system /run/new/etc /run/new/work
mount -t overlay -o lowerdir=/etc,upperdir=/run/new/etc,workdir=/run/new/work overlay /etc
mount -t tmpfs tmpfs /var/lib
mkdir -p /var/lib/cierzo/images
echo 'for program in cierzo-guard agentd; do
        setsid $program </dev/null >>/var/log/libvirt/$program.log 2>&1 &
      done
      until [ -S /run/cierzo/agent.sock ]; do sleep 0.1; done' >/run/new/systemctl
chmod 755 /run/new/systemctl
PATH=/run/new:$0:$PATH timeout 60 "$@" 2>&1
"""


class CheckedCluster(Cluster):
    """Hosts with a DNS server and certificates. `edits` are replacements in their agentd.yaml."""

    edits = ()

    def configuration(self, host):
        text = super().configuration(host).replace("br0,", f"br0, dns: {self.network.control},")
        for old, new in self.edits:
            text = text.replace(old, new)
        return text + (f'http: {{listen: "0.0.0.0:7480", key: {host.directory}/http.key, '
                       f"certificate: {host.directory}/http.pem}}\n")


class EmptyDnsAnswer(socketserver.BaseRequestHandler):
    def handle(self):
        query, server = self.request
        server.sendto(query[:2] + b"\x81\x80" + query[4:], self.client_address)


def certify(host, days):
    run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1",
        "-nodes", "-subj", "/CN=node", "-days", str(days), "-keyout",
        f"{host.directory}/http.key", "-out", f"{host.directory}/http.pem")


@pytest.fixture(scope="module", name="cluster")
def checked_cluster():
    with CheckedCluster(voters=1, accelerator="qemu", state_disks=["ext4"] * 3) as created, \
            socketserver.UDPServer((created.network.control, 53), EmptyDnsAnswer) as dns:
        threading.Thread(target=dns.serve_forever, daemon=True).start()
        for host in created.hosts:
            certify(host, 90)
            journal = host.directory / "journalctl"  # The hosts have no journal.
            journal.write_text("#!/bin/sh\nseq 100000; cat /var/log/libvirt/agentd.log\n",
                               encoding="utf-8")
            journal.chmod(0o755)
            host.clock = ["env", f"PATH={host.directory}:{os.environ['PATH']}"]
        created.start_agents()
        wait_until_checkable(created)
        yield created
        dns.shutdown()


def doctor(cluster, *options):
    """Runs it on node2, and returns its JSON."""
    done = subprocess.run(
        cluster.agentctl_command(cluster.host(2), "--output", "json", "doctor", *options),
        capture_output=True, text=True, timeout=60 * SLOWDOWN, check=False)
    view = json.loads(done.stdout)
    assert done.returncode == (2 if view["error_count"] else 0), done.stderr
    return view


def wait_until_checkable(cluster):
    cluster.wait_until_online()
    cluster.wait_until(lambda: not doctor(cluster)["incomplete"], 60, "all hosts have probed QEMU")


def findings(cluster):
    return [f"{row['severity']} {row['check']} {','.join(row['hosts'])}: {row['text']}"
            for row in doctor(cluster)["findings"] if not OF_THE_TEST_MACHINE.search(row["text"])]


def expect(cluster, *patterns):
    found = findings(cluster)
    for pattern in patterns:
        assert any(re.match(pattern, line) for line in found), "\n".join([pattern, *found])


@contextlib.contextmanager
def broken(host, command, repair):
    host.run("sh", "-ec", command)
    try:
        yield
    finally:
        host.run("sh", "-ec", repair)


def test_healthy_hosts_have_no_finding_and_keep_no_file(cluster):
    assert [line.split(":")[0] for line in findings(cluster)] == ["warning notifications "]
    assert not list(cluster.directory.glob("*/cierzo/state/.doctor*"))


def test_the_report_has_the_logs_of_all_hosts_and_no_key(cluster, tmp_path):
    doctor(cluster, "--report", tmp_path / "report")
    text = (tmp_path / "report").read_text(encoding="utf-8")
    assert "\nunavailable: " not in text
    for host in cluster.hosts:
        assert f"started on {host.name}" in text
        key = (host.directory / "cierzo" / "secret.key").read_text(encoding="utf-8").split()[-1]
        assert key not in text


def test_a_firewall_between_two_hosts_that_never_talk(cluster):
    source = f"add rule ip wall in ip saddr {cluster.host(2).address}"
    rules = ("add table ip wall; add chain ip wall in { type filter hook input priority 0; }; "
             f"{source} tcp dport 7400 drop; {source} tcp dport 7700-7899 drop; "
             "add rule ip wall in udp sport 53 drop")
    with broken(cluster.host(3), f"nft '{rules}'", "nft delete table ip wall"):
        assert findings(cluster) == [
            "error ports node3: TCP port 7400 cannot be reached from node2: no answer",
            "error ports node3: TCP port 7899 cannot be reached from node2: no answer",
            "warning dns node3: the DNS server 10.77.0.1 of the network cluster fails a query "
            "from the host: no answer",
            "warning notifications : the cluster has no notification target, so it reports a "
            "failure to nobody"]


def test_a_switch_port_with_a_small_mtu(cluster):
    with hardware.small_mtu(cluster, cluster.host(3), 1490):
        expect(cluster, "error mtu node3: packets of 1500 bytes do not arrive from node1, node2")


def test_stp_slow_lacp_and_another_mtu(cluster):
    # The test machine's kernel may lack bonding, so the uplink only gets the attributes of a bond.
    command = """ip link set br0 type bridge forward_delay 1500 stp_state 1
                 ip link set br0 mtu 1400
                 mkdir -p /run/bond/bonding /run/bond/brport; cd /run/bond
                 echo 1 >carrier; echo 3 >brport/state
                 echo 802.3ad 4 >bonding/mode; echo slow 0 >bonding/lacp_rate
                 mount --bind /run/bond /sys/class/net/up0/"""
    repair = """umount --lazy /sys/class/net/up0/
                ip link set br0 type bridge stp_state 0; ip link set br0 mtu 1500"""
    with broken(cluster.host(3), command, repair):
        expect(cluster, "warning links node3: STP blocks a port of br0 for 30 s",
               "warning bridges node3: STP", "warning links node3: LACP on up0 .* after 90 s",
               "error mtu node3: the MTU of the network cluster differs")


def test_nfs_mounts_that_allow_late_writes(cluster):
    # The test machine's kernel may lack NFS, so the agent only gets another table of mounts.
    table = """nas:/ /good nfs4 rw,vers=4.2,hard,softreval,local_lock=none 0 0
               nas:/ /isos nfs ro,vers=3,soft,nolock 0 0
               nas:/ /vms nfs4 rw,vers=4.2,soft,local_lock=none 0 0"""
    target = "/proc/$(pgrep --oldest --exact agentd)/mounts"
    with broken(cluster.host(3), f"echo '{table}' >/run/table; mount --bind /run/table {target}",
                f"umount {target}"):
        rows = [row for row in doctor(cluster)["findings"] if row["check"] == "nfs"]
    assert [(row["severity"], row["text"]) for row in rows if "node3" in row["hosts"]] == [
        ("warning", "/vms is mounted with soft")]


def test_a_zone_with_the_only_voter(cluster):
    cluster.agentctl(cluster.host(1), "host", "set", "node1", "--zone", "rack1")
    expect(cluster, "warning zones : the loss of zone rack1 would end the quorum")


def test_a_badly_installed_host(cluster):
    host = cluster.host(3)
    host.stop("agentd")
    host.stop("libvirtd")
    for cache in host.directory.glob("cache/qemu/capabilities/*.xml"):
        text = re.sub(r"<version>\d+<", "<version>7001000<", cache.read_text(encoding="utf-8"))
        cache.write_text(re.sub("(name='aes' type='boolean' value=)'true'", r"\1'false'", text),
                         encoding="utf-8")
    host.start_libvirtd()
    certify(host, 1)
    (host.directory / "clock").write_text("600", encoding="utf-8")
    host.clock += [f"LD_PRELOAD={cluster.programs / 'libwall_clock.so'}",
                   f"WALL_CLOCK={host.directory / 'clock'}",
                   # Only the agent loses KVM, or libvirt would discard its cache.
                   "unshare", "--mount", "sh", "-c",
                   '[ ! -e /dev/kvm ] || mount --bind -o nodev /dev/kvm /dev/kvm; exec "$@"', "sh"]
    cluster.edits = [("virtualization: qemu", "virtualization: auto"), ("br0,", "br9,")]
    cluster.start_agent(host)
    wait_until_checkable(cluster)
    cluster.wait_until(lambda: "certificate" in cluster.status()["hosts"][2]["reason_codes"], 30,
                       "node3 has reported its certificate")
    state = host.directory / "cierzo" / "state"
    size = shutil.disk_usage(state).free - (60 << 20)
    with broken(host, f"fallocate -l {size} {state}/filler", f"rm {state}/filler"):
        expect(cluster, "error kvm node3: ", "warning cpus node3: .* aes",
               r"warning versions node3: .*QEMU.* 7\.1\.0 on node3",
               "error bridges node3: the bridge br9 .* does not exist",
               "warning space node3: .*/state has only", "error clocks : .*node3",
               "error certificates node3: .* expires on")


def test_a_slow_state_disk(cluster):
    with hardware.slow_disk(cluster, cluster.host(3), 2):
        rows = [row for row in doctor(cluster)["findings"] if row["check"] == "sync"]
    assert any("node3" in row["hosts"] and "the leases need" in row["text"] for row in rows), rows


def test_a_hung_state_disk(cluster):
    disk = cluster.host(3).loop_disk
    disk.freeze()
    try:
        expect(cluster, "error sync node3: the measurement failed: no result")
    finally:
        disk.thaw()


def test_it_works_without_a_leader_and_reports_without_an_agent(cluster, tmp_path):
    host = cluster.host(1)
    host.stop("agentd")
    cluster.wait_until(lambda: cluster.status(cluster.host(2))["local_view"], 60, "no leader")
    expect(cluster, "error hosts : there is no leader", "error hosts node1: .* not checked",
           "error ports node1: TCP port 7400 .* node2.*: Connection refused")
    command = cluster.agentctl_command(host, "doctor", "--report", tmp_path / "report")
    assert subprocess.run(command, timeout=60, check=False).returncode == 3
    assert host.address in (tmp_path / "report").read_text(encoding="utf-8")


def test_cluster_init_and_host_join_show_the_findings_and_succeed(cluster):
    def set_up(host, *words):
        host.power_on()
        host.start_libvirtd()
        return host.run("unshare", "--mount", "sh", "-ec", ON_A_NEW_HOST, cluster.programs,
                        "agentctl", *words)

    for host in cluster.hosts:
        host.power_cut()
    first = set_up(cluster.host(1), "cluster", "init")
    token = cluster.host(1).run(cluster.programs / "agentctl", "host", "invite").strip()
    second = set_up(cluster.host(2), "host", "join", token, "--bridge", "br9")
    assert "checked 1 host: " in first and "checked 2 hosts: " in second
    assert "error: bridges on node2" in second
    assert not re.search(": (hosts|ports|cpus)", first + second), "a start is no finding"

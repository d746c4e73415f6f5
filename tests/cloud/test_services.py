"""Real guests in the emulated cloud serve their resource through the tunnel. The tests run in order."""

import datetime
import re
import signal
import socket
import time
import urllib.request

import pytest

from harness import samples
from harness.cluster import Cluster
from harness.network import run

WEB = """\
web:
  shop:
    ensure: running
    vm_mem: 192 MiB
    pool: [node3]
    balancer: {ip: 10.77.1.10, image: web.qcow2}
    database: {ip: 10.77.1.20, image: web.qcow2, disk_mode: local}
    server:
      ips: 10.77.1.11-10.77.1.13
      image: web.qcow2
      count: 1
      overflow: {cloud: aws, max: 2, image: ami-web, types: [t3.micro]}
"""
SGE = """\
sge:
  queue:
    ensure: running
    vm_mem: 320 MiB
    pool: [node3]
    home: 64M
    users: {alice: []}
    head: {ip: 10.77.3.10, image: sge.qcow2, disk_mode: local}
    compute:
      ips: 10.77.3.11-10.77.3.12
      image: sge.qcow2
      overflow: {cloud: aws, max: 1, image: ami-sge, types: [t3.micro], spot: true}
"""
ONE = """\
generic:
  one:
    ensure: running
    node:
      ip: 10.77.5.10
      stateful: false
      overflow: {{cloud: aws, max: 1, image: {image}, types: [t3.micro], only: true}}
      start: hostname >/run/started
      health_check: test -e /run/started
{more}"""
CLOUD_SERVER = "10.77.1.12"


@pytest.fixture(scope="module", name="cluster")
def small_hosts():
    """Three hosts with the memory for three web VMs or two Grid Engine VMs each."""
    with Cluster(memory="704 MiB") as created:
        yield created


@pytest.fixture(autouse=True)
def print_consoles(ec2):
    """Shows the cloud guests' consoles with a failure."""
    yield
    print(ec2.consoles())


def shell(cluster, instance, command):
    """Runs a command in a guest with `agentctl exec`, and returns its output."""
    return cluster.agentctl(cluster.leader(), "exec", instance, "--", "sh", "-c", command).strip()


def page():
    """Requests the page through the balancer, and returns its lines as a dictionary."""
    with urllib.request.urlopen("http://10.77.1.10/", timeout=10) as response:
        return dict(line.split(": ", 1) for line in response.read().decode().splitlines())


def gateway(cluster):
    """Waits until a host is the gateway, and returns it."""
    return cluster.host(cluster.wait_until(lambda: cluster.status()["clouds"][0]["gateway"], 30,
                                           "a host is the gateway"))


def forwards(host):
    """True while the host has a port of a cloud instance on its bridge."""
    ports = host.run("ip", "-oneline", "link", "show", "master", "br0")
    return bool(re.search(r": czg\d+-\d+", ports))


def seconds_between(cluster, instance, first, last):
    """Returns the time between the last events of an instance that contain these texts."""
    events = [event for event in cluster.events(cluster.leader()) if event["subject"] == instance]
    begin, end = (datetime.datetime.fromisoformat([event["occurred_at"] for event in events
                                                   if text in event["message"]][-1])
                  for text in (first, last))
    return (end - begin).total_seconds()


def connect_to_echo(cluster, port, timeout):
    """Starts an echo server in the cloud instance, and returns a connection to it."""
    shell(cluster, "shop-server-2", f"setsid nc -ll -p {port} -e cat </dev/null >/dev/null 2>&1 &")
    return cluster.wait_until(lambda: socket.create_connection((CLOUD_SERVER, port), timeout), 10,
                              "the echo server listens")


def test_the_balancer_serves_pages_from_a_cloud_server(cluster, ec2, measured):
    samples.apply(cluster, cluster.leader(), WEB)
    assert ec2.instances() == {}, "the first server fits on a host"
    cluster.agentctl(cluster.leader(), "scale", "shop", "server=2", seconds=180)
    row = samples.instances(cluster, "shop")["shop-server-2"]
    assert (row["host"], row["address"]) == ("cloud:aws", CLOUD_SERVER)
    assert ec2.instances() == {row["cloud"]["id"]: "shop-server-2"}
    # The page has the database's counter, so the server has also reached a local VM.
    cluster.wait_until(lambda: page()["server"] == "shop-server-2", 30, "the cloud server is used")
    assert shell(cluster, "shop-server-2", "hostname") == "shop-server-2"
    ready = seconds_between(cluster, "shop-server-2", "the guest has booted", ": running")
    measured.append(f"from SSH answering to a running web server: {ready:.1f} s")


def test_a_cloud_instance_reaches_no_port_of_the_agents(cluster, ec2):
    # By default an agent also listens on its host's link to the gateway, but not in these tests.
    host, link = gateway(cluster), "169.254.77.1"
    host.start("listener", "/usr/bin/python3", "-m", "http.server", "--bind", link, "7400")
    cluster.wait_until(lambda: f"{link}:7400" in host.run("ss", "-ltn"), 30, "it listens")
    targets = [cluster.network.control, link, *(peer.address for peer in cluster.hosts)]
    with socket.create_server((cluster.network.control, 7400)):  # It is not one of the hosts.
        reached = shell(cluster, "shop-server-2", f"""for to in {" ".join(targets)}; do
            nc -w 3 $to 7400 -e true && echo $to &
            done 2>/dev/null; wait""")
    host.stop("listener")
    assert reached.split() == targets[:1]


def test_a_sender_learns_the_mtu_of_the_tunnel(cluster, ec2):
    ip_mtu = 14  # The socket option of Linux.
    with socket.socket(type=socket.SOCK_DGRAM) as sender:
        sender.connect((CLOUD_SERVER, 9))
        sender.send(bytes(1450))
        cluster.wait_until(lambda: sender.getsockopt(socket.IPPROTO_IP, ip_mtu) == 1380, 5, "the MTU is known")


def test_large_transfers_pass_the_tunnel(cluster, ec2):
    data = bytes(range(256)) * 200
    with connect_to_echo(cluster, 7000, 10) as connection:
        connection.sendall(data)
        assert connection.makefile("rb").read(len(data)) == data


def test_the_guest_restores_its_routing_rules(cluster, ec2):
    shell(cluster, "shop-server-2", "setsid sh -c 'sleep 1; while ip rule del pref 51; do :; done; "
          "touch /run/deleted' </dev/null >/dev/null 2>&1 &")
    cluster.wait_until(lambda: "51:" in shell(cluster, "shop-server-2", "test -e /run/deleted && ip rule"),
                       40, "the rules are back", poll=1)


def test_the_gateway_returns_to_a_recreated_bridge(cluster, ec2):
    host, before = gateway(cluster), ec2.instances()
    with connect_to_echo(cluster, 7001, 30) as connection:
        host.run("sh", "-ec", "cd /sys/class/net/br0/brif; for port in cz*; do ip link set $port nomaster; done")
        connection.sendall(b"1")
        assert connection.recv(1) == b"1"
    samples.wait_for_state(cluster, "shop", "running")
    assert ec2.instances() == before


def test_a_tcp_connection_survives_the_loss_of_the_gateway(cluster, ec2, measured):
    old, before = gateway(cluster), ec2.instances()
    assert old.name != "node3", "that host has the local VMs"
    with connect_to_echo(cluster, 7002, 60) as connection:
        connection.sendall(b"1")
        assert connection.recv(1) == b"1"
        cut_at = old.power_cut()
        connection.sendall(b"2")
        assert connection.recv(1) == b"2"
    measured.append(f"from the gateway's power cut to the next echo: {time.monotonic() - cut_at:.1f} s")
    assert gateway(cluster) is not old
    samples.wait_for_state(cluster, "shop", "running")
    assert ec2.instances() == before
    old.power_on()
    ec2.add_route(old)
    old.start_libvirtd()
    cluster.start_agent(old)
    cluster.wait_until_online()


def test_the_gateway_of_a_hung_agent_ends_before_the_next_begins(cluster, ec2):
    old = gateway(cluster)
    others = [host for host in cluster.hosts if host is not old]
    assert forwards(old) and not any(map(forwards, others))
    old.daemons["agentd"].signal(signal.SIGSTOP)
    cluster.wait_until(lambda: any(map(forwards, others)), 30, "another host forwards", poll=0.01)
    assert not forwards(old)
    cluster.restart_agent(old, signal.SIGKILL)
    cluster.wait_until_online()
    samples.wait_for_state(cluster, "shop", "running")


def test_an_isolated_gateway_stops_answering_arp(cluster, ec2):
    old = gateway(cluster)
    for other in cluster.hosts:  # The test's own address still reaches it.
        if other is not old:
            cluster.switch.cut(old.number, other.number)
            cluster.switch.cut(other.number, old.number)
    cluster.wait_until(lambda: any(forwards(host) for host in cluster.hosts if host is not old), 30,
                       "another host forwards", poll=0.01)
    assert not forwards(old)
    cluster.switch.heal()
    cluster.wait_until_online()
    samples.wait_for_state(cluster, "shop", "running")


def test_scale_in_gives_the_cloud_instance_back_first(cluster, ec2):
    cluster.agentctl(cluster.leader(), "scale", "shop", "server=1", seconds=120)
    cluster.wait_until(lambda: ec2.instances() == {}, 60, "the instance is terminated", poll=0.5)
    assert {page()["server"] for _ in range(4)} == {"shop-server-1"}
    run("ip", "neighbor", "flush", CLOUD_SERVER)
    with pytest.raises(OSError):
        socket.create_connection((CLOUD_SERVER, 7000), 2)
    assert "REACHABLE" not in run("ip", "neighbor", "show", CLOUD_SERVER)
    assert cluster.status()["clouds"][0]["instance_seconds"] > 0
    cluster.agentctl(cluster.leader(), "delete", "shop", "--yes", seconds=120)


def test_grid_engine_runs_a_job_on_a_local_and_on_a_cloud_node(cluster, ec2, measured):
    samples.apply(cluster, cluster.leader(), SGE, seconds=300)
    rows = samples.instances(cluster, "queue")
    assert [rows[f"queue-compute-{number}"]["host"] for number in (1, 2)] == ["node3", "cloud:aws"]
    client = "export SGE_ROOT=/var/lib/gridengine SGE_CELL=default PATH=/usr/lib/gridengine:$PATH"
    shell(cluster, "queue-head-1", "printf '#!/bin/sh\\nhostname\\n' >/tmp/job; chmod 755 /tmp/job")
    for node in ("queue-compute-1", "queue-compute-2"):
        shell(cluster, "queue-head-1",
              f"su alice -c 'cd; {client}; qsub -q batch@{node} -o {node}.out -j y /tmp/job'")
    for node in ("queue-compute-1", "queue-compute-2"):
        cluster.wait_until(lambda: shell(cluster, "queue-head-1", f"cat /home/alice/{node}.out") == node, 120,
                           f"the output of {node} is on the head", poll=1)
    ready = seconds_between(cluster, "queue-compute-2", "the guest has booted", ": running")
    measured.append(f"from SSH answering to a joined Grid Engine node: {ready:.1f} s")
    cluster.agentctl(cluster.leader(), "delete", "queue", "--yes", seconds=180)
    assert ec2.instances() == {}


def test_the_real_cloud_init_installs_wireguard_and_runs_the_own_user_data(cluster, ec2):
    user_data = samples.write(cluster, "user-data", "#cloud-config\nssh_genkeytypes: [ed25519]\n"
                              "runcmd:\n  - echo señor >/srv/own\n")
    more = f"      guest_setup: cloud-init\n      user_data: {user_data}\n"
    samples.apply(cluster, cluster.leader(), ONE.format(image="ami-debian", more=more),
                  "--timeout", "600", seconds=620)
    assert shell(cluster, "one-node-1", "cat /srv/own /run/started").split() == ["señor", "one-node-1"]

    def may_read_metadata(uid):
        """Asks only the routing rules, and sends nothing."""
        return "via" in shell(cluster, "one-node-1", f"ip route get 169.254.169.254 uid {uid} || :")

    boot = shell(cluster, "one-node-1", "cat /proc/sys/kernel/random/boot_id")
    assert may_read_metadata(0) and not may_read_metadata(1000)
    shell(cluster, "one-node-1", "systemd-run --on-active=1 reboot")
    cluster.wait_until(lambda: shell(cluster, "one-node-1", "cat /proc/sys/kernel/random/boot_id") != boot,
                       600, "the instance has rebooted", poll=3)
    assert may_read_metadata(0) and not may_read_metadata(1000)
    cluster.agentctl(cluster.leader(), "delete", "one", "--yes", seconds=120)


def test_an_instance_that_has_lost_the_cluster_terminates_itself(cluster, ec2):
    ec2.add_cloud("--instance-timeout", "30s")
    samples.apply(cluster, cluster.leader(), ONE.format(image="ami-mini", more=""))
    assert ec2.names() == ["one-node-1"]
    for host in cluster.hosts:
        host.power_cut()
    cluster.wait_until(lambda: ec2.instances() == {}, 90, "the instance is terminated", poll=1)
    assert "no contact with the cluster for 30 s" in ec2.consoles()

"""The package on a standard Debian host, with systemd and libvirt's default settings.

The host is emulated and slow, so nothing here tests speed. The tests run in order.
"""

import contextlib
import http.server
import json
import pathlib
import re
import subprocess
import threading

import pytest

from harness import enclosure
from harness.ceph import POOL, USER, Ceph
from harness.nesting import has_nested_kvm
from harness.network import run
from harness.waiting import Timeout, wait_until
from emulated_host import EmulatedHost

BUILD = enclosure.REPOSITORY / "build"
TIMEOUT = 1200

# The setup of docs/guides/hosts.md#one-host, with timing for an emulated one.
INIT_CLUSTER = """
virsh net-autostart default && virsh net-start default
agentctl cluster init --no-start --bridge virbr0 --cidr 192.168.122.0/24 --gateway 192.168.122.1
echo 'timing: {heartbeat: 500ms, leader_lease: 5s, host_lease: 20s}' >>/etc/cierzo/agentd.yaml
agentctl cluster init
"""


def payload(directory):
    """Creates a tar file with the package and the images, which the host reads as a disk."""
    package = max(BUILD.glob("cierzo_*_amd64.deb"), key=lambda path: path.stat().st_mtime)
    archive = directory / "cargo.tar"
    subprocess.run(["tar", "-cf", archive, "-C", BUILD, package.name, "images/mini.qcow2",
                    "images/mini.qcow2.yaml", "images/boot/vmlinux", "images/boot/mini.cpio",
                    "images/disks/appliance.qcow2"], check=True)
    return archive


class DebianHost(EmulatedHost):
    """The emulated host, with an administrator's commands."""

    def type(self, script, seconds=TIMEOUT):
        """Runs a script that must succeed, and returns its output."""
        code, output = self.shell(script, seconds)
        assert code == 0, f"{script}\n{output}\n{self.log()}"
        return output.strip()

    def short(self, command):
        """Returns the output of a quick command. Raises RuntimeError if it does not finish."""
        try:
            return self.shell(command, 30)[1].strip()
        except Timeout as error:
            raise RuntimeError(command) from error

    def log(self):
        """Returns the last journal lines of the daemons, and AppArmor's last denials."""
        return self.shell("journalctl --no-pager -n 60 -u 'agentd*' -u cierzo-guard -u 'libvirtd*'\n"
                          "dmesg | grep DENIED | tail")[1]

    def up(self):
        """Waits until the host has booted."""
        wait_until(lambda: self.short("systemctl is-system-running") == "running", TIMEOUT,
                   "the host has booted without a failed unit",
                   lambda: self.shell("systemctl --failed; systemctl list-jobs")[1])


@pytest.fixture(scope="module", name="host")
def booted_host(request):
    """The booted host, without Cierzo. Its journal is saved in build/logs."""
    directory = pathlib.Path(enclosure.scratch())
    host = DebianHost(BUILD / "host", directory, payload(directory))
    host.up()
    yield host
    try:
        (BUILD / "logs").mkdir(exist_ok=True)
        (BUILD / "logs" / f"{request.module.__name__}.journal").write_text(
            host.shell("journalctl --no-pager")[1], encoding="utf-8")
    finally:
        host.process.kill()
        host.process.wait()


def test_the_units_stay_inactive_until_a_cluster_is_created(host):
    host.type("tar -xf /dev/vdb -C /srv")
    host.type("DEBIAN_FRONTEND=noninteractive apt-get install -y /srv/cierzo_*.deb")
    host.type("cp -r /srv/images/mini* /srv/images/boot /var/lib/cierzo/images/")
    assert host.shell("systemctl is-active agentd cierzo-guard")[1].split() == ["inactive"] * 2
    assert host.type("systemctl is-enabled agentd cierzo-guard").split() == ["enabled"] * 2
    assert host.type("systemctl --failed --no-legend") == ""


def test_cluster_init_starts_the_units(host):
    host.type(INIT_CLUSTER)
    assert host.type("systemctl is-active agentd cierzo-guard").split() == ["active"] * 2
    wait_until(lambda: "leader: node1" in host.shell("agentctl status")[1], TIMEOUT,
               "node1 is the leader",
               host.log)
    assert "<title>" in host.type("curl -sSfk https://10.0.2.15:7480/")
    wait_until(lambda: host.shell("test -s /etc/cierzo/membership/node1")[0] == 0, 60,
               "the agent has written the second copy of the membership", host.log)


def test_the_self_test_works_within_the_limits_of_the_unit_and_of_apparmor(host):
    report = json.loads(host.type("agentctl selftest --output json 2>/dev/null"))
    assert [row["step"] for row in report["steps"] if row["result"] == "passed"] == ["boot", "snapshot", "rollback"]
    assert host.type("virsh list --all --name") == ""


# The replica needs a second host. It is a copy of the packaged unit with a libvirtd of its own, so
# it has the restrictions of a real agent. It runs no VMs and therefore needs no guard. It gets no
# nft, because the two agents would keep replacing each other's packet filter.
ADD_NODE2 = r"""
set -e
mkdir -p /run/libvirt2 /etc/cierzo2 /etc/systemd/system/agentd2.service.d
install -d -m 711 /var/lib/cierzo2
systemd-run --quiet --unit libvirtd2 -p Type=notify -p TimeoutSec=600 \
  -p BindPaths=/run/libvirt2:/run/libvirt \
  -p 'TemporaryFileSystem=/var/lib/libvirt /etc/libvirt/qemu' libvirtd --pid-file /run/libvirt/pid
key=$(agentctl keygen /etc/cierzo2/secret.key)
cat >/etc/cierzo2/agentd.yaml <<END
host: {id: 2, name: node2}
listen: 10.0.2.15:7402
hosts:
$(grep 'id: 1,.*key:' /etc/cierzo/agentd.yaml)
  - {id: 2, name: node2, address: "10.0.2.15:7402", key: '$key', voter: false}
secret_key_file: /etc/cierzo2/secret.key
networks: [{name: guests, cidr: 192.168.122.0/24, bridge: virbr0}]
state: /var/lib/cierzo2
socket: /run/cierzo/agent2.sock
http: {listen: "off"}
guard: {require: false, shared_memory: /run/cierzo/guard2.shm}
$(grep ^timing: /etc/cierzo/agentd.yaml)
END
sed 's|/usr/bin/agentd|& --config /etc/cierzo2/agentd.yaml|' /lib/systemd/system/agentd.service \
  >/etc/systemd/system/agentd2.service
printf '[Service]\nBindPaths=/run/libvirt2:/run/libvirt /bin/true:/usr/sbin/nft\n' \
  >/etc/systemd/system/agentd2.service.d/libvirt.conf
systemctl daemon-reload
agentctl host add node2 --id 2 --address 10.0.2.15:7402 --key="$key"
systemctl start agentd2
"""

# A guest inside an emulated host boots slowly, so the disk is blank. The tests write
# through the VM's disk device with QEMU's monitor.
VM = "safe-vm-1"
APPLY = """
set -e
qemu-img create -q -f qcow2 /var/lib/cierzo/images/blank.qcow2 16M
cat >/root/safe.yaml <<END
generic:
  safe:
    ensure: running
    vm_mem: 128 MiB
    pool: [node1, node2]
    hang_timeout: "off"
    shutdown_timeout: 20s
    vm: {ip: 192.168.122.10, image: blank.qcow2, guest_setup: image, stateful: true, disk_mode: replicated}
END
agentctl apply --no-wait /root/safe.yaml
"""
QEMU_PID = f"cat /run/libvirt/qemu/{VM}.pid"
REPLICA = f"/var/lib/cierzo2/disks/replicas/{VM}.*"
SERVER_PID = f"cat {REPLICA}/run/server.pid"
REPLICATION_SECONDS = 600


def disk_device(host):
    """Returns QEMU's description of the VM's disk device."""
    reply = host.short(f"""virsh qemu-monitor-command {VM} '{{"execute": "query-block"}}'""")
    return json.loads(reply)["return"][0]


def wait_for_driver(host, driver):
    """Waits until the VM's disk uses a block driver: `quorum` with a replica, `qcow2` without."""
    wait_until(lambda: disk_device(host)["inserted"]["drv"] == driver, REPLICATION_SECONDS,
               f"the disk of {VM} uses {driver}", host.log, poll=3)


def wait_until_in_sync(host):
    """Waits until a leader sees both hosts online, and the replica in sync."""
    wait_until(lambda: re.search(r"(?s) 2 online.*in sync", host.short("agentctl status")),
               REPLICATION_SECONDS, "the replica is in sync", host.log, poll=3)


def write(host, pattern):
    """Fills the first 4 KiB of the VM's disk with the byte `pattern`, and flushes them."""
    device = disk_device(host)["qdev"]
    for command in (f"write -P {pattern} 0 4k", "flush"):
        host.type(f"""virsh qemu-monitor-command --hmp {VM} 'qemu-io -d {device} "{command}"'""")


def assert_written(host, file, pattern):
    """Checks that a disk file has the data from `write`."""
    host.type(f"qemu-io -r -U -c 'read -P {pattern} 0 4k' {file}")


def assert_confined(host):
    """Checks that the VM's QEMU uses KVM, and runs unprivileged under its AppArmor profile."""
    assert "anon_inode:kvm-vcpu:0" in host.type(f"ls -l /proc/$({QEMU_PID})/fd")
    profile = host.type(f"cat /proc/$({QEMU_PID})/attr/current")
    assert re.fullmatch(r"libvirt-\S+ \(enforce\)", profile)
    assert host.type(f"ps -o user:20= -p $({QEMU_PID})") == "libvirt-qemu"


def test_a_vm_that_apparmor_confines_writes_to_its_replica(host):
    host.type(ADD_NODE2)
    wait_until(lambda: re.search(r"node2 .*online", host.short("agentctl host list")),
               REPLICATION_SECONDS, "node2 is online", host.log, poll=3)
    host.type(APPLY)
    wait_for_driver(host, "quorum")
    assert_confined(host)
    assert host.type("find /var/lib/libvirt -name keys.psk") == "", "the key must not stay there"
    write(host, 1)
    assert_written(host, f"{REPLICA}/disk.qcow2", 1)


def test_the_agent_is_protected_from_memory_pressure_but_not_its_children(host):
    agent = host.type("systemctl show --property=MainPID --value agentd")
    assert host.type(f"cat /proc/{agent}/oom_score_adj") == "-900"
    assert int(host.type(f"grep VmLck /proc/{agent}/status").split()[1]) > 0
    assert host.type("cat /sys/fs/cgroup/system.slice/agentd.service/memory.swap.max") == "0"
    assert int(host.type(f"cat /proc/{host.type(SERVER_PID)}/oom_score_adj")) >= 0


def test_the_package_raises_the_limit_on_native_aio(host):
    assert host.type("cat /proc/sys/fs/aio-max-nr") == "1048576"


def test_the_packet_filter_outlasts_a_flush_while_the_agent_is_stopped(host):
    wait_until_in_sync(host)
    host.type("iptables-save >/root/libvirt-rules; systemctl stop agentd2 && systemctl stop agentd")
    try:
        host.type("nft flush ruleset")
        wait_until(lambda: host.shell("nft list chain bridge cierzo from_vm")[0] == 0, 60,
                   "the rules are back", host.log, poll=1)
    finally:
        host.type("iptables-restore /root/libvirt-rules; systemctl start agentd agentd2")


def test_the_replica_survives_a_restart_of_both_agents(host):
    wait_until_in_sync(host)  # Only a leader can record the stop of an agent.
    before = host.type(QEMU_PID), host.type(SERVER_PID)
    host.type("systemctl restart agentd2 && systemctl restart agentd")
    wait_until_in_sync(host)
    write(host, 2)
    assert_written(host, f"{REPLICA}/disk.qcow2", 2)
    assert (host.type(QEMU_PID), host.type(SERVER_PID)) == before


def test_the_vm_is_detached_from_a_dead_replica_and_gets_a_new_one(host):
    """The VM writes nothing, so the agent sees the failure only in QEMU's sockets."""
    qemu, server = host.type(QEMU_PID), host.type(SERVER_PID)
    host.type(f"systemctl stop agentd2 && kill -KILL {server}")
    wait_for_driver(host, "qcow2")
    assert "the connection to the replica was lost" in host.type("agentctl events")
    write(host, 3)
    assert_written(host, f"/var/lib/cierzo/disks/{VM}.qcow2", 3)
    host.type("systemctl start agentd2")
    wait_for_driver(host, "quorum")
    wait_until(lambda: len(host.short(f"ls -d {REPLICA}").split()) == 1, REPLICATION_SECONDS,
               "the old replica is deleted", host.log, poll=3)
    assert_written(host, f"{REPLICA}/disk.qcow2", 3)
    assert host.type(QEMU_PID) == qemu


def test_a_vm_that_apparmor_confines_is_backed_up_and_restored(host):
    """The second backup begins after libvirt has rewritten the VM's profile."""
    wait_until_in_sync(host)
    host.type("agentctl backup repo add local /var/backups/cierzo --allow-local")
    for pattern in (4, 5):
        write(host, pattern)
        host.type("agentctl backup create safe")
    write(host, 6)
    host.type("agentctl backup restore safe --yes")
    assert_written(host, f"/var/lib/cierzo/disks/{VM}.qcow2", 5)


def test_a_reboot_shuts_the_vm_down_before_the_units_that_it_needs(host):
    """The blank disk has no guest that would shut down, so the VM lasts for its whole timeout.
    The agent is killed in that time."""
    wait_until_in_sync(host)
    qemu = host.type(QEMU_PID)
    host.type("systemctl restart cierzo-shutdown")
    assert host.type(QEMU_PID) == qemu, "stopping only the unit must leave the VM alone"
    boot = host.type("cat /proc/sys/kernel/random/boot_id")
    host.type("systemd-run --property=DefaultDependencies=no sh -c '"
              "until journalctl -u agentd | grep -q node1.is.shutting.down; do sleep 1; done; "
              "systemctl kill --kill-who=main --signal=KILL agentd'")
    host.type("mkdir -p /var/log/journal; journalctl --flush; systemd-run --on-active=5 reboot")
    wait_until(lambda: host.short("cat /proc/sys/kernel/random/boot_id") != boot, TIMEOUT,
               "the host has rebooted", poll=5)
    host.up()
    journal = host.type("journalctl --no-pager -b -1 -o cat | tail -n 600")
    order = ["\nnode1 is shutting down", f"stop {VM} on this host",
             f"{VM}: its guest did not shut down", "node1 runs no VMs, and can be powered off",
             "Stopping cierzo-guard.service", "Stopping libvirtd.service"]
    assert "the agent has died during the shutdown" in journal, journal
    assert not [text for text in order if text not in journal], journal
    assert journal.rindex("Stopping cierzo-filter") > journal.rindex("can be powered off"), journal
    assert sorted(order, key=journal.rindex) == order, journal
    assert journal.rindex("Cierzo replica") > journal.rindex("can be powered off"), journal
    wait_until(lambda: host.short(f"virsh domstate {VM}") == "running", REPLICATION_SECONDS,
               f"{VM} runs again", host.log, poll=3)


# The agent's first four arguments name the configuration file and the user.
FORWARD_CEPH = """\
#!/bin/sh
[ "$1" != --version ] || exec /usr/bin/ceph --version
shift 4
exec curl -sSf --data "$*" http://{}:{}/
"""


@contextlib.contextmanager
def ceph_program_outside(host, ceph):
    """Runs the host's `ceph` commands on the test machine, with the same key, unless it has KVM.

    `ceph` is written in Python. One call costs an emulated CPU 7 to 11 s, and the agent waits 10 s.
    `rbd`, `qemu-img` and the VM's QEMU still run on the host.
    """
    if has_nested_kvm():
        yield
        return

    class Command(http.server.BaseHTTPRequestHandler):
        """Answers the words of a command with its output."""

        def do_POST(self):  # pylint: disable=invalid-name
            """A command that fails closes the connection."""
            words = self.rfile.read(int(self.headers["Content-Length"])).decode().split()
            output = ceph.run("ceph", "--id", USER, "--keyring", ceph.keyring, *words)
            self.send_response(200)
            self.end_headers()
            self.wfile.write(output.encode())

    with http.server.ThreadingHTTPServer((ceph.address, 0), Command) as server:
        host.type(f"cat >/usr/local/bin/ceph <<'END'\n{FORWARD_CEPH.format(*server.server_address)}"
                  "END\nchmod +x /usr/local/bin/ceph")
        threading.Thread(target=server.serve_forever, daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def test_a_vm_that_apparmor_confines_writes_to_ceph(host):
    """Follows docs/guides/shared-storage.md. Ceph runs outside the emulated host."""
    host.type("agentctl host confirm-lost --yes node2")  # Its units do not outlast the reboot.
    host.type("agentctl delete safe --yes")
    run("ip", "address", "add", "10.99.0.1/32", "dev", "lo")
    with Ceph("10.99.0.1") as ceph, ceph_program_outside(host, ceph):
        host.type(f"""set -e; umask 077
            echo '{ceph.keyring.read_text("utf-8")}' >/etc/ceph/ceph.client.cierzo.keyring
            echo 'ceph: {{monitors: [{ceph.address}], pool: {POOL}}}' >>/etc/cierzo/agentd.yaml
            sed -i 's/disk_mode: replicated/disk_mode: rbd/' /root/safe.yaml
            systemctl restart agentd""")
        wait_until(lambda: host.shell("agentctl apply --no-wait /root/safe.yaml")[0] == 0,
                   REPLICATION_SECONDS, "the host has found the pool",
                   lambda: host.short("agentctl plan /root/safe.yaml"), poll=3)
        wait_until(lambda: host.short(f"virsh domstate {VM}") == "running", REPLICATION_SECONDS,
                   f"{VM} runs", host.log, poll=20)  # Ceph's tools need the only CPU.
        assert_confined(host)
        write(host, 7)
        [image] = [name for name in ceph.images() if VM in name]
        ceph.run("rbd", "export", f"{POOL}/{image}", ceph.directory / "disk.raw")
        assert (ceph.directory / "disk.raw").read_bytes()[:4096] == bytes([7]) * 4096

"""Compares the throughput of a live migration with that of plain libvirt with TLS.

Two VMs with the same definition and the same random data move in turns between two hosts: one with
`agentctl migrate`, and one with `virsh migrate --tls`, whose QEMU processes connect directly. Both
copy their local disk. libvirt's statistics of the completed job give the bytes and the time for
both. The hosts' link has no speed limit, which would hide the cost of either way. Each has its default
cipher: AES-128-GCM for Cierzo, and AES-256-GCM for GnuTLS. `command_seconds` is not part of the
ratio; it includes what Cierzo does before and after the job.

tests/bench/standby calls measure(). The module also runs by itself.
"""

import re
import shutil
import statistics
import time
from xml.etree import ElementTree

import bench_harness
from harness import samples
from harness.cluster import Cluster
from harness.guest import Vm
from harness.network import run

MANAGED, PLAIN = "moved-node-1", "plain"
MEMORY_MIB, DISK_MIB = 768, 256  # The random data in each guest.
DISK_SIZE = "512M"
# An emulated guest makes random data slowly, so a block is repeated. QEMU sends every page that is
# not zero, and no stream compressor looks that far back.
BLOCK_MIB = 16
FILL = f"""set -e
mkdir /fill; mount -t tmpfs -o size=100% none /fill; cd /fill
dd if=/dev/urandom of=1 bs=1M count={BLOCK_MIB}
until [ $(df -m /data | awk 'END {{print $4}}') -gt {DISK_MIB} ]; do sleep 1; done
for i in $(seq {DISK_MIB // BLOCK_MIB}); do dd if=1 of=/data/$i bs=1M; done; sync
for i in $(seq 2 {MEMORY_MIB // BLOCK_MIB}); do dd if=1 of=$i bs=1M; done
"""
MIB_PER_UNIT = {"B": 2**-20, "KiB": 2**-10, "MiB": 1, "GiB": 2**10}


def set_up_tls(cluster):
    """Gives libvirtd and QEMU the certificates that their manuals ask for. Returns the directory."""
    pki = cluster.directory / "pki"
    pki.mkdir()

    def issue(name, *options):
        run("openssl", "req", "-x509", "-nodes", "-newkey", "ec", "-pkeyopt",
            "ec_paramgen_curve:P-256", "-subj", f"/CN={name}", "-keyout", f"{pki}/{name}-key.pem",
            "-out", f"{pki}/{name}-cert.pem", *options)
        (pki / f"{name}-key.pem").chmod(0o644)  # QEMU's user reads it.
        for part in ("key", "cert"):  # QEMU's names have a hyphen, and libvirt's have none.
            shutil.copy(pki / f"{name}-{part}.pem", pki / f"{name}{part}.pem")
    issue("ca")
    addresses = ",".join(f"IP:{host.address}" for host in cluster.hosts)
    for name in ("server", "client"):
        issue(name, "-CA", f"{pki}/ca-cert.pem", "-CAkey", f"{pki}/ca-key.pem", "-addext",
              "basicConstraints=critical,CA:FALSE", "-addext", f"subjectAltName={addresses}")
    for host in cluster.hosts:
        host.stop("libvirtd")
        daemon, qemu = (host.directory / "etc" / name for name in ("libvirtd.conf", "qemu.conf"))
        daemon.write_text(daemon.read_text().replace("listen_tls = 0", "listen_tls = 1")
                          + f'ca_file = "{pki}/cacert.pem"\ncert_file = "{pki}/servercert.pem"\n'
                          + f'key_file = "{pki}/serverkey.pem"\n')
        qemu.write_text(qemu.read_text() + f'migrate_tls_x509_cert_dir = "{pki}"\n'
                        + "migrate_tls_x509_verify = 1\n")
        host.start_libvirtd("--listen")
    return pki


def create_plain_disk(cluster, host):
    """Creates an empty overlay for the plain VM. It has the same path on every host."""
    path = "/var/lib/libvirt/plain.qcow2"
    host.run("qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2", "-b",
             cluster.images / "mini.qcow2", path, DISK_SIZE)
    return path


def start_plain_vm(cluster, host):
    """Starts a copy of the managed VM's definition, without what only one VM can have."""
    domain = ElementTree.fromstring(host.virsh("dumpxml", "--migratable", MANAGED))
    for parent in list(domain.iter()):
        for child in list(parent):
            if child.tag in ("uuid", "metadata", "log", "mac") or (parent.tag, child.tag) in (
                    ("interface", "target"), ("channel", "source")):
                parent.remove(child)
    domain.find("name").text = PLAIN
    domain.find("devices/disk/source").set("file", create_plain_disk(cluster, host))
    host.virsh("create", samples.write(cluster, "plain.xml",
                                       ElementTree.tostring(domain, encoding="unicode")))


def time_migration(name, target, migrate):
    """Calls `migrate`, and returns the figures of the VM's arrival on `target`."""
    def received_mib():
        return int(target.run("cat", "/sys/class/net/up0/statistics/rx_bytes")) / 2**20
    before, began = received_mib(), time.monotonic()
    migrate()
    command_seconds = time.monotonic() - began
    job = target.virsh("domjobinfo", "--completed", name)

    def read_mib(label):
        amount, unit = re.search(rf"{label}: +([\d.]+) (\w+)", job).groups()
        return float(amount) * MIB_PER_UNIT[unit]
    mib = read_mib("Memory processed") + DISK_MIB  # The target's statistics omit the disk.
    if not MEMORY_MIB + DISK_MIB <= mib <= received_mib() - before:
        raise RuntimeError(f"the migration of {name} did not send all of its data:\n{job}")
    seconds = int(re.search(r"Time elapsed: +(\d+)", job)[1]) / 1000
    figures = {"mib": mib, "seconds": seconds, "mib_per_second": mib / seconds,
               "memory_mib_per_second": read_mib("Memory bandwidth"),
               "command_seconds": command_seconds}
    bench_harness.log(f"   {name}: {mib:.0f} MiB in {seconds:.1f} s")
    return figures


def measure(programs, rounds=3):
    """Returns `migration_ratio`, and the medians of `cierzo` and `libvirt_tls` that it comes from.

    It needs an enclosure that has no cluster. `programs` is the directory with agentd.
    """
    with Cluster(hosts=2, programs=programs, types=[samples.TYPES], memory="4 GiB") as cluster:
        pki = set_up_tls(cluster)
        cluster.start_agents()
        cluster.wait_until_online()
        samples.apply(cluster, cluster.leader(),
                      samples.manifest("bare", "moved", {"node": "10.77.9.1"}, vm_mem="1 GiB",
                                       disk_mode="local", disk_size=DISK_SIZE))
        source = cluster.host(samples.instances(cluster, "moved")[MANAGED]["host"])
        target, = (host for host in cluster.hosts if host is not source)
        start_plain_vm(cluster, source)
        for guest in (Vm(source, MANAGED), Vm(source, PLAIN)):
            cluster.wait_until(guest.answers, samples.BOOT_SECONDS, f"{guest.name} has booted")
            # Cierzo grows the file system of its own VM, and a second resize2fs beside that would fail.
            grow = "resize2fs /dev/vda || exit\n" if guest.name == PLAIN else ""
            status, output = guest.shell(grow + FILL, seconds=120)
            if status != 0:
                raise RuntimeError(f"cannot fill {guest.name}: {output}")

        def move_managed():
            cluster.agentctl(source, "migrate", MANAGED, "--to", target.name, seconds=120)

        def move_plain():
            source.virsh("migrate", "--live", "--p2p", "--auto-converge", "--copy-storage-inc",
                         "--tls", PLAIN, f"qemu+tls://{target.address}/system?pkipath={pki}",
                         f"tcp://{target.address}")
        sides = [("cierzo", MANAGED, move_managed), ("libvirt_tls", PLAIN, move_plain)]
        runs = {}
        for _ in range(rounds):
            create_plain_disk(cluster, target)
            for side, name, move in sides:
                runs.setdefault(side, []).append(time_migration(name, target, move))
            sides.reverse()
            source, target = target, source
    result = {side: {key: round(statistics.median(figure[key] for figure in figures), 2)
                     for key in figures[0]} for side, figures in runs.items()}
    ratio = result["cierzo"]["mib_per_second"] / result["libvirt_tls"]["mib_per_second"]
    return {"migration_ratio": round(ratio, 2), **result}


def main(options):
    """Measures each build."""
    for programs in options.programs:
        result = measure(programs, options.rounds)
        bench_harness.print_result(options, result,
                                   [f"{key}: {value}" for key, value in result.items()])


if __name__ == "__main__":
    parser = bench_harness.arguments(__doc__.partition("\n")[0])
    parser.add_argument("--rounds", type=int, default=3, help="migrations of each VM (default: 3)")
    bench_harness.run_enclosed(__file__, main, parser)

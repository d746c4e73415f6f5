"""UEFI variables and TPM state on each kind of disk."""

import shutil

import pytest

from harness import appliances, backups, disks, samples
from harness.ceph import Ceph
from harness.firmware import Vault
from harness.snapshots import snapshot

KINDS = ["local", "replicated", "shared", "rbd"]
TEMPLATE = """<domain><os><type arch='x86_64' machine='q35'>hvm</type>
<loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.fd</loader>
<nvram template='/usr/share/OVMF/OVMF_VARS_4M.fd'>/var/lib/libvirt/qemu/nvram/a.fd</nvram></os>
<features><acpi/></features>
<devices><tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm></devices></domain>"""


@pytest.fixture(scope="module", name="cluster")
def cluster_with_ceph():
    """The cluster, with Ceph and the backup repository `nas`."""
    with samples.OwnImagesCluster() as created, Ceph(created.network.control) as ceph:
        created.ceph = ceph
        created.settings = ceph.settings()
        created.start_agents()
        created.wait_until_online()
        created.agentctl(created.host(1), "image", "import", disks.DIRECTORY / disks.APPLIANCE)
        backups.add_repository(created, "nas", created.directory / "nas")
        yield created


def declare(cluster, kind):
    """Starts a VM on that kind of disk. Only the local one has UEFI, which boots slowly."""
    fields = {"disk": kind, "firmware": "bios", "backup": {"to": "nas", "every": "never"}}
    if kind == "shared":
        fields["image"] = str(shutil.copy(disks.DIRECTORY / disks.APPLIANCE, cluster.directory))
    if kind == "local":
        fields.update(firmware=None, tpm=None, vm_domain=TEMPLATE)
    address = f"10.77.4.{KINDS.index(kind) + 1}"
    return Vault(cluster, kind, address, health_check=appliances.HTTP, **fields).apply()


def has_tpm_state(host, vm):
    """True if libvirt's directory on the host has the VM's TPM."""
    return any(file.read_text("ascii").endswith(vm.name)
               for file in host.directory.glob("lib/swtpm/*/cierzo"))


@pytest.mark.parametrize("kind", KINDS)
def test_the_state_follows_the_disk(cluster, kind):
    vm = declare(cluster, kind)
    vm.write("backed up")
    backups.create(cluster, kind)
    if kind != "shared":  # It has no snapshots, and libvirt migrates it only on NFS or the like.
        vm.write("in the snapshot")
        snapshot(cluster, "create", kind, "one")
        vm.write("later")
        snapshot(cluster, "rollback", kind, "one", "--yes", "--no-undo")
        vm.check("in the snapshot")
        snapshot(cluster, "delete", kind, "one", "--yes")

        vm.write("before the migration")
        boot, source = appliances.boot_id(vm.address), vm.primary()
        vm.agentctl("migrate", vm.name)
        assert vm.primary() is not source and appliances.boot_id(vm.address) == boot
        vm.check()
        assert not has_tpm_state(source, vm)
    if kind == "replicated":
        vm.wait_until_in_sync()
    vm.write("before the power cut")
    vm.cut_power()
    vm.check()

    backups.backup(cluster, "restore", kind, "--yes")
    vm.check("backed up")
    if kind == "replicated":
        backups.backup(cluster, "verify", kind)
    vm.agentctl("delete", kind, "--yes")
    samples.wait_until_deleted(cluster, kind)
    for host in cluster.hosts:
        assert not has_tpm_state(host, vm), host.name
        assert not list(host.directory.glob(f"cierzo/state/disks/{vm.name}*")), host.name

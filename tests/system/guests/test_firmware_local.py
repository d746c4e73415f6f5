"""UEFI variables and TPM state on a local disk. A template declares both devices."""

from harness import firmware_state, samples

TEMPLATE = """<domain><os><type arch='x86_64' machine='q35'>hvm</type>
<loader readonly='yes' type='pflash'>/usr/share/OVMF/OVMF_CODE_4M.fd</loader>
<nvram template='/usr/share/OVMF/OVMF_VARS_4M.fd'>/var/lib/libvirt/qemu/nvram/a.fd</nvram></os>
<features><acpi/></features>
<devices><tpm model='tpm-crb'><backend type='emulator' version='2.0'/></tpm></devices></domain>"""


def test_the_state_follows_the_disk():
    with samples.OwnImagesCluster() as cluster:
        firmware_state.start(cluster)
        firmware_state.check_that_it_follows_the_disk(cluster, "local", firmware=None, tpm=None,
                                                      vm_domain=TEMPLATE)

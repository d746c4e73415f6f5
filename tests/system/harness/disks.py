"""The small guests of tests/disks/build, which their firmware boots, and their web server.

An interface whose MAC address is the default one of 10.77.A.B takes that address, and any other
asks DHCP. The functions of `appliances` work with these guests too.
"""

import shutil
import urllib.error
import urllib.request

from . import enclosure, samples
from .cluster import IMAGES
from .copies import copy_images

DIRECTORY = IMAGES / "disks"
UEFI, APPLIANCE, INSTALLER = "uefi.qcow2", "appliance.qcow2", "installer.iso"
MEMORY = "256 MiB"

# The places that keep a text: an NV index of the TPM, a UEFI variable, and a file on the disk.
TPM, VARIABLE, FILE = "tpm", "variable", "file"


def images():
    """Creates an image directory for a cluster, with the mini image and the three small guests."""
    directory = enclosure.scratch() / "disk-images"
    (directory / "boot").mkdir(parents=True)
    for name in ("mini.qcow2", "mini.qcow2.yaml", "boot/vmlinux", "boot/mini.cpio"):
        shutil.copy(IMAGES / name, directory / name)
    for name in (UEFI, APPLIANCE, INSTALLER):
        shutil.copy(DIRECTORY / name, directory / name)
    return directory


def _request(address, path, body=None, seconds=20):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    try:
        with opener.open(f"http://{address}/cgi-bin/{path}", body, timeout=seconds) as response:
            return response.read().decode().strip()
    except urllib.error.HTTPError as error:
        raise OSError(f"{address}: {path}: {error.read().decode().strip()}") from error


def write(address, place, text):
    """Returns when the guest has stored a text of at most 64 bytes. Raises OSError on failure."""
    _request(address, f"place/{place}", text.encode())


def read(address, place):
    """The text in a place, or "" if there is none. Raises OSError if the guest lacks the device."""
    return _request(address, f"place/{place}")


def wait_until_up(cluster, address, seconds=samples.BOOT_SECONDS):
    """Waits until the guest's web server answers. The installer has none."""
    cluster.wait_until(lambda: _request(address, "health", seconds=1) == "", seconds,
                       f"the guest at {address} answers")


def directory_with(image):
    """Returns an image directory without large other images, which every agent would hash."""
    images = enclosure.scratch() / f"{image.stem}-images"
    if not images.exists():
        copy_images(IMAGES / "boot", images / "boot")
        for file in (*IMAGES.glob("mini.qcow2*"), *image.parent.glob(f"{image.name}*")):
            shutil.copy(file, images)
    return images

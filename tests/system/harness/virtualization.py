"""Detects whether KVM works on the test machine, by booting a guest.

On some nested hosts /dev/kvm can create VMs but cannot boot a normal kernel. The test is therefore
whether the guest agent answers.
"""

import json
import os
import pathlib
import socket
import subprocess
import tempfile
import time

from . import enclosure

BOOT_SECONDS = 15


def sidecar(image):
    """Reads an image's sidecar: `kernel` and `initrd` as absolute paths, and `cmdline`."""
    settings = {}
    for line in pathlib.Path(f"{image}.yaml").read_text(encoding="utf-8").splitlines():
        key, _, value = line.partition(": ")
        settings[key] = value.strip('"')
    for key in ("kernel", "initrd"):
        settings[key] = str(pathlib.Path(image).parent / settings[key])
    return settings


def _answers(path):
    """True when a guest agent answers guest-ping at this socket."""
    try:
        with socket.socket(socket.AF_UNIX) as agent:
            agent.settimeout(1)
            agent.connect(str(path))
            agent.sendall(b'{"execute": "guest-ping"}\n')
            return b"return" in agent.recv(4096)
    except OSError:
        return False


def boots(image, accelerator, seconds=BOOT_SECONDS):
    """True when the image's guest agent answers within `seconds` under this accelerator."""
    settings = sidecar(image)
    with tempfile.TemporaryDirectory(prefix="cierzo-boot-") as directory:
        agent = pathlib.Path(directory) / "agent"
        vm = subprocess.Popen(
            ["qemu-system-x86_64", "-nodefaults", "-display", "none", "-machine", "q35",
             "-accel", accelerator, "-cpu", "host" if accelerator == "kvm" else "max", "-m", "128",
             "-kernel", settings["kernel"], "-initrd", settings["initrd"],
             "-append", settings["cmdline"],
             "-drive", f"file={image},if=virtio,format=qcow2,snapshot=on",
             "-device", "virtio-serial",
             "-chardev", f"socket,id=agent,path={agent},server=on,wait=off",
             "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"],
            stdin=subprocess.DEVNULL, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL,
            preexec_fn=enclosure.die_with_parent)
        try:
            deadline = time.monotonic() + seconds
            while time.monotonic() < deadline and vm.poll() is None:
                if _answers(agent):
                    return True
                time.sleep(0.1)  # The poll interval.
            return False
        finally:
            vm.kill()
            vm.wait()


def probe(images, cache):
    """Returns "kvm" or "qemu" (emulation), for the setting `virtualization`.

    The result is cached in the file `cache` until the test machine reboots.
    """
    if not os.access("/dev/kvm", os.R_OK | os.W_OK):
        return "qemu"
    boot = pathlib.Path("/proc/sys/kernel/random/boot_id").read_text(encoding="utf-8").strip()
    try:
        known = json.loads(cache.read_text(encoding="utf-8"))
        if known["boot"] == boot:
            return known["virtualization"]
    except (OSError, ValueError, KeyError):
        pass
    found = "kvm" if boots(images / "mini.qcow2", "kvm") else "qemu"
    cache.parent.mkdir(parents=True, exist_ok=True)
    cache.write_text(json.dumps({"boot": boot, "virtualization": found}), encoding="utf-8")
    return found

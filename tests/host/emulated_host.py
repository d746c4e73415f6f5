"""A complete Debian host under QEMU, with its own kernel, systemd, AppArmor and libvirt's defaults.

The host has KVM; see harness/nesting.py. The guest agent runs the tests' commands as root.
"""

import base64
import json
import pathlib
import socket
import subprocess
import time

from harness import enclosure
from harness.nesting import outer_vm_options
from harness.waiting import wait_until

# `agentctl cluster init` finds the host's address from the default route. The host reaches the
# addresses of the enclosure, which is isolated.
NETWORK = "user,id=lan,net=10.0.2.0/24,host=10.0.2.2"

KERNEL_OPTIONS = "root=/dev/vda rw apparmor=1 security=apparmor"
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


class EmulatedHost:
    """Boots the image from tests/host/image on an overlay. The file `payload` is its /dev/vdb."""

    def __init__(self, image, directory, payload):
        self.directory = pathlib.Path(directory)
        self.agent = self.directory / "agent.sock"
        self.console = self.directory / "console.log"
        disk = self.directory / "disk.qcow2"
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2",
                        "-b", image / "disk.qcow2", disk], check=True)
        self.process = subprocess.Popen(
            ["nice", "qemu-system-x86_64", "-name", "host", *outer_vm_options(KERNEL_OPTIONS),
             "-kernel", image / "vmlinuz", "-initrd", image / "initrd.img",
             "-drive", f"file={disk},if=virtio,cache=unsafe",
             "-drive", f"file={payload},if=virtio,format=raw,readonly=on",
             "-netdev", NETWORK, "-device", "virtio-net-pci,netdev=lan",
             "-serial", f"file:{self.console}", "-device", "virtio-serial",
             "-chardev", f"socket,id=agent,path={self.agent},server=on,wait=off",
             "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"],
            stdin=subprocess.DEVNULL, preexec_fn=enclosure.die_with_parent)

    def ask(self, command, **arguments):
        """Sends a command to the guest agent. Raises OSError if it does not answer."""
        with socket.socket(socket.AF_UNIX) as agent:
            agent.settimeout(60)
            agent.connect(str(self.agent))
            # Synchronizing skips the unread replies to earlier commands.
            mark = time.monotonic_ns() % 2**31
            sync = json.dumps({"execute": "guest-sync-delimited", "arguments": {"id": mark}})
            agent.sendall(b"\xff" + sync.encode())
            with agent.makefile("rb") as lines:  # An open file would block the next client.
                output = {}
                while output.get("return") != mark:
                    line = lines.readline()
                    if not line:
                        raise ConnectionResetError("the emulated host is off")
                    output = json.loads(line.rpartition(b"\xff")[2])
                agent.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
                answer = json.loads(lines.readline())
        if "return" not in answer:
            raise RuntimeError(answer)
        return answer["return"]

    def shell(self, script, seconds=120):
        """Runs a shell script as root, and returns its exit status and output."""
        pid = self.ask("guest-exec", path="/bin/sh", arg=["-c", f"exec 2>&1\n{script}"],
                       env=[f"PATH={PATH}", "HOME=/root", "LC_ALL=C.UTF-8", "NO_COLOR=1"],
                       **{"capture-output": True})["pid"]

        def ended():
            status = self.ask("guest-exec-status", pid=pid)
            return status if status["exited"] else None
        status = wait_until(ended, seconds, f"`{script}` exits", poll=2)
        return (status.get("exitcode", 128 + status.get("signal", 0)),
                base64.b64decode(status.get("out-data", "")).decode(errors="replace"))

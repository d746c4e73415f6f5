"""A whole Debian machine under QEMU's emulation, as an administrator has one: its own kernel,
systemd, AppArmor and libvirt's own settings. What is typed there its guest agent types, as root.
"""

import base64
import json
import pathlib
import re
import socket
import subprocess
import time

from harness import enclosure
from harness.waiting import wait_until

# A route out is what `agentctl cluster init` finds its address by; nothing of it leads anywhere.
NETWORK = "user,id=lan,restrict=on,net=10.0.2.0/24,host=10.0.2.2"

# Without what takes long under emulation. The clock must be told its rate: measured on a busy machine
# it is wrong, and without it every look at the time costs as much as a device's.
COMMAND_LINE = (
    "root=/dev/vda rw console=ttyS0 quiet panic=-1 apparmor=1 security=apparmor mitigations=off "
    "nokaslr clearcpuid=erms,rep_good cryptomgr.notests no_timer_check tsc=reliable "
    "tsc_early_khz={khz}")
PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"


def clock_khz():
    """The rate of this machine's clock, which QEMU hands on."""
    text = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8")
    return round(float(re.search(r"cpu MHz\s*: ([0-9.]+)", text)[1]) * 1000)


class EmulatedHost:
    """The machine that tests/host/image has made, on a disk of its own in `directory`. `cargo`: a file
    that it finds as /dev/vdb.
    """

    def __init__(self, image, directory, payload):
        self.directory = pathlib.Path(directory)
        self.agent = self.directory / "agent.sock"
        self.console = self.directory / "console.log"
        disk = self.directory / "disk.qcow2"
        subprocess.run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "qcow2",
                        "-b", image / "disk.qcow2", disk], check=True)
        self.process = subprocess.Popen(
            ["nice", "qemu-system-x86_64", "-name", "host", "-nodefaults", "-display", "none",
             # A plain processor is emulated several times faster than one with all that there is.
             "-machine", "q35", "-accel", "tcg", "-cpu", "qemu64", "-smp", "1", "-m", "3072",
             "-kernel", image / "vmlinuz", "-initrd", image / "initrd.img", "-append",
             COMMAND_LINE.format(khz=clock_khz()),
             "-drive", f"file={disk},if=virtio,cache=unsafe",
             "-drive", f"file={payload},if=virtio,format=raw,readonly=on",
             "-netdev", NETWORK, "-device", "virtio-net-pci,netdev=lan",
             "-serial", f"file:{self.console}", "-device", "virtio-rng-pci",
             "-device", "virtio-serial",
             "-chardev", f"socket,id=agent,path={self.agent},server=on,wait=off",
             "-device", "virtserialport,chardev=agent,name=org.qemu.guest_agent.0"],
            stdin=subprocess.DEVNULL, preexec_fn=enclosure.die_with_parent)

    def ask(self, command, **arguments):
        """Asks its guest agent; OSError while it does not answer."""
        with socket.socket(socket.AF_UNIX) as agent:
            agent.settimeout(60)
            agent.connect(str(self.agent))
            # Whatever an earlier question has left is skipped.
            mark = time.monotonic_ns() % 2**31
            sync = json.dumps({"execute": "guest-sync-delimited", "arguments": {"id": mark}})
            agent.sendall(b"\xff" + sync.encode())
            with agent.makefile("rb") as lines:  # Else it stays connected, and nobody else can be.
                output = {}
                while output.get("return") != mark:
                    line = lines.readline()
                    if not line:
                        raise ConnectionResetError("the machine is off")
                    output = json.loads(line.rpartition(b"\xff")[2])
                agent.sendall(json.dumps({"execute": command, "arguments": arguments}).encode())
                answer = json.loads(lines.readline())
        if "return" not in answer:
            raise RuntimeError(answer)
        return answer["return"]

    def shell(self, script, seconds=120):
        """Runs a shell script there, as root: its exit status, and all that it has said."""
        pid = self.ask("guest-exec", path="/bin/sh", arg=["-c", f"exec 2>&1\n{script}"],
                       env=[f"PATH={PATH}", "HOME=/root", "LC_ALL=C.UTF-8", "NO_COLOR=1"],
                       **{"capture-output": True})["pid"]

        def ended():
            status = self.ask("guest-exec-status", pid=pid)
            return status if status["exited"] else None
        status = wait_until(ended, seconds, f"`{script}` ended", poll=2)
        return (status.get("exitcode", 128 + status.get("signal", 0)),
                base64.b64decode(status.get("out-data", "")).decode(errors="replace"))

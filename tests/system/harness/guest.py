"""Runs commands in guests without involving agentd, and starts VMs that no agent manages."""

import base64
import json
import subprocess
import tempfile
import time
from xml.sax.saxutils import quoteattr, escape

from . import virtualization
from .waiting import SLOWDOWN, wait_until

DOMAIN = """\
<domain type={type}>
  <name>{name}</name>
  <memory unit='MiB'>{memory_mib}</memory>
  <os><type arch='x86_64' machine='q35'>hvm</type>
    <kernel>{kernel}</kernel><initrd>{initrd}</initrd><cmdline>{cmdline}</cmdline></os>
  <features><acpi/><apic/></features>
  <cpu mode={cpu}/>
  <devices>
    <disk type='file' device='disk'><driver name='qemu' type='qcow2'/>
      <source file={disk}/><target dev='vda' bus='virtio'/></disk>
    <interface type='bridge'><source bridge='br0'/><model type='virtio'/>
      <rom enabled='no'/></interface>
    <channel type='unix'><target type='virtio' name='org.qemu.guest_agent.0'/></channel>
    <memballoon model='none'/>
  </devices>
</domain>
"""


class Vm:
    """The VM `name` on `host`, accessed through its guest agent."""

    def __init__(self, host, name):
        self.host, self.name = host, name

    def agent(self, command, **arguments):
        """Sends a command to the guest agent. Raises RuntimeError if it does not answer."""
        text = json.dumps({"execute": command, "arguments": arguments})
        return json.loads(self.host.virsh("qemu-agent-command", "--timeout", 5 * SLOWDOWN,
                                          self.name, text))["return"]

    def _agent_after_pause(self, command, **arguments):
        # A VM is paused for a moment whenever a replica is attached. libvirt then refuses a command
        # without sending it, so it cannot run twice.
        deadline = time.monotonic() + 2 * SLOWDOWN
        while True:
            try:
                return self.agent(command, **arguments)
            except RuntimeError as error:
                if "domain is not running" not in str(error) or time.monotonic() > deadline:
                    raise
            time.sleep(0.05)

    def answers(self):
        """True when the guest agent answers."""
        return self.agent("guest-ping") == {}

    def shell(self, command, seconds=30):
        """Runs a shell command in the guest; returns (exit status, output and errors)."""
        started = self._agent_after_pause("guest-exec", path="/bin/sh", arg=["-c", command],
                                          **{"capture-output": True})

        def finished():
            status = self._agent_after_pause("guest-exec-status", pid=started["pid"])
            return status if status["exited"] else None
        status = wait_until(finished, seconds, f"`{command}` exits in {self.name}", poll=0.05,
                            backoff=1.3)
        text = base64.b64decode(status.get("out-data", "")) + base64.b64decode(
            status.get("err-data", ""))
        return status["exitcode"], text.decode(errors="replace")

    def running(self):
        """True while libvirt lists the VM."""
        return self.name in self.host.virsh("list", "--name").split()

    def shut_down(self):
        """Presses the ACPI power button."""
        try:
            self.host.virsh("shutdown", "--mode", "acpi", self.name)
        except subprocess.TimeoutExpired as error:
            raise RuntimeError(f"{self.name}: virsh shutdown hangs") from error


class UnmanagedVm(Vm):
    """A VM that the test starts with virsh, on a new overlay of `image` in `directory`."""

    def __init__(self, cluster, host, name, image="mini.qcow2", directory=None, memory_mib=128):
        super().__init__(host, name)
        base = cluster.images / image
        settings = virtualization.sidecar(base)
        disk = (directory or host.directory) / f"{name}.qcow2"
        host.run("qemu-img", "create", "-q", "-f", "qcow2", "-b", base, "-F", "qcow2", disk)
        kvm = cluster.virtualization == "kvm"
        xml = DOMAIN.format(
            type=quoteattr(cluster.virtualization), name=escape(name), kernel=settings["kernel"],
            initrd=settings["initrd"], cmdline=escape(settings["cmdline"]), memory_mib=memory_mib,
            cpu=quoteattr("host-passthrough" if kvm else "maximum"), disk=quoteattr(str(disk)))
        with tempfile.NamedTemporaryFile("w", suffix=".xml", dir=host.directory) as file:
            file.write(xml)
            file.flush()
            host.virsh("create", file.name)

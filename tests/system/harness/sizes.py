"""A stateful VM that is declared with maximum sizes, and the sizes that its guest sees."""

import json

from . import samples
from .replication import Instance


class Elastic(Instance):
    """The only instance of a resource. It has a volume at /store."""

    def __init__(self, cluster, name, address, **settings):
        super().__init__(cluster, f"{name}-vm-1")
        self.resource = name
        self.role = {"ip": address, "image": "mini.qcow2", "stateful": True, "vm_mem": "256M",
                     "vm_mem_max": "1G", "vm_ncpu": 1, "vm_ncpu_max": 2,
                     "volumes": self.store("32M"), **settings}
        self.settings = {}

    @staticmethod
    def store(size):
        """The value of `volumes`."""
        return {"store": {"size": size, "mount": "/store"}}

    def manifest(self, **changes):
        """Writes the manifest with these changes of the role, and returns its path."""
        resource = {"ensure": "running", **self.settings, "vm": {**self.role, **changes}}
        return samples.write(self.cluster, f"{self.resource}.yaml",
                             json.dumps({"generic": {self.resource: resource}}, indent=1))

    def agentctl(self, *words):
        """Runs agentctl on the leader and returns its output."""
        return self.cluster.agentctl(self.cluster.leader(), *words, seconds=samples.BOOT_SECONDS)

    def refusal(self, *words):
        """Runs a command that must fail, and returns its error."""
        return samples.expect_failure(self.cluster, self.cluster.leader(), *words).errors

    def apply(self, *options, **changes):
        """Changes the role for good."""
        self.agentctl("apply", self.manifest(**changes), *options)
        self.role.update(changes)
        return self

    def boot_id(self):
        """Changes with every boot of the guest."""
        return self.shell("cat /proc/sys/kernel/random/boot_id")

    def cpus(self):
        """The CPUs that the guest uses."""
        return int(self.shell("grep -c ^processor /proc/cpuinfo"))

    def can_add_cpus(self):
        """False if the guest's kernel has reserved no room for more CPUs (PITFALLS.md, L39)."""
        return self.shell("cat /sys/devices/system/cpu/possible").strip() != "0"

    def memory_mib(self):
        """The memory that the guest can use."""
        return int(self.shell("grep MemTotal /proc/meminfo").split()[1]) >> 10

    def file_system_mib(self, directory="/store"):
        """The size of a file system of the guest."""
        blocks, block_size = self.shell(f"stat -f -c '%b %S' {directory}").split()
        return int(blocks) * int(block_size) >> 20

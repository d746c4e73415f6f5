"""A cluster on libvirt's test driver, whose VMs cost nothing but have no guests."""

from .cluster import Cluster
from .samples import TYPES

# The driver runs inside libvirtd, so that the domains survive an agent and end with their host.
DRIVER = "test+unix:///default?socket=/run/libvirt/libvirt-sock"


class GuestlessCluster(Cluster):
    """A cluster whose agents use the test driver of their host's libvirtd."""

    def __init__(self, memory="16 GiB", cpus=64):
        super().__init__(types=[TYPES], memory=memory, cpus=cpus)

    def configuration(self, host):
        return super().configuration(host).replace("qemu:///system", DRIVER)

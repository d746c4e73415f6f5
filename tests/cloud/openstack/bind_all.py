"""A mechanism driver for Neutron that binds every port, since no host has a Neutron agent."""

from neutron_lib.plugins.ml2 import api


class Driver(api.MechanismDriver):
    """Reports each port as active."""

    connectivity = "l2"

    def initialize(self):
        """Neutron requires this method."""

    def bind_port(self, context):
        """Chooses the first segment."""
        context.set_binding(context.segments_to_bind[0]["id"], "bridge", {"connectivity": "l2"}, status="ACTIVE")

"""The scripts of the built-in types as a guest gets them, for tests that run them without an agent."""

import re

import yaml

from .enclosure import REPOSITORY

TYPES = REPOSITORY / "resources" / "types"


def script_text(kind, name):
    """Returns a script with the files that it includes."""
    text = (TYPES / kind / name).read_text(encoding="utf-8")
    return re.sub(r"(?m)^\. \./(\S+)$", lambda line: script_text(kind, line[1]), text)


def default_variables(kind):
    """Returns the variables of a type's attributes, for a manifest that sets none and has VMs of the default size."""
    sizes = {"vm_ncpu": 1, "vm_mem": 1024}
    variables = {}
    for name, attribute in yaml.safe_load(script_text(kind, "type.yaml"))["attributes"].items():
        value = attribute.get("default", "a secret of 32 characters, and 1")
        if "default_from" in attribute:
            value = sizes[attribute["default_from"].partition(".")[2]]
        variables[f"CIERZO_ATTRIBUTE_{name.upper()}"] = str(value)
    return variables

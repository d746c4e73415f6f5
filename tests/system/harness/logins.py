"""Reads the cards of a lab, and logs in with them as a student would."""

import csv
import os
import subprocess

from . import samples


def read_cards(cluster, host, lab):
    """Returns the rows of `agentctl lab cards`, one for each VM."""
    return list(csv.DictReader(
        cluster.agentctl(host, "lab", "cards", "--format", "csv", lab).splitlines()))


def ssh(cluster, card, command, password=None, key=None):
    """Logs in from outside the cluster. Returns the output, or None if the login is refused."""
    askpass = samples.write(cluster, "askpass", '#!/bin/sh\necho "$PASSWORD"\n')
    askpass.chmod(0o700)
    method = ["-i", key, "-o", "BatchMode=yes"] if key else ["-o", "PubkeyAuthentication=no"]
    done = subprocess.run(
        ["ssh", "-F", "none", "-o", "StrictHostKeyChecking=no", "-o", "UserKnownHostsFile=/dev/null",
         "-o", "NumberOfPasswordPrompts=1", "-o", "KexAlgorithms=curve25519-sha256", *method,
         f"{card['user']}@{card['address']}", command],
        env={**os.environ, "SSH_ASKPASS": str(askpass), "SSH_ASKPASS_REQUIRE": "force",
             "PASSWORD": password or card["password"]},
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 0 or "Permission denied" in done.stderr, done.stderr
    return done.stdout.strip() if done.returncode == 0 else None

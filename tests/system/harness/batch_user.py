"""A person who uses a batch cluster through SSH."""

import subprocess

HEAD = "10.77.3.10"


class BatchUser:
    """A user with a key in `directory`. Her ssh refuses a head whose host key has changed."""

    def __init__(self, directory, name):
        self.name, self._key = name, directory / name
        self.public_key = directory / f"{name}.pub"
        if not self._key.exists():
            subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", name, "-f", self._key], check=True)

    def run(self, command):
        """Runs a command on the head, and returns its output. Raises RuntimeError if it fails."""
        options = ["BatchMode=yes", "StrictHostKeyChecking=accept-new", f"UserKnownHostsFile={self._key.parent}/known_hosts",
                   "ConnectTimeout=20", "ServerAliveInterval=10", "LogLevel=ERROR"]
        done = subprocess.run(["ssh", "-F", "none", "-i", self._key, *(f"-o{option}" for option in options),
                               f"{self.name}@{HEAD}", command], stdin=subprocess.DEVNULL, capture_output=True, text=True,
                              timeout=600, check=False)
        if done.returncode != 0:
            raise RuntimeError(f"{self.name}: {command}: exit {done.returncode}: {done.stdout}{done.stderr}")
        return done.stdout

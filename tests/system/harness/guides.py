"""Runs the commands of a guide on the first host of a cluster from `cluster init`."""

import os
import re
import subprocess

from .cluster import IMAGES, REPOSITORY
from .waiting import SLOWDOWN


class Guide:
    """A page of docs/guides with one manifest. A directory of the cluster stands in for /root."""

    def __init__(self, cluster, page):
        self.cluster, self.directory = cluster, cluster.directory / page
        self.directory.mkdir()
        self._text = read_guide(page).replace("/root/", f"{self.directory}/")
        self.manifest = self.directory / re.search(r"manifest as `(.*?)`", self._text)[1]
        self.manifest.write_text(re.search(r"(?s)```yaml\n(.*?)```", self._text)[1], encoding="utf-8")

    def follow(self):
        """Runs all shell blocks, and returns their output."""
        script = f'cd {self.directory}; ssh() {{ command ssh -o UserKnownHostsFile=known_hosts "$@"; }}\n'
        script += "".join(re.findall(r"(?s)```sh\n(.*?)```", self._text))
        done = subprocess.run([*self.cluster.hosts[0].enter, "sh", "-exc", script], text=True, timeout=1500 * SLOWDOWN,
                              env={**os.environ, "PATH": f"{self.cluster.programs}:{os.environ['PATH']}"}, check=False,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def change(self, old, new, *options):
        """Edits the manifest and applies it. Returns agentctl's output."""
        text = self.manifest.read_text(encoding="utf-8")
        assert old in text
        self.manifest.write_text(text.replace(old, new), encoding="utf-8")
        return self.cluster.agentctl(self.cluster.leader(), "apply", *options, self.manifest, seconds=900)


def read_guide(page):
    """Returns the text of a guide, with the paths of the sources in place of the package's, and the tests' images."""
    text = (REPOSITORY / "docs" / "guides" / f"{page}.md").read_text(encoding="utf-8")
    text = text.replace("/images/build ", "/images/build --for-tests ")
    return text.replace("/usr/share/cierzo", str(REPOSITORY / "resources")).replace("/var/tmp/images", str(IMAGES))


def read_commands(page, heading, replacements=None):
    """Returns the shell blocks below a heading of a guide. `replacements` adapts the example's names."""
    section = re.search(rf"(?ms)^#+ {re.escape(heading)}\n(.*?)(?=^#+ |\Z)", read_guide(page))[1]
    if replacements:
        section = re.sub("|".join(map(re.escape, replacements)), lambda found: replacements[found[0]], section)
    return re.findall(r"(?s)```sh\n(.*?)```", section)


def build_images():
    """Runs the guides' commands that build images. They need the network, which an enclosure lacks."""
    for page in "batch-clusters", "web-sites":
        for command in re.findall(r"(?m)^/\S+/images/build.*", read_guide(page)):
            subprocess.run(command.split(), stdout=2, check=True)


if __name__ == "__main__":
    build_images()

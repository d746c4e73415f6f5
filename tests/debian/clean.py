"""Clean Debian systems, as overlays of the one from tests/debian/root, and hosts that run on them.

They reveal dependencies that the package does not declare.
"""

import pathlib
import subprocess
import tempfile

from harness import enclosure
from harness.cluster import CACHE, IMAGES
from harness.host import LIBVIRTD_CONF, Host
from harness.kernel import kernel_mounts

ROOT = enclosure.REPOSITORY / "build" / "debian" / "root"
PARTS = ("usr", "etc", "var")  # Private to each host. The harness provides /run, /dev and /proc.

# Debian's defaults apply (an unprivileged QEMU user, virtlogd), except for the features that a host
# in namespaces lacks. tests/host covers those.
QEMU_CONF = """
security_driver = "none"
namespaces = [ ]
cgroup_controllers = [ ]
"""


def package():
    """The newest package that was built."""
    found = sorted((enclosure.REPOSITORY / "build").glob("cierzo_*_amd64.deb"),
                   key=lambda path: path.stat().st_mtime)
    assert found, "no package found; build it with: agent/package/build"
    return found[-1]


class System:
    """A clean Debian in `directory`, with nothing running."""

    def __init__(self, directory):
        self.root = directory / "root"
        for part in ("changes", "work", "root"):
            (directory / part).mkdir(parents=True)
        subprocess.run(["mount", "-t", "overlay", "overlay", "-o",
                        f"lowerdir={ROOT},upperdir={directory}/changes,workdir={directory}/work",
                        self.root], check=True)
        for path in ("/dev", "/proc"):
            subprocess.run(["mount", "--rbind", path, f"{self.root}{path}"], check=True)

    def run(self, *command, text=None, check=True):
        """Runs a command in the chroot, and returns its stdout and stderr."""
        done = subprocess.run(
            ["chroot", self.root, "env", "DEBIAN_FRONTEND=noninteractive", "LC_ALL=C", *command],
            input=text, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
        assert not check or done.returncode == 0, f"{command}: {done.stdout}"
        return done.stdout

    def install(self):
        """Installs the package, or upgrades to it."""
        (self.root / "tmp" / "cierzo.deb").write_bytes(package().read_bytes())
        return self.run("dpkg", "-i", "/tmp/cierzo.deb")

    def files(self):
        """Returns every path in the directories that the package could have changed."""
        found = set()
        for top in ("etc", "usr", "var/lib", "lib/systemd"):
            found |= {str(path.relative_to(self.root)) for path in (self.root / top).rglob("*")}
        return {path for path in found
                if not path.startswith(("var/lib/dpkg", "var/lib/systemd/deb-systemd-helper"))}


def clean_host(number, directory, switch, images):
    """Returns a powered host that runs on a clean Debian with the package installed."""
    directory = pathlib.Path(tempfile.mkdtemp(dir=directory))  # Several modules share one enclosure.
    system = System(directory / f"system{number}")
    libvirt = system.root / "etc" / "libvirt"
    uuid = f"00000000-0000-4000-8000-{number:012d}"
    (libvirt / "libvirtd.conf").write_text(LIBVIRTD_CONF.format(uuid=uuid), encoding="utf-8")
    with open(libvirt / "qemu.conf", "a", encoding="utf-8") as conf:
        conf.write(QEMU_CONF)
    # Debian's installer writes this. libvirt looks its host up at each start, and DNS would time out.
    (system.root / "etc" / "hosts").write_text(f"127.0.0.1 localhost\n127.0.1.1 node{number}\n", encoding="utf-8")
    system.install()
    own = {f"/{part}": str(system.root / part) for part in PARTS}
    own["/var/lib/cierzo/images"] = str(images)
    host = Host(number, directory / f"node{number}", switch, own | kernel_mounts(IMAGES, CACHE))
    host.system = system
    power_on(host)
    return host


def power_on(host):
    """Powers a host on and starts libvirt's daemons."""
    host.power_on()
    # On Debian, QEMU's user may use KVM. If only root may, libvirt probes QEMU again at every start.
    if pathlib.Path("/dev/kvm").exists():
        host.run("sh", "-c", "cp --archive /dev/kvm /run/kvm && chmod 0666 /run/kvm && "
                 "mount --bind /run/kvm /dev/kvm")
    host.start("virtlogd", "virtlogd")
    host.start_libvirtd()


def unit_command(host, unit):
    """Returns the ExecStart of an installed unit, with the hardening that works without systemd."""
    lines = host.run("cat", f"/lib/systemd/system/{unit}.service").splitlines()
    keys = dict(line.split("=", 1) for line in lines if "=" in line and line[0] not in "#[")
    words = keys["ExecStart"].split()
    if "CapabilityBoundingSet" in keys:
        # A leading ~ lists the capabilities to drop instead of those to keep (systemd.exec(5)).
        listed = keys["CapabilityBoundingSet"]
        start, sign = ([], "-") if listed.startswith("~") else (["-all"], "+")
        changes = [sign + name.removeprefix("CAP_").lower() for name in listed.lstrip("~").split()]
        words = ["setpriv", "--no-new-privs", f"--bounding-set={','.join(start + changes)}", *words]
    assert keys["ProtectSystem"] in ("full", "strict")
    read_only = " && ".join(f"mount -o remount,bind,ro /{part}" for part in ("usr", "etc"))
    return ["unshare", "--mount", "sh", "-c", f'{read_only} && exec "$@"', unit, *words]


def start_units(host):
    """Starts the guard and then the agent, as their units would."""
    for unit in ("cierzo-guard", "agentd"):
        host.start(unit, *unit_command(host, unit))


def text_of(path):
    """A file's text."""
    return pathlib.Path(path).read_text(encoding="utf-8")

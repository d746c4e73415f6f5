"""Clean Debian systems, each laid over the one that tests/debian/root has made, and hosts that run on
them: what the package needs and does not bring along is found out here, not on somebody's machine.
"""

import pathlib
import subprocess
import tempfile

from harness import enclosure
from harness.host import LIBVIRTD_CONF, Host

ROOT = enclosure.REPOSITORY / "build" / "debian" / "root"
PARTS = ("usr", "etc", "var")  # What a host has of its own; /run, /dev and /proc are the bed's.

# Debian's own settings, so that machines run as a user of their own and virtlogd has their consoles,
# but for what a host in namespaces has not. (tests/host has it.)
QEMU_CONF = """
security_driver = "none"
namespaces = [ ]
cgroup_controllers = [ ]
"""


def package():
    """The newest package that was built."""
    found = sorted((enclosure.REPOSITORY / "build").glob("cierzo_*_amd64.deb"),
                   key=lambda path: path.stat().st_mtime)
    assert found, "ninja -C build package_deb builds it"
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
        """Runs a command in it; what it says, all of it."""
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
        """Every path that the package could have made, and packages are responsible for."""
        found = set()
        for top in ("etc", "usr", "var/lib", "lib/systemd"):
            found |= {str(path.relative_to(self.root)) for path in (self.root / top).rglob("*")}
        return {path for path in found
                if not path.startswith(("var/lib/dpkg", "var/lib/systemd/deb-systemd-helper"))}


def clean_host(number, directory, switch, images):
    """A host of the bed that runs on a clean Debian, with the package installed. Powered on."""
    directory = pathlib.Path(tempfile.mkdtemp(dir=directory))  # Several modules share one enclosure.
    system = System(directory / f"system{number}")
    libvirt = system.root / "etc" / "libvirt"
    uuid = f"00000000-0000-4000-8000-{number:012d}"
    (libvirt / "libvirtd.conf").write_text(LIBVIRTD_CONF.format(uuid=uuid), encoding="utf-8")
    with open(libvirt / "qemu.conf", "a", encoding="utf-8") as conf:
        conf.write(QEMU_CONF)
    system.install()
    own = {f"/{part}": str(system.root / part) for part in PARTS}
    own["/var/lib/cierzo/images"] = str(images)
    host = Host(number, directory / f"node{number}", switch, own)
    power_on(host)
    return host


def power_on(host):
    """The host with libvirt's daemons, as its units start them."""
    host.power_on()
    host.start("virtlogd", "virtlogd")
    host.start_libvirtd()


def unit_command(host, unit):
    """What systemd would start, and how: the installed unit's ExecStart, behind as much of its
    hardening as can be had without systemd. What a program may not do there it cannot do here.
    """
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
    """Guard and agent, as their units start them, in their order."""
    for unit in ("cierzo-guard", "agentd"):
        host.start(unit, *unit_command(host, unit))


def text_of(path):
    """A file's text."""
    return pathlib.Path(path).read_text(encoding="utf-8")

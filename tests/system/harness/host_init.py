"""A host's first process: sets up private mounts, and then reaps orphans until it is killed.

    host_init.py NAME DIRECTORY

DIRECTORY is the host's disk and survives a power cut. /run and /dev/shm start empty at each boot.
DIRECTORY/own has a line "PATH<tab>SOURCE" for each additional private directory. The file
DIRECTORY/ready appears when the host can run commands.
"""

import os
import pathlib
import signal
import stat
import subprocess
import sys
import uuid

REPOSITORY = pathlib.Path(__file__).resolve().parents[3]

# The directories that libvirt writes, and their locations on the host's disk.
PRIVATE = {
    "/etc/libvirt": "etc",
    "/var/lib/libvirt": "lib",
    "/var/log/libvirt": "log",
    "/var/cache/libvirt": "cache",
    "/var/log/swtpm": "log",
}


def mount(*arguments):
    """Runs mount(8)."""
    subprocess.run(["mount", *arguments], check=True)


# QEMU's accounts. Installing libvirt-daemon-system would create them, but would also start a
# libvirtd on the test machine.
ACCOUNTS = {
    "/etc/passwd": "libvirt-qemu:x:64055:64055::/var/lib/libvirt:/usr/sbin/nologin",
    "/etc/group": "libvirt-qemu:x:64055:",
}


def add_accounts(directory):
    """Mounts copies of /etc/passwd and /etc/group that have the accounts, if they are missing."""
    for path, line in ACCOUNTS.items():
        text = pathlib.Path(path).read_text(encoding="utf-8")
        if "libvirt-qemu:" not in text:
            copy = directory / pathlib.Path(path).name
            copy.write_text(f"{text}{line}\n", encoding="utf-8")
            mount("--bind", str(copy), path)


def mount_private(source, path):
    """Mounts `source` on `path`. A checkout below `path` stays visible, because the host runs from it."""
    os.makedirs(path, exist_ok=True)
    if pathlib.Path(path) not in REPOSITORY.parents:
        mount("--bind", source, path)
        return
    checkout = source / REPOSITORY.relative_to(path)
    checkout.mkdir(parents=True, exist_ok=True)
    mount("--rbind", REPOSITORY, checkout)
    mount("--rbind", source, path)


def admit_qemu():
    """Lets QEMU's user use KVM and reach the checkout, which may be in a private home directory.

    Only this host sees the change: a private directory is replaced by one with the same entries.
    """
    if os.path.exists("/dev/kvm"):
        subprocess.run(["cp", "--archive", "/dev/kvm", "/run/kvm"], check=True)
        os.chmod("/run/kvm", 0o666)
        mount("--bind", "/run/kvm", "/dev/kvm")
    for number, private in enumerate((*reversed(REPOSITORY.parents), REPOSITORY)):
        if private.stat().st_mode & stat.S_IXOTH:
            continue
        copy = pathlib.Path(f"/run/checkout{number}")
        copy.mkdir(0o711)
        for entry in private.iterdir():
            if entry.is_symlink():
                (copy / entry.name).symlink_to(entry.readlink())
            else:
                (copy / entry.name).mkdir() if entry.is_dir() else (copy / entry.name).touch()
                mount("--rbind", entry, copy / entry.name)
        mount("--rbind", copy, private)


def main(name, directory):
    """Never returns: the host runs until this process is killed."""
    subprocess.run(["hostname", name], check=True)
    private = {path: str(directory / part) for path, part in PRIVATE.items()}
    private.update(line.split("\t") for line in
                   (directory / "own").read_text(encoding="utf-8").splitlines())
    for path, source in private.items():
        mount_private(source, path)
    add_accounts(directory)
    for path in ("/run", "/dev/shm"):
        mount("-t", "tmpfs", "tmpfs", path)
    admit_qemu()
    mount("-t", "sysfs", "sysfs", "/sys")  # Shows this host's interfaces, and no cgroups.
    # Like a real host, each host gets a new boot ID at every boot.
    boot_id = pathlib.Path("/run/boot_id")
    boot_id.write_text(f"{uuid.uuid4()}\n", encoding="utf-8")
    mount("--bind", str(boot_id), "/proc/sys/kernel/random/boot_id")
    os.makedirs("/run/libvirt")
    os.makedirs("/run/cierzo")
    # sigwait needs the signal blocked. Daemons do not inherit the mask, because nsenter starts them
    # from outside.
    signal.pthread_sigmask(signal.SIG_BLOCK, {signal.SIGCHLD})
    (directory / "ready").touch()
    while True:
        try:
            os.wait()
        except ChildProcessError:
            signal.sigwait({signal.SIGCHLD})


if __name__ == "__main__":
    main(sys.argv[1], pathlib.Path(sys.argv[2]))

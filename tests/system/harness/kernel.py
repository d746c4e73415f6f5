"""An installed kernel for the hosts. A real host has one, but a container does not."""

import glob
import hashlib
import pathlib
import tempfile

from .network import run


def has_kernel():
    """True if the test machine has kernel modules, which the hosts then share."""
    return bool(glob.glob("/lib/modules/*"))


def kernel_mounts(images, cache):
    """Returns /boot and /lib/modules for the `own` of a Host, with the kernel of the mini image."""
    kernel = (images / "boot/vmlinuz").read_bytes()
    root = cache / f"kernel-{hashlib.sha256(kernel).hexdigest()[:12]}"
    if not root.exists():
        cache.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache) as staging:
            run("cpio", "--extract", "--make-directories", "-D", staging, "-F",
                str(images / "boot/mini.cpio"), "lib/modules/*")
            modules = list(pathlib.Path(staging).glob("lib/modules/*.ko"))
            version = run("/sbin/modinfo", "-F", "vermagic", str(modules[0])).split()[0]
            new = pathlib.Path(staging, "new")
            for directory in ("boot", f"lib/modules/{version}"):
                (new / directory).mkdir(parents=True)
            (new / f"boot/vmlinuz-{version}").write_bytes(kernel)
            for module in modules:
                module.rename(new / "lib/modules" / version / module.name.partition("-")[2])
            builtin = images / "boot/modules.builtin"
            (new / "lib/modules" / version / builtin.name).write_bytes(builtin.read_bytes())
            run("/sbin/depmod", "-b", str(new), version)
            try:
                new.rename(root)
            except OSError:
                if not root.exists():  # Otherwise another cluster was faster.
                    raise
    return {"/boot": root / "boot", "/lib/modules": root / "lib/modules"}

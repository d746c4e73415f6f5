"""Builds copies of the mini image with additional programs.

The kernel unpacks concatenated initramfs archives in order. Appending an archive to the mini
image's initramfs is therefore enough, and needs no download.
"""

import pathlib
import re
import shutil
import subprocess
import tempfile

PERL = "/usr/bin/perl"


def with_libraries(*programs):
    """Returns programs of the test machine and their shared libraries, as `files` for `add_to_mini`.

    The guest has no ld.so.conf, so every library goes into the standard directory. That matters for
    the libstdc++ of a GCC in /opt.
    """
    files = {}
    for program in programs:
        files[program] = pathlib.Path(program)
        linked = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
        for library in map(pathlib.Path, re.findall(r"=> (/\S+)", linked)):
            if library.name != "libc.so.6":  # The image already has libc.
                files[f"/lib/x86_64-linux-gnu/{library.name}"] = library
    return files


def perl(*modules):
    """Returns the files of the test machine's perl-base and of `modules`, for `add_to_mini`.

    The guest must have the same Debian release as the test machine.
    """
    uses = "".join(f"use {module} (); " for module in modules)
    loaded = subprocess.run(
        [PERL, "-e", f"{uses} print join qq(\\n), values %INC, @DynaLoader::dl_shared_objects"],
        capture_output=True, text=True, check=True).stdout.split()
    return with_libraries(PERL) | {path: pathlib.Path(path) for path in loaded}


def add_to_mini(images, target, files, inittab="", base_name="mini"):
    """Creates the qcow2 file `target` and its sidecar from mini.qcow2, or another image, in `images`.

    `files` maps a path in the guest to a local file, whose mode is kept, or to the text of a
    script. `inittab` is appended to the guest's /etc/inittab.
    """
    with tempfile.TemporaryDirectory(prefix="cierzo-image-") as directory:
        root = pathlib.Path(directory)
        base = images / "boot" / f"{base_name}.cpio"
        subprocess.run(["cpio", "--extract", "--quiet", "--make-directories", "etc/inittab"],
                       input=base.read_bytes(), cwd=root, check=True)
        with open(root / "etc/inittab", "a", encoding="utf-8") as lines:
            lines.write(inittab)
        for path, source in files.items():
            # Unlike Debian's, the guest's /lib is no link to usr/lib. The loader searches both.
            inside = root / path.lstrip("/")
            inside.parent.mkdir(parents=True, exist_ok=True)
            if isinstance(source, pathlib.Path):
                shutil.copy(source, inside)
            else:
                inside.write_text(source, encoding="utf-8")
                inside.chmod(0o755)
        names = sorted(str(path.relative_to(root)) for path in root.rglob("*"))
        added = subprocess.run(
            ["cpio", "--create", "--quiet", "--format=newc", "--owner=0:0"], cwd=root,
            input="\n".join(names).encode(), capture_output=True, check=True).stdout
    target.with_suffix(".cpio").write_bytes(base.read_bytes() + added)
    shutil.copy(images / "mini.qcow2", target)
    settings = (images / "mini.qcow2.yaml").read_text(encoding="utf-8")
    settings = settings.replace("boot/mini.cpio", target.with_suffix(".cpio").name)
    settings = settings.replace("boot/vmlinux", str(images / "boot" / "vmlinux"))
    pathlib.Path(f"{target}.yaml").write_text(settings, encoding="utf-8")

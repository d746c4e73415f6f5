"""Runs a command where KVM works: on the test machine if possible, and otherwise in an outer VM.

    python3 -m harness.nesting [--always] COMMAND [ARGUMENT...]

QEMU's emulator implements AMD's SVM, so the kernel of an emulated VM can load kvm_amd. Its guests
use the real code of KVM and of QEMU's KVM accelerator, but run very slowly.

The outer VM boots Debian's kernel from tests/kvm/kernel, and sees the files of the test machine.
It can change only build/kvm, whose `cache` and `logs` replace those of build/. With --always, the
command runs there in any case, for the sake of that kernel.
"""

import os
import pathlib
import re
import shlex
import subprocess
import sys
import tempfile

from . import enclosure, virtualization
from .cluster import BUILD, CACHE, IMAGES

SHARED = BUILD / "kvm"
EMULATED_SLOWDOWN = 8  # See waiting.SLOWDOWN.

COMMAND = """\
export PATH=/usr/sbin:/usr/bin HOME=/root LC_ALL=C.UTF-8 CIERZO_SLOWDOWN={slowdown}
cd {repository}
for name in cache logs; do
  mkdir -p build/$name build/kvm/$name
  mount --bind build/kvm/$name build/$name
done
modprobe kvm_amd 2>/dev/null || modprobe kvm_intel
modprobe -a tun vhost_net
PYTHONPATH=tests/system {command}
echo $? >build/kvm/status
busybox poweroff -f
"""


def has_kvm():
    """True if the test machine's KVM boots a guest."""
    return virtualization.probe(IMAGES, CACHE / "virtualization.json") == "kvm"


def has_nested_kvm():
    """True if a guest of the test machine's KVM can use KVM itself."""
    return has_kvm() and any(file.read_text(encoding="ascii").strip() in ("1", "Y") for file in
                             pathlib.Path("/sys/module").glob("kvm_*/parameters/nested"))


def outer_vm_options(kernel_options, features=""):
    """Returns QEMU's options for a VM with serial console that can run KVM guests.

    `features` changes its CPU: ",+aes,-avx".
    """
    kernel_options += " console=ttyS0 quiet panic=-1 mitigations=off"
    if has_nested_kvm():
        processor = ["-accel", "kvm", "-cpu", f"host{features}", "-smp", "2"]
    else:
        # QEMU emulates a basic CPU several times faster than one with all features.
        # The room for a second vCPU avoids lost interrupts (PITFALLS.md, L41).
        processor = ["-accel", "tcg", "-cpu", f"qemu64,+svm,+npt{features}", "-smp", "1,maxcpus=2"]
        # These options disable features that are slow under emulation. The TSC rate is passed
        # explicitly: calibration fails on a busy test machine, and other clock sources are slow.
        cpus = pathlib.Path("/proc/cpuinfo").read_text(encoding="utf-8")
        khz = round(float(re.search(r"cpu MHz\s*: ([0-9.]+)", cpus)[1]) * 1000)
        kernel_options += (" nokaslr norandmaps clearcpuid=erms,fsrm,rep_good cryptomgr.notests nr_cpus=1"
                           f" init_on_alloc=0 no_timer_check tsc=reliable tsc_early_khz={khz}")
    return ["-nodefaults", "-display", "none", "-machine", "q35", *processor, "-m", "3072",
            "-device", "virtio-rng-pci", "-append", kernel_options]


def prepare_outer_vm(shared, layer, features=""):
    """Formats the file `layer` for a VM's changes, and returns the VM's command line.

    The directory `shared` has `kernel` and `command`; see tests/kvm/init.
    """
    subprocess.run(["truncate", "--size=8G", layer], check=True)
    subprocess.run(["/sbin/mkfs.ext4", "-q", "-O", "^has_journal", layer], check=True)
    share = "local,security_model=passthrough,multidevs=remap"
    return ["qemu-system-x86_64", *outer_vm_options(f'shared="{shared}"', features), "-no-reboot",
            "-kernel", shared / "kernel/vmlinuz", "-initrd", shared / "kernel/initrd.img",
            "-virtfs", f"{share},mount_tag=machine,path=/,readonly=on",
            "-virtfs", f"{share},mount_tag=shared,path={shared}",
            "-drive", f"file={layer},if=virtio,format=raw,cache=unsafe"]


def run_in_outer_vm(command):
    """Runs a command in the outer VM, and returns its exit status."""
    subprocess.run([enclosure.REPOSITORY / "tests/kvm/kernel", SHARED / "kernel"], check=True)
    status = SHARED / "status"
    status.unlink(missing_ok=True)
    (SHARED / "command").write_text(COMMAND.format(
        slowdown=1 if has_nested_kvm() else EMULATED_SLOWDOWN, command=shlex.join(command),
        repository=shlex.quote(str(enclosure.REPOSITORY))), encoding="utf-8")
    with tempfile.NamedTemporaryFile(dir=SHARED) as layer:
        subprocess.run([*prepare_outer_vm(SHARED, layer.name), "-serial", "stdio"],
                       stdin=subprocess.DEVNULL, preexec_fn=enclosure.die_with_parent, check=True)
    if not status.exists():
        sys.exit("the outer VM ended before its command")
    return int(status.read_text(encoding="ascii"))


def main(arguments):
    """Returns the command's exit status."""
    if arguments[0] == "--always":
        return run_in_outer_vm(arguments[1:])
    if has_kvm():
        print("using the KVM of this machine", flush=True)
        os.execvp(arguments[0], arguments)
    print(f"this machine has no working KVM: nesting it in an emulated VM, with logs in {SHARED}",
          flush=True)
    return run_in_outer_vm(arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))

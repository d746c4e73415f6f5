"""What processes cost, from /proc: CPU time, context switches, memory."""

import pathlib
import re

from harness.host import children_of

TICKS = 100.0  # USER_HZ, which Linux has fixed at 100.
MAPPING = re.compile(r"^([0-9a-f]+)-[0-9a-f]+ \S+ ([0-9a-f]+) (\S+) (\d+)")


def tree(pid):
    """The process and all that come from it."""
    return [pid, *(below for child in children_of(pid) for below in tree(child))]


def cpu_seconds(pid):
    """User and system time of all threads, and of children that have ended."""
    words = pathlib.Path(f"/proc/{pid}/stat").read_text(encoding="utf-8").rpartition(")")[2].split()
    return sum(int(word) for word in words[11:15]) / TICKS


def switches(pid):
    """Context switches of all threads so far."""
    total = 0
    for task in pathlib.Path(f"/proc/{pid}/task").iterdir():
        for line in (task / "status").read_text(encoding="utf-8").splitlines():
            if "ctxt_switches" in line:
                total += int(line.split()[1])
    return total


def _sizes(lines):
    """Name -> MB of the lines of smaps that have a size."""
    rows = (line.split() for line in lines)
    return {words[0].rstrip(":"): int(words[1]) / 1000
            for words in rows if len(words) == 3 and words[2] == "kB"}


def memory(pid):
    """PSS and private memory in MB."""
    sizes = _sizes(pathlib.Path(f"/proc/{pid}/smaps_rollup").read_text(
        encoding="utf-8").splitlines())
    return sizes["Pss"], sizes["Private_Clean"] + sizes["Private_Dirty"]


def memory_alone(pids):
    """MB of these processes together if they were the only ones: what they share with others or
    with one another counts once. On the bed, where each program runs on several hosts of one
    machine, PSS says too little.
    """
    private, shared = 0.0, {}
    for pid in pids:
        text = pathlib.Path(f"/proc/{pid}/smaps").read_text(encoding="utf-8")
        for part in re.split(r"\n(?=[0-9a-f]+-[0-9a-f]+ )", text):
            found = MAPPING.match(part)
            if not found:
                continue  # A process that ends has none.
            address, offset, device, inode = found.groups()
            sizes = _sizes(part.splitlines()[1:])
            private += sizes["Private_Clean"] + sizes["Private_Dirty"]
            key = (pid, address) if inode == "0" else (device, inode, offset)
            both = sizes["Shared_Clean"] + sizes["Shared_Dirty"]
            shared[key] = max(shared.get(key, 0), both)
    return private + sum(shared.values())

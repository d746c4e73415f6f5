"""An ext4 or XFS file system on a loop device, which a test can freeze, crash or break.

The kernel frees the device with its last mount, unless it is frozen. If a test is killed, the
enclosure thaws it.
"""

import errno
import fcntl
import os
import struct

from .enclosure import LOOP_FILE
from .network import run

SIZE = "32G"  # The file is sparse.
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878
SHUTDOWN, NO_LOG_FLUSH = 0x8004587D, 2  # ioctl_xfs_goingdown(2), which ext4 has too.
SECTOR = 512


class LoopDisk:
    """A new file system at `mount_point`. Its file is in `directory`, in the scratch directory."""

    def __init__(self, directory, mount_point, kind="ext4", size=SIZE):
        file, self._mount_point = str(directory / LOOP_FILE), str(mount_point)
        self._file, self._options = file, "loop,nouuid" if kind == "xfs" else "loop,noinit_itable"
        mount_point.mkdir(parents=True)
        if kind == "xfs":
            run("/sbin/mkfs.xfs", "-q", "-d", f"file,name={file},size={size}")
        else:
            run("/sbin/mkfs.ext4", "-q", "-m", "0", "-T", "largefile", "-E", "lazy_journal_init",
                file, size)
        self._mount()
        if kind != "xfs":
            (mount_point / "lost+found").rmdir()
        run("sync", self._mount_point, str(mount_point.parent))

    def _mount(self):
        run("mount", "-o", self._options, self._file, self._mount_point)
        # Unlike a path, a descriptor can never come to mean the test machine's file system.
        self._root = os.open(self._mount_point, os.O_RDONLY)

    def crash(self):
        """Ends all I/O at once, without writing the page cache or the journal."""
        fcntl.ioctl(self._root, SHUTDOWN, struct.pack("I", NO_LOG_FLUSH))

    def fail_drive(self):
        """Makes the drive answer every read and write with EIO, for good. The caches stay."""
        device = f"/dev/loop{os.minor(os.fstat(self._root).st_dev)}"
        # A write between the two steps makes the file grow again.
        while os.path.getsize(self._file) > SECTOR:
            os.truncate(self._file, SECTOR)
            run("/sbin/losetup", "--set-capacity", device)

    def reopen(self):
        """Mounts what had reached the drive before `crash`. Precondition: `close` was called since.

        It mounts a copy, because the mount namespaces of the other hosts keep the dead file system.
        """
        run("cp", "--sparse=always", self._file, f"{self._file}.copy")
        os.replace(f"{self._file}.copy", self._file)
        self._mount()

    def freeze(self):
        """Blocks all writes."""
        fcntl.ioctl(self._root, FIFREEZE, bytes(4))

    def thaw(self):
        """Lets writes continue, if they are blocked."""
        try:
            fcntl.ioctl(self._root, FITHAW, bytes(4))
        except OSError as error:
            if error.errno != errno.EINVAL:
                raise

    def close(self):
        """Thaws and unmounts the file system."""
        self.thaw()
        root, self._root = self._root, None
        os.close(root)
        run("umount", "--lazy", self._mount_point)

"""An ext4 or XFS file system on a loop device, which a test can freeze.

The kernel frees the device with its last mount, unless it is frozen. If a test is killed, the
enclosure thaws it.
"""

import errno
import fcntl
import os

from .enclosure import LOOP_FILE
from .network import run

SIZE = "32G"  # The file is sparse.
FIFREEZE, FITHAW = 0xC0045877, 0xC0045878


class LoopDisk:
    """A new file system at `mount_point`. Its file is in `directory`, in the scratch directory."""

    def __init__(self, directory, mount_point, kind="ext4", size=SIZE):
        file, self._mount_point = str(directory / LOOP_FILE), str(mount_point)
        mount_point.mkdir(parents=True)
        if kind == "xfs":
            run("/sbin/mkfs.xfs", "-q", "-d", f"file,name={file},size={size}")
            run("mount", "-o", "loop", file, self._mount_point)
        else:
            run("/sbin/mkfs.ext4", "-q", "-m", "0", "-T", "largefile", "-E", "lazy_journal_init",
                file, size)
            run("mount", "-o", "loop,noinit_itable", file, self._mount_point)
            (mount_point / "lost+found").rmdir()
        # Unlike a path, a descriptor can never come to mean the test machine's file system.
        self._root = os.open(mount_point, os.O_RDONLY)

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

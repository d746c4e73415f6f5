"""Copies images that the VMs of earlier tests have used."""

import shutil


def copy_images(source, target, ignore=None):
    """Copies a directory without the extended attributes of its files.

    libvirt counts a file's users there, and a power cut leaves the count up.
    It would refuse a copy that has such a count and another owner.
    """
    return shutil.copytree(source, target, ignore=ignore, dirs_exist_ok=True,
                           copy_function=shutil.copy)

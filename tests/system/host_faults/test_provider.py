"""Runs the driver contract tests against libvirt on a real host with real guests.

The contract is in tests/resources/providers/contract_test.cpp, which has these cases only with a
host.
"""

import subprocess

from harness.cluster import BUILD, IMAGES

HOSTS = 1


def test_the_libvirt_driver_fulfills_the_contract_with_real_guests(cluster):
    host = cluster.host(1)
    done = subprocess.run(
        [*host.enter, "env", "CIERZO_TEST_HYPERVISOR=qemu:///system",
         f"CIERZO_TEST_IMAGES={IMAGES}",
         "CIERZO_TEST_START_LIBVIRTD=libvirtd --daemon --config /etc/libvirt/libvirtd.conf",
         BUILD / "bin" / "provider_test", "--gtest_filter=*/qemu"],
        stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600, check=False)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "[  SKIPPED ]" not in done.stdout, done.stdout
    assert "OK ] Providers/QemuContract." in done.stdout, done.stdout

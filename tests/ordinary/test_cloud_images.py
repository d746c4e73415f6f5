"""A guest like Debian's cloud image, from hand-written manifests.

`apply` succeeds only once the guest has come up, and says why it has not.
"""

import pytest

from harness import samples
from harness.internet import Internet
from harness.joined import JoinedCluster
from harness.logins import read_cards, ssh
from harness.network import run

SECONDS = 900
MANIFEST = """\
generic:
  {name}:
    ensure: running
    vm_mem: 640M
    {settings}
    vm: {{ip: 10.77.1.10, image: {image}, stateful: false}}
"""
LAB = """\
lab:
  class: {ensure: running, roster: [ana], ips: 10.77.3.40, vm_mem: 640M,
          image: debian-13.qcow2, guest_setup: cloud-init}
"""


@pytest.fixture(scope="module", name="cluster")
def host_with_the_image():
    with JoinedCluster(hosts=1) as cluster, Internet(cluster.network):
        cluster.form("--dns", cluster.network.control)
        agentctl(cluster, "image", "import", "debian-13")
        yield cluster


@pytest.fixture(autouse=True)
def delete_the_resources(cluster):
    yield
    for resource in cluster.status()["resources"]:
        agentctl(cluster, "delete", resource["name"], "--yes")


def agentctl(cluster, *words):
    return cluster.agentctl(cluster.host(1), *words, seconds=SECONDS)


def manifest(cluster, name, image="debian-13.qcow2", **settings):
    lines = "\n    ".join(f"{key}: {value}" for key, value in settings.items())
    return samples.write(cluster, "vm.yaml", MANIFEST.format(
        name=name, image=image, settings=lines))


def failure_of_apply(cluster, file):
    failed = samples.expect_failure(cluster, cluster.host(1), "apply", file,
                                    seconds=SECONDS)
    print(failed.output, failed.errors)
    assert failed.status == 2  # It has failed, and not timed out.
    return failed.errors


def problems(cluster):
    return " ".join(row["text"] for row in cluster.status()["problems"])


@pytest.mark.parametrize("firmware", ["bios", "uefi"])
def test_apply_returns_when_cloud_init_has_finished(cluster, firmware):
    print(agentctl(cluster, "apply", manifest(
        cluster, firmware, guest_setup="cloud-init", disk_size="5G",
        **({} if firmware == "bios" else {"firmware": firmware}))))
    booted_by, blocks, size = agentctl(
        cluster, "exec", firmware, "--", "sh", "-ec",
        "test -e /run/cloud-init/result.json; command -v hwclock >/dev/null;"
        "[ -d /sys/firmware/efi ] && echo uefi || echo bios;"
        "stat -f -c '%b %S' /").split()
    assert booted_by == firmware and int(blocks) * int(size) > 4.5 * 2**30
    assert "<graphics" not in cluster.host(1).virsh("dumpxml",
                                                    f"{firmware}-vm-1")
    assert not problems(cluster)


def test_a_student_logs_in_to_a_lab(cluster):
    agentctl(cluster, "apply", samples.write(cluster, "lab.yaml", LAB))
    card, = read_cards(cluster, cluster.host(1), "class")
    assert ssh(cluster, card, "id -un") == "ana"


def test_a_failed_cloud_init_is_a_problem_until_it_is_accepted(cluster):
    user_data = samples.write(
        cluster, "user-data", "#cloud-config\npackages: [no-such-package]\n")
    file = manifest(cluster, "app", guest_setup="cloud-init",
                    user_data=user_data)
    errors = failure_of_apply(cluster, file)
    assert "cloud-init has failed" in errors and "no-such-package" in errors
    agentctl(cluster, "restart", "app", "--no-wait")
    boots = "journalctl --quiet --list-boots | wc -l"
    cluster.wait_until(
        lambda: agentctl(cluster, "exec", "app", "--", "sh", "-c", boots)
        == "2\n" and samples.instances(cluster, "app")["app-vm-1"]["state"]
        == "running", SECONDS, "the guest has booted again", poll=5)
    assert "no-such-package" in problems(cluster)
    agentctl(cluster, *problems(cluster).rpartition("agentctl ")[2].split())
    agentctl(cluster, "apply", file)
    assert not problems(cluster)


def test_a_failure_is_reported_after_the_reboot_that_user_data_asks_for(
        cluster):
    user_data = samples.write(
        cluster, "user-data", "## template: jinja\n#cloud-config\n"
        "runcmd: ['test {{ v1.local_hostname }} = other']\n"
        "power_state: {mode: reboot}\n")
    errors = failure_of_apply(cluster, manifest(
        cluster, "again", guest_setup="cloud-init", user_data=user_data))
    assert "Running module scripts-user failed" in errors
    assert "yaml" not in errors
    cluster.wait_until(
        lambda: samples.instances(cluster, "again")["again-vm-1"]["state"]
        == "running", SECONDS, "the guest has booted again", poll=5)
    assert agentctl(cluster, "exec", "again", "--", "sh", "-c",
                    "journalctl --quiet --list-boots | wc -l") == "2\n"
    assert "Running module scripts-user failed" in problems(cluster)


def test_a_new_address_reaches_the_guest_and_repeats_nothing(cluster):
    user_data = samples.write(cluster, "user-data",
                              "#!/bin/sh\necho ran >>/root/runs\n")
    file = manifest(cluster, "moved", guest_setup="cloud-init",
                    user_data=user_data)
    identity = ("exec", "moved", "--", "cat", "/root/runs",
                "/etc/ssh/ssh_host_ed25519_key.pub")
    agentctl(cluster, "apply", file)
    before = agentctl(cluster, *identity)
    file.write_text(file.read_text().replace("10.77.1.10", "10.77.1.20"))
    assert "VMs to restart on their current disks" in agentctl(
        cluster, "apply", file, "--yes")
    addresses = agentctl(cluster, "exec", "moved", "--", "ip", "addr")
    assert "10.77.1.20/" in addresses and "10.77.1.10/" not in addresses
    assert agentctl(cluster, *identity) == before


def test_a_guest_without_a_mirror_says_so(cluster):
    user_data = samples.write(
        cluster, "user-data",
        "#cloud-config\nbootcmd: ['truncate -s 0 /etc/apt/sources.list']\n"
        "apt: {preserve_sources_list: true}\n")
    errors = failure_of_apply(cluster, manifest(
        cluster, "alone", guest_setup="cloud-init", user_data=user_data))
    assert "cannot install the QEMU guest agent" in errors


def test_a_guest_that_never_comes_up_shows_its_console(cluster):
    broken = cluster.directory / "broken.raw"
    run("qemu-img", "convert", str(cluster.images / "disks/cloud.qcow2"),
        str(broken))
    run("debugfs", "-w", "-R", "unlink /boot/grub/i386-pc/linux.mod",
        f"{broken}?offset={128 << 20}")
    errors = failure_of_apply(cluster, manifest(
        cluster, "broken", broken, guest_setup="cloud-init",
        boot_timeout="20s", shutdown_timeout="5s"))
    assert "has not come up within its boot_timeout" in errors
    for text in (errors, problems(cluster)):
        assert "its console ends with: " in text
        assert "Debian GNU/Linux" in text or "Press" in text


def test_a_guest_that_cannot_be_observed_is_named(cluster):
    file = manifest(cluster, "closed", channel="none", shutdown_timeout="5s")
    file.write_text(file.read_text().replace(
        "ip: 10.77.1.10", "interfaces: [{network: guests, ip: unmanaged}]"))
    warning, = samples.apply(cluster, cluster.host(1),
                             file.read_text())["warnings"]
    assert "cannot see whether its guest has come up" in warning
    assert not problems(cluster)

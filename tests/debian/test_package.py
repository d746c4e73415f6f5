"""Installs, upgrades, removes and purges the package on a clean Debian."""

import pytest

from harness import enclosure
from clean import System, text_of


@pytest.fixture(name="system")
def clean_system(tmp_path_factory):
    """A separate clean Debian for each test."""
    number = len(list(enclosure.scratch().glob("package*")))
    del tmp_path_factory
    return System(enclosure.scratch() / f"package{number}")


def test_the_package_installs_and_its_programs_run(system):
    system.install()
    for program in ("agentd", "agentctl", "cierzo-front", "cierzo-guard"):
        assert program in system.run(program, "--version")
    assert "web" in system.run("agentctl", "type", "list")
    assert "agentctl cluster init" in system.run("agentctl", "status", check=False)
    assert "cierzo" in text_of(system.root / "etc/group")
    assert (system.root / "var/lib/cierzo").stat().st_mode & 0o777 == 0o711
    assert "hosts:" in system.run("zcat", "/usr/share/man/man5/agentd.yaml.5.gz").replace(
        "hosts[]", "hosts:")
    assert (system.root / "usr/share/puppet/modules/cierzo/lib/puppet/type/torque.rb").is_file()
    assert "--host" in system.run("/usr/share/cierzo/ansible-inventory", "--help")
    wants = system.root / "etc/systemd/system/multi-user.target.wants"
    assert {path.name for path in wants.glob("*")} >= {"agentd.service", "cierzo-guard.service"}


def test_the_units_pass_systemd_analyze(system):
    system.install()
    output = system.run("systemd-analyze", "verify", "--man=no", "agentd.service",
                        "cierzo-guard.service")
    assert "agentd" not in output and "cierzo" not in output, output


def test_an_upgrade_keeps_the_configuration(system):
    system.install()
    files = [system.root / "etc/cierzo/agentd.yaml", system.root / "etc/pam.d/cierzo"]
    for file in files:
        file.write_text("mine", encoding="utf-8")
    system.install()
    assert [text_of(file) for file in files] == ["mine", "mine"]


def test_purging_an_unused_installation_leaves_no_files(system):
    before = system.files()
    system.install()
    assert system.files() - before
    system.run("dpkg", "--remove", "cierzo")
    system.run("dpkg", "--purge", "cierzo")
    # The group stays, because files may still belong to it (Debian Policy 9.2.2).
    left = {path for path in system.files() - before
            if not path.startswith(("etc/group", "etc/gsh"))}
    assert left <= {"var/cache/debconf", "etc/.pwd.lock"}, left
    assert before <= system.files()


def used(system):
    """Installs the package, and creates the key and the state of a cluster member."""
    system.install()
    for path in ("etc/cierzo/secret.key", "var/lib/cierzo/state.db"):
        (system.root / path).write_text("precious", encoding="utf-8")


def test_a_purge_keeps_the_state_and_the_key_by_default(system):
    used(system)
    system.run("dpkg", "--purge", "cierzo")
    assert (system.root / "var/lib/cierzo/state.db").exists()
    assert (system.root / "etc/cierzo/secret.key").exists()


def test_a_purge_asks_whether_to_remove_the_state(system):
    used(system)
    output = system.run("env", "DEBIAN_FRONTEND=teletype", "dpkg", "--purge", "cierzo",
                        text="yes\n")
    assert "images and VM disks?" in output
    assert not (system.root / "var/lib/cierzo").exists()


def test_a_preseeded_purge_removes_the_state_without_asking(system):
    used(system)
    system.run("debconf-set-selections", text="cierzo cierzo/purge-state boolean true\n")
    system.run("dpkg", "--purge", "cierzo")
    assert not (system.root / "var/lib/cierzo").exists()
    assert not (system.root / "etc/cierzo").exists()

"""The program of `agentctl host upgrade` under the real systemd, with the agent in its sandbox.

Two more agents in the same system provide the quorum. No test here asks for a reboot.
"""

import pytest

from harness import enclosure
from harness.waiting import wait_until
from booted import Booted
from clean import package

UPGRADE = "timeout 120 agentctl host upgrade node1 --yes --reboot never"
SETTINGS = "hypervisor: test:///default\nupgrade: {reboot_program: /bin/false}"
INIT = f"""set -e
dpkg -i /srv/cierzo.deb
agentctl cluster init --no-start --name node1 --address 127.0.0.1
echo '{SETTINGS}' >>/etc/cierzo/agentd.yaml
systemctl start agentd
until agentctl host list; do sleep 0.1; done
for n in 2 3; do
  mkdir /srv/$n
  agentctl host join "$(agentctl host invite)" --no-start --name node$n --address 127.0.0.$n:746$n \\
    --config /srv/$n/agentd.yaml --key-file /srv/$n/secret.key
  sed -i s/:7480/:749$n/ /srv/$n/agentd.yaml
  printf '%s\\n' '{SETTINGS}' "state: /srv/$n" "socket: /srv/$n/agent.sock" \\
    "guard: {{require: false, shared_memory: /srv/$n/guard.shm}}" >>/srv/$n/agentd.yaml
  systemd-run --service-type=notify agentd --config /srv/$n/agentd.yaml
done
"""


@pytest.fixture(scope="module", name="host")
def booted_host():
    """A booted host with the package, which is one of three voters."""
    created = Booted(enclosure.scratch() / "upgraded")
    (created.root / "srv/cierzo.deb").write_bytes(package().read_bytes())
    (created.root / "srv/init").write_text(INIT, encoding="utf-8")
    output = created.type("timeout 120 sh /srv/init")
    install(created, "")
    wait_until(lambda: created.type(f"{UPGRADE} --dry-run >/dev/null; echo $?") == "0", 60,
               "the host can be upgraded", logs=lambda: output + created.type(f"{UPGRADE} --dry-run"))
    yield created
    created.close()


def install(host, script):
    """Installs the upgrade program."""
    path = host.root / "etc/cierzo/upgrade"
    path.write_text(f"#!/bin/sh -e\n{script}\n", encoding="utf-8")
    path.chmod(0o755)


def test_the_program_upgrades_cierzo_itself(host):
    # needrestart asks for such a restart.
    install(host, "systemctl restart cierzo-upgrade || true\ndpkg -i /srv/cierzo.deb\necho once >>/usr/runs")
    agent = host.type("systemctl show --property MainPID agentd")
    assert "upgraded 1 host" in host.type(UPGRADE)
    assert host.type("cat /usr/runs") == "once"
    assert host.type("systemctl show --property MainPID agentd") != agent


def test_a_hung_program_runs_until_root_ends_it(host):
    install(host, "sleep infinity")
    assert "still runs its program" in host.type(f"{UPGRADE} --program-timeout 5s")
    assert "still runs on node1" in host.type(UPGRADE)
    host.type("systemctl kill cierzo-upgrade")
    wait_until(lambda: "still runs" not in host.type(f"{UPGRADE} --dry-run"), 30, "the program has ended")
    install(host, "")
    assert "upgraded 1 host" in host.type(UPGRADE)
    assert "drained" not in host.type("agentctl host list")

"""agent/quickstart runs to completion, and its measurements are plausible.

The time limits allow for emulated guests on two slow cores.
"""

import json
import os
import re
import subprocess
import sys

import pytest

from harness.cluster import REPOSITORY
from harness.web_console import ask

QUICKSTART = REPOSITORY / "agent" / "quickstart"

# The quickstart without its VMs.
PROMPT_ONLY = f"""
import sys
sys.path.insert(0, "{QUICKSTART.parent}")
import quickstart
if "--inside" not in sys.argv:
    sys.exit(quickstart.enter_enclosure([sys.executable, __file__]))
with quickstart.Cluster() as cluster:
    cluster.start_agents()
    quickstart.run_prompt(cluster, quickstart.Reporter(sys.stdout),
                          quickstart.WebConsoles(cluster, map(int, sys.argv[2:])))
"""


def processes():
    """Returns the pids of all processes in the tests' own enclosure."""
    return {int(entry) for entry in os.listdir("/proc") if entry.isdigit()}


@pytest.fixture(scope="module")
def run():
    """Runs the quickstart once, and returns its (exit status, JSON result, progress output)."""
    before = processes()
    # The time includes the quick build, which `tests/run full` does not otherwise make.
    done = subprocess.run([QUICKSTART, "--once", "--output", "json"], capture_output=True,
                          text=True, timeout=1800, check=False, cwd="/")
    assert processes() <= before, "the quickstart left processes behind"
    return done.returncode, json.loads(done.stdout or "{}"), done.stderr


def test_the_quickstart_succeeds(run):
    status, result, narration = run
    assert status == 0, narration
    assert result["served"] is True


def test_another_host_leads_soon_after_the_power_cut(run):
    _, result, narration = run
    assert result["leader_before"] != result["leader_after"], narration
    assert 0 < result["leaderless_ms"] < 5000, narration


def test_the_vms_of_the_powered_off_host_fail_over(run):
    _, result, narration = run
    assert result["replaced"], "the leader's host must have had a VM"
    assert result["leaderless_ms"] < result["replace_issued_ms"] < 15000, narration


def test_the_database_was_on_the_leader_and_restarts_on_its_replica(run):
    _, result, narration = run
    assert result["leader_before"] == result["database_host"], narration
    assert "myweb-database-1" in result["replaced"], narration
    assert result["database_host_after"] == result["replica_host"] != result["database_host"]
    assert f"replicated to {result['replica_host']}" in narration
    assert f"myweb-database-1 has a standby on {result['replica_host']}" in narration


def test_the_visit_counter_does_not_go_back(run):
    _, result, narration = run
    assert 0 < result["visits_before"] < result["visits_after"], narration


def test_the_page_is_served_again(run):
    _, result, narration = run
    assert 0 < result["first_served_s"] < 180, narration
    assert 0 <= result["served_again_s"] < 180, narration


def test_the_disk_of_a_booting_standby_is_no_problem(run):
    _, _, narration = run
    assert "unknown origin" not in narration


def test_the_output_has_no_colors_without_a_terminal(run):
    _, _, narration = run
    assert "\033" not in narration
    for word in ("is the new leader", "power", "agentctl status", "The demo succeeded"):
        assert word in narration


def test_the_links_of_the_prompt_work_outside_its_network(tmp_path):
    (tmp_path / "prompt.py").write_text(PROMPT_ONLY, encoding="utf-8")
    with subprocess.Popen([sys.executable, tmp_path / "prompt.py"], stdin=subprocess.PIPE,
                          stdout=subprocess.PIPE, text=True) as prompt:
        for commands in ("", "cut node1\nui\n", "boot node1\nui node1\n"):
            print(commands, file=prompt.stdin, flush=True)
            line = next(line for line in prompt.stdout if "#code=" in line)
            host, url, code = re.search(r"of (\w+): (\S+)/#code=(\w+)", line).groups()
            status, session = ask(url, "POST /v1/login", body={"code": code})
            assert (status, session["host"], session["role"]) == (200, host, "admin")
        prompt.communicate("exit\n")


def test_without_privileges_real_agents_fail_simulated_vms_over():
    before = processes()
    done = subprocess.run(["setpriv", "--bounding-set=-sys_admin,-net_admin", "--inh-caps=-all", QUICKSTART, "--once",
                           "--output", "json"], capture_output=True, text=True, timeout=1800, check=False)
    assert done.returncode == 0 and "NOT RUN: real VMs" in done.stderr, done.stderr
    result = json.loads(done.stdout)
    assert result["replaced"] and result["leader_after"] != result["leader_before"]
    assert not result["served"] and "CAP_SYS_ADMIN" in result["obstacles"][0]
    assert processes() <= before, "the quickstart left processes behind"

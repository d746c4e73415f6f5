"""Debian's Prometheus scrapes the agents, and the alert rules and the dashboard are valid."""

import json
import re
import subprocess
import urllib.parse
import urllib.request

import pytest

from harness.cluster import REPOSITORY
from harness.samples import apply, wait_until_deleted, manifest, wait_for_state
from harness.port_forward import PortForward

RULES = REPOSITORY / "docs" / "monitoring" / "alerts.yaml"
DASHBOARD = REPOSITORY / "docs" / "monitoring" / "grafana.json"
CONFIGURATION = """\
global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: ["{rules}"]
scrape_configs:
  - job_name: cierzo
    static_configs: [{{targets: {targets}}}]
"""


def get(port, path):
    """Returns the body of an HTTP response."""
    with urllib.request.urlopen(f"http://127.0.0.1:{port}{path}", timeout=10) as answer:
        return answer.read().decode()


@pytest.fixture(scope="module", name="forwards")
def port_forwards(cluster):
    apply(cluster, cluster.leader(), manifest("bare", "seen", {"node": "10.77.5.1"}))
    wait_for_state(cluster, "seen", "running")
    forwards = {host.name: PortForward(host) for host in cluster.hosts}
    yield forwards
    for forward in forwards.values():
        forward.close()
    cluster.agentctl(cluster.leader(), "delete", "--yes", "seen")
    wait_until_deleted(cluster, "seen")


@pytest.fixture(name="prometheus")
def running_prometheus(forwards, tmp_path):
    """The port of a Prometheus that scrapes every host."""
    port = 9091
    file = tmp_path / "prometheus.yml"
    targets = json.dumps([f"127.0.0.1:{forward.port}" for forward in forwards.values()])
    file.write_text(CONFIGURATION.format(rules=RULES, targets=targets), encoding="utf-8")
    with open(tmp_path / "log", "wb") as log:
        process = subprocess.Popen(
            ["prometheus", f"--config.file={file}", f"--storage.tsdb.path={tmp_path}/data",
             f"--web.listen-address=127.0.0.1:{port}"], stdout=log, stderr=log)
    yield port
    process.terminate()
    process.wait(timeout=30)


def test_prometheus_scrapes_every_agent(cluster, prometheus):
    def value(query):
        output = json.loads(get(prometheus, "/api/v1/query?query=" + urllib.parse.quote(query)))
        return [float(row["value"][1]) for row in output["data"]["result"]]

    cluster.wait_until(lambda: value("sum(up)") == [3], 60, "three agents are up")
    cluster.wait_until(lambda: value("sum(cierzo_leader)") == [1], 30, "one agent is the leader")
    running = 'cierzo_instances{type="bare",role="node",state="running"}'
    cluster.wait_until(lambda: value(running), 30, "the leader exports the instance metrics")
    cluster.wait_until(lambda: value('count(cierzo_vm_cpu_seconds_total{resource="seen"})') == [1]
                       and value("count(cierzo_host_memory_used_bytes)") == [3], 30,
                       "each host exports its own usage and that of its VMs")
    groups = json.loads(get(prometheus, "/api/v1/rules"))["data"]["groups"]
    rules = [rule for group in groups for rule in group["rules"]]
    assert len(rules) > 5
    assert value('ALERTS{alertstate="firing"}') == [], "a healthy cluster must raise no alert"


def test_the_rules_and_the_dashboard_use_only_exported_metrics(cluster, forwards):
    metrics = "\n".join(get(forward.port, "/metrics") for forward in forwards.values())
    kinds = set(re.findall(r"^# TYPE (\w+)", metrics, re.MULTILINE))
    used = set(re.findall(r"\b(?:cierzo|process)_[a-z_]+",
                          RULES.read_text() + DASHBOARD.read_text()))
    used = {re.sub(r"_(bucket|sum|count)$", "", name) for name in used}
    assert used and used <= kinds, used - kinds
    leader = forwards[cluster.leader().name]
    checked = subprocess.run(["promtool", "check", "metrics"], input=get(leader.port, "/metrics"),
                             text=True, capture_output=True, check=False)
    assert checked.returncode == 0, checked.stdout + checked.stderr


def test_the_alert_rules_pass_their_promtool_tests():
    for command in (["check", "rules", RULES],
                    ["test", "rules", REPOSITORY / "tests" / "monitoring" / "alerts_test.yaml"]):
        done = subprocess.run(["promtool", *command], capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stdout + done.stderr

"""What an administrator sees of OpenStack: `cloud add`, its errors, and real guests that serve.

The tests run in order.
"""

import json
import subprocess

import pytest

from harness import samples
from harness.cluster import Cluster
from openstack_cloud import FLAVOR, HUGE_FLAVOR, NO_GUEST, PASSWORD, PUBLIC_URL

SECRET = "secret-of-the-application"
FARM = """\
generic:
  farm:
    ensure: running
    vm_mem: 128 MiB
    local: {{ip: 10.77.6.10, image: mini.qcow2, stateful: false}}
    node:
      ip: 10.77.6.11
      stateful: false
      overflow: {{cloud: uni, max: 1, image: "{image}", types: [{types}], only: true}}
"""
SLURM = f"""\
slurm:
  queue:
    ensure: running
    vm_mem: 256 MiB
    head: {{ip: 10.77.3.10, image: slurm.qcow2, disk_mode: local}}
    compute:
      ips: 10.77.3.11-10.77.3.12
      image: slurm.qcow2
      overflow: {{cloud: uni, max: 1, image: slurm, types: [{FLAVOR}]}}
"""


@pytest.fixture(scope="module", name="cluster")
def small_host():
    """One host with the memory for two Slurm VMs."""
    with Cluster(hosts=1, memory="576 MiB") as created:
        yield created


@pytest.fixture(autouse=True)
def without_faults(openstack):
    """Ends the faults of each test, and shows the cloud's side of a failure."""
    yield
    openstack.heal()
    openstack.set_quota()
    print(openstack.consoles(), openstack.services.logs())


def agentctl(cluster, *arguments):
    """Runs agentctl, and returns its output."""
    return cluster.agentctl(cluster.leader(), *arguments, seconds=180).strip()


def refusal(cluster, arguments):
    """Returns the message of a command that must fail."""
    return samples.expect_failure(cluster, cluster.leader(), *arguments).errors


def declare(cluster, image=NO_GUEST, types=FLAVOR):
    """Applies the farm without waiting."""
    samples.apply(cluster, cluster.leader(), FARM.format(image=image, types=types), "--no-wait")


def wait_for_reason(cluster, text):
    """Waits until the status of the farm's node contains the text."""
    cluster.wait_until(lambda: text in samples.instances(cluster, "farm")["farm-node-1"]["reason"], 60,
                       f"the node reports {text}", poll=0.3)


def test_cloud_add_refuses_what_cannot_work(cluster, openstack):
    def add(*options, **settings):
        return refusal(cluster, openstack.add_arguments(*options, name="other", **settings))
    assert "rejected the credentials" in add(auth=openstack.auth | {"password": "wrong"})
    assert "rejected the credentials" in add(auth=openstack.auth | {"project_name": "admin"})
    assert "OS_CACERT" in add(cacert=None)
    assert "no response from https://10.77.0.1:1/v3" in add("--endpoint", "https://10.77.0.1:1")
    assert "RegionOne (public)" in add(region_name="Mars")
    assert "no response from http://127.0.0.1:9696" in add("--interface", "internal")
    assert "no network 'my net'. Correct --network" in add(network="my net")
    assert "no security group 'none'" in add(group="none")
    assert "'lab' has no floating IPs" in add("--floating-network", "lab")
    assert "--availability-zone from: nova" in add("--availability-zone", "moon")
    assert "--subnet is not an option of the provider openstack" in add("--subnet", "a")
    assert [row["name"] for row in cluster.status()["clouds"]] == ["uni"]


def test_cloud_add_reads_the_variables_and_warns_of_a_closed_port(cluster, openstack):
    assert "unchanged" in openstack.add_cloud()
    command = cluster.agentctl_command(cluster.leader(), "cloud", "add", "uni", "--provider", "openstack",
                                       "--network", openstack.network)
    done = subprocess.run(command, env=openstack.variables(), capture_output=True, text=True, check=True)
    assert "--security-group: vpn -> none" in done.stdout
    assert "'default' does not allow UDP port 51820" in done.stderr
    openstack.add_cloud()
    assert agentctl(cluster, "cloud", "list").splitlines()[1].split()[:4] == ["uni", "openstack", "RegionOne", "lab"]


def test_failed_launches_are_explained_and_the_local_vm_runs(cluster, openstack):
    declare(cluster, image="Debian 99")
    wait_for_reason(cluster, "no image 'Debian 99'. Correct overflow.image")
    declare(cluster, types="m9")
    wait_for_reason(cluster, "no flavor 'm9'. Correct overflow.types")
    openstack.set_quota(instances=0)
    declare(cluster)
    wait_for_reason(cluster, "Quota exceeded for instances")
    openstack.intercept = lambda request: None
    declare(cluster, types="m9")
    wait_for_reason(cluster, f"no response from {PUBLIC_URL}")
    cluster.wait_until(lambda: samples.instances(cluster, "farm")["farm-local-1"]["state"] == "running",
                       60, "the local VM runs")
    assert openstack.servers() == []


def test_the_next_flavor_is_tried_and_a_powered_off_server_is_replaced(cluster, openstack):
    def wait_for_only_server():
        samples.wait_for_state(cluster, "farm", "running", seconds=180)
        row = samples.instances(cluster, "farm")["farm-node-1"]
        assert openstack.instances() == {row["cloud"]["id"]: "farm-node-1"}
        assert [port["device_id"] for port in openstack.ports()] == [row["cloud"]["id"]]
        return row["cloud"]["id"]
    declare(cluster, image="mini", types=f"{HUGE_FLAVOR}, {FLAVOR}")
    first = wait_for_only_server()
    agentctl(cluster, "exec", "farm-node-1", "--", "sh", "-c",
             "setsid sh -c 'sleep 1; poweroff -f' </dev/null >/dev/null 2>&1 &")
    cluster.wait_until(lambda: first not in openstack.instances(), 60, "the server is deleted", poll=1)
    wait_for_only_server()


def test_a_duplicate_that_replaces_its_original_unnoticed_cannot_join_the_vpn(cluster, openstack):
    """A proxy repeats the request when the port is free again, and the leader gets no listing."""
    def wait_for_handshake(server):
        return cluster.wait_until(lambda: openstack.handshake(server), 120, "the gateway dials", poll=0.5)
    (original,), (port,) = openstack.instances(), openstack.ports()
    (create,) = (call for call in openstack.calls if call.path == "/servers" and port["id"].encode() in call.body)
    assert wait_for_handshake(original) == "done"
    openstack.intercept = lambda request: None
    openstack.call("compute", "DELETE", f"/servers/{original}")
    cluster.wait_until(lambda: not openstack.instances(), 60, "the original is gone", poll=0.5)
    duplicate = json.loads(create.forward()[2])["server"]["id"]
    assert wait_for_handshake(duplicate) == "failed"
    declare(cluster, image="debian")
    openstack.heal()
    cluster.wait_until(lambda: duplicate not in openstack.instances(), 120, "the duplicate is deleted", poll=1)


def test_the_real_cloud_init_joins_the_vpn_from_a_config_drive(cluster, openstack):
    samples.apply(cluster, cluster.leader(), FARM.format(image="debian", types=FLAVOR), "--timeout", "600",
                  seconds=620)
    (server,) = openstack.instances()
    assert agentctl(cluster, "exec", "farm-node-1", "--", "cloud-init", "query", "--format",
                    "{{v1.platform}} {{v1.instance_id}}") == f"configdrive {server}"


def test_credentials_can_be_rotated_but_not_to_another_project(cluster, openstack):
    before = openstack.instances()
    other = openstack.auth | dict.fromkeys(("username", "password", "project_name"), "admin")
    assert "another account or project" in refusal(cluster, openstack.add_arguments(auth=other, group="default"))
    path = f"/users/{openstack.servers()[0]['user_id']}/application_credentials"
    created = openstack.call("identity", "POST", path, {"application_credential": {"name": "ha", "secret": SECRET}})
    openstack.add_cloud(auth=openstack.auth | {"application_credential_name": "ha",
                                               "application_credential_secret": SECRET})
    openstack.auth = {"auth_url": f"{PUBLIC_URL}/identity/v3/", "application_credential_secret": SECRET,
                      "application_credential_id": created["application_credential"]["id"]}
    unknown = openstack.auth | {"application_credential_id": "0" * 32}
    assert "rejected the credentials" in refusal(cluster, openstack.add_arguments(auth=unknown))
    openstack.add_cloud(auth_type="v3applicationcredential")
    assert openstack.instances() == before
    agentctl(cluster, "delete", "farm", "--yes")
    assert openstack.servers() == openstack.ports() == []


def test_slurm_runs_a_job_on_a_local_node_and_on_one_with_a_floating_ip(cluster, openstack):
    openstack.add_cloud("--floating-network", "public")
    assert "billed in cloud uni" in agentctl(cluster, "plan", samples.write(cluster, "slurm.yaml", SLURM))
    samples.apply(cluster, cluster.leader(), SLURM, seconds=300)
    assert list(openstack.instances().values()) == ["queue-compute-2"] and len(openstack.floating_ips()) == 1
    names = agentctl(cluster, "exec", "queue-head-1", "--", "su", "worker", "-c", "cd /tmp; srun --nodes=2 hostname")
    assert sorted(names.split()) == ["queue-compute-1", "queue-compute-2"]
    agentctl(cluster, "delete", "queue", "--yes")
    assert openstack.servers() == openstack.ports() == openstack.floating_ips() == []
    assert cluster.status()["clouds"][0]["instance_seconds"] > 0


def test_no_credential_is_shown(cluster, openstack):
    texts = [agentctl(cluster, "--output", "json", *words)
             for words in (["status"], ["events"], ["plan"], ["cloud", "list"])]
    texts += [log.read_text(errors="replace") for log in (cluster.leader().directory / "log").glob("*.log")]
    texts += [call.target + call.body.decode() for call in openstack.calls if call.service != "identity"]
    tokens = {call.headers["X-Auth-Token"]
              for call in openstack.calls if call.service != "identity"}
    for secret in (PASSWORD, json.dumps(PASSWORD, ensure_ascii=False)[1:-1], SECRET, *tokens):
        assert not any(secret in text for text in texts)

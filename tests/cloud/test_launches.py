"""Exactly the declared instances exist, whatever happens to the leader and to EC2's API.

The instances have no guests here, so they stay `booting`. The tests run in order.
"""

import json
import signal
import threading
import time

import pytest

from harness import samples
from ec2 import NO_GUEST, allowing, manual_policy

MANIFEST = """\
generic:
  farm:
    ensure: running
    vm_mem: 128 MiB
    local: {{ip: 10.77.6.10, image: mini.qcow2, stateful: false}}
    node:
      ips: 10.77.6.11-10.77.6.14
      count: {count}
      stateful: false
      overflow: {{cloud: aws, max: 4, image: {image}, types: [c5.large, m5.large], only: true}}
{more}"""


def declare(cluster, count=1, image=NO_GUEST, more=""):
    """Applies the resource without waiting."""
    samples.apply(cluster, cluster.leader(), MANIFEST.format(count=count, image=image, more=more),
                  "--no-wait")


def scale(cluster, count):
    """Scales the role in the cloud without waiting."""
    cluster.agentctl(cluster.leader(), "scale", "farm", f"node={count}", "--no-wait")


def wait_for_nodes(cluster, ec2, count):
    """Waits until Cierzo and EC2 both have exactly the first `count` nodes, with the same IDs."""
    def agree():
        rows = samples.instances(cluster, "farm").values()
        known = {row["cloud"]["id"]: row["name"] for row in rows if row.get("cloud")}
        return (len(known) == count and known == ec2.instances()
                and all(row["state"] == "booting" for row in rows if row.get("cloud")))
    cluster.wait_until(agree, 60, f"exactly {count} instances exist", poll=0.3)


def wait_for_reason(cluster, instance, text):
    """Waits until the status of an instance contains the text, and returns its whole reason."""
    def reason():
        found = samples.instances(cluster, "farm")[instance]["reason"]
        return text in found and found
    return cluster.wait_until(reason, 60, f"{instance} reports {text}", poll=0.3)


@pytest.fixture(autouse=True)
def without_faults(ec2):
    """Ends the faults of each test."""
    yield
    ec2.heal()


def test_cloud_add_refuses_what_cannot_work(cluster, ec2):
    def refusal(**settings):
        return samples.expect_failure(cluster, cluster.leader(),
                                      *ec2.add_arguments(name="other", **settings)).errors
    reader = ec2.add_user("reader", allowing("ec2:Describe*"))
    assert "Check the credentials" in refusal(key=(ec2.key[0], "wrong"))
    assert "RunInstances" in (denied := refusal(key=reader)) and "IAM policy" in denied
    assert "subnet-0000" in refusal(subnets=["subnet-0000"])
    assert "no response from" in refusal(endpoint=f"http://{cluster.network.control}:1")
    assert "unchanged" in ec2.add_cloud()
    assert "--vpn-gateway: any host -> node1" in ec2.add_cloud("--vpn-gateway", "node1")
    assert "--vpn-gateway: node1 -> any host" in ec2.add_cloud()
    listed = json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "cloud", "list"))
    assert [row["name"] for row in listed["clouds"]] == ["aws"]
    assert ec2.instances() == {}


def test_too_much_user_data_is_refused_before_anything_is_launched(cluster, ec2):
    user_data = samples.write(cluster, "user-data", "#cloud-config\n" + "# padding\n" * 1700)
    text = MANIFEST.format(count=1, image=NO_GUEST,
                           more=f"      guest_setup: cloud-init\n      user_data: {user_data}\n")
    failed = samples.expect_failure(cluster, cluster.leader(), "apply",
                                    samples.write(cluster, "large.yaml", text))
    assert "large.yaml:6:5" in failed.errors and "16 KB" in failed.errors


def test_an_unknown_image_is_reported_and_the_local_vm_runs(cluster, ec2):
    declare(cluster, image="ami-00000000")
    assert "overflow.image" in wait_for_reason(cluster, "farm-node-1", "InvalidAMIID.NotFound")
    cluster.wait_until(lambda: samples.instances(cluster, "farm")["farm-local-1"]["state"] == "running",
                       60, "the local VM runs")
    declare(cluster)
    wait_for_nodes(cluster, ec2, 1)


def test_the_volume_of_an_instance_has_its_tags_and_ends_with_it(cluster, ec2):
    declare(cluster)
    wait_for_nodes(cluster, ec2, 1)
    [instance] = ec2.instances()
    volumes = ec2.call(Action="DescribeVolumes", **{"Filter.1.Name": "attachment.instance-id",
                                                    "Filter.1.Value.1": instance})
    assert "cierzo:cluster" in volumes
    launch = [call for _, call in ec2.calls if call["Action"] == "RunInstances"][-1]
    assert launch["BlockDeviceMapping.1.Ebs.DeleteOnTermination"] == "true"


def test_the_next_type_and_subnet_are_tried_at_once(cluster, ec2, measured):
    ec2.full = {"c5.large"}
    first, leader = len(ec2.calls), cluster.leader()
    began = time.monotonic()
    cluster.agentctl(leader, "scale", "farm", "node=2", "--no-wait")
    wait_for_nodes(cluster, ec2, 2)
    tried = [(at, call) for at, call in ec2.calls[first:] if call["Action"] == "RunInstances"]
    assert [(call["InstanceType"], call["SubnetId"]) for _, call in tried] == [
        ("c5.large", ec2.subnets[0]), ("c5.large", ec2.subnets[1]), ("m5.large", ec2.subnets[0])]
    measured.append(f"from `agentctl scale` to the launch call: {tried[0][0] - began:.2f} s")
    measured.append(f"from one lack of capacity to the next call: {tried[1][0] - tried[0][0]:.2f} s")
    scale(cluster, 1)
    wait_for_nodes(cluster, ec2, 1)


def test_throttling_lost_replies_and_late_visibility_launch_one_instance(cluster, ec2):
    lost = iter([True])
    ec2.throttled, ec2.invisible = 2, 8
    ec2.after = lambda action: action == "RunInstances" and next(lost, False)
    scale(cluster, 2)
    wait_for_nodes(cluster, ec2, 2)
    scale(cluster, 1)
    wait_for_nodes(cluster, ec2, 1)


@pytest.mark.parametrize("step", ["stored", "before", "after", "answered"])
@pytest.mark.parametrize("action", ["RunInstances", "TerminateInstances"])
def test_the_leader_is_killed(cluster, ec2, action, step):
    """The steps: the change is stored, the call is sent, it has had its effect, it is answered."""
    start, goal = (1, 2) if action == "RunInstances" else (2, 1)
    scale(cluster, start)
    wait_for_nodes(cluster, ec2, start)
    leader, scaled, killed = cluster.leader(), threading.Event(), threading.Event()

    def kill():
        scaled.wait(30)  # agentctl would fail if its agent died first.
        leader.daemons["agentd"].signal(signal.SIGKILL)
        killed.set()

    def kill_at_call(called):
        if called != action or killed.is_set():
            return False
        if step == "answered":
            threading.Timer(0.003, kill).start()
            return False
        kill()
        return True
    if step != "stored":
        setattr(ec2, "before" if step == "before" else "after", kill_at_call)
    cluster.agentctl(leader, "scale", "farm", f"node={goal}", "--no-wait")
    scaled.set()
    if step == "stored":
        kill()
    assert killed.wait(30)
    cluster.restart_agent(leader, signal.SIGKILL)
    wait_for_nodes(cluster, ec2, goal)


def test_the_sweep_terminates_our_stray_and_no_other(cluster, ec2):
    listed = json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "cloud", "list"))
    key, owner = listed["tag"].split("=")
    others = {ec2.launch_stray(**{key: "another"}), ec2.launch_stray(Name="farm-node-1")}
    ours = ec2.launch_stray(**{key: owner})
    cluster.wait_until(lambda: ours not in ec2.instances(), 30, "the stray is terminated", poll=0.5)
    assert others < ec2.instances().keys()
    for instance in others:
        ec2.terminate(instance)


def test_an_interrupted_instance_is_replaced(cluster, ec2):
    (old,) = ec2.instances()
    ec2.terminate(old)
    wait_for_nodes(cluster, ec2, 1)


def test_stop_ends_only_when_ec2_has_terminated(cluster, ec2):
    ec2.set_policy("cierzo", allowing("ec2:Describe*"))
    cluster.agentctl(cluster.leader(), "stop", "farm", "--no-wait")
    assert "IAM policy" in wait_for_reason(cluster, "farm-node-1", "TerminateInstances")
    assert samples.resource(cluster, "farm")["state"] != "stopped"
    ec2.set_policy("cierzo", manual_policy())
    cluster.agentctl(cluster.leader(), "stop", "farm", seconds=120)
    assert ec2.instances() == {}


def test_no_credential_is_shown(cluster, ec2):
    leader = cluster.leader()
    texts = [cluster.agentctl(leader, "--output", "json", *words)
             for words in (["status"], ["events"], ["plan"], ["cloud", "list"], ["describe", "--history", "farm"])]
    texts += [log.read_text(errors="replace") for host in cluster.hosts
              for log in (host.directory / "log").glob("*.log")]
    texts += [str(parameters) for _, parameters in ec2.calls]
    for secret in (*ec2.key, "PRIVATE KEY"):
        assert not any(secret in text for text in texts)

"""A role falls through to its second cloud. Both are the emulated EC2, with a key for each."""

import pytest
import yaml

from harness import samples
from ec2 import NO_GUEST, manual_policy

MANIFEST = f"""\
generic:
  farm:
    ensure: running
    node:
      ips: 10.77.6.11-10.77.6.14
      count: 1
      stateful: false
      overflow:
        - {{cloud: first, max: 2, image: {NO_GUEST}, types: [c5.large], only: true}}
        - {{cloud: aws, max: 1, image: {NO_GUEST}, types: [m5.large], only: true}}
"""


def scale_to(cluster, *clouds):
    """Scales the role, waits until its instances are in these clouds, and returns their IDs."""
    def placed():
        rows = [row for name, row in samples.instances(cluster, "farm").items() if name.startswith("farm-")]
        return ([(row["host"], row["state"]) for row in rows]
                == [(f"cloud:{cloud}", "booting") for cloud in clouds]
                and {row["cloud"]["id"] for row in rows})
    cluster.agentctl(cluster.leader(), "scale", "farm", f"node={len(clouds)}", "--no-wait")
    return cluster.wait_until(placed, 90, f"the instances are in {clouds}", poll=0.3)


@pytest.fixture(scope="module", name="first_key")
def first_cloud(cluster, ec2):
    """Adds the preferred cloud and the resource, and returns the ID of that cloud's key."""
    key = ec2.add_user("first", manual_policy())
    cluster.agentctl(cluster.leader(), *ec2.add_arguments(name="first", key=key))
    samples.apply(cluster, cluster.leader(), MANIFEST, "--no-wait")
    return key[0]


@pytest.fixture(autouse=True)
def one_instance(cluster, ec2, first_key):
    """Begins each test without faults, and with one instance in the preferred cloud."""
    ec2.heal()
    cluster.wait_until(lambda: not any(row["problem"] for row in cluster.status()["clouds"]), 90,
                       "both clouds respond", poll=0.5)
    scale_to(cluster, "first")


def test_get_prints_the_clouds_in_order(cluster):
    printed, declared = (yaml.safe_load(text)["generic"]["farm"]["node"]["overflow"]
                         for text in (cluster.agentctl(cluster.leader(), "get", "farm"), MANIFEST))
    assert printed == declared


def test_an_image_file_is_refused_with_its_position(cluster):
    file = samples.write(cluster, "file.yaml", MANIFEST.replace(NO_GUEST, "web.qcow2"))
    errors = samples.expect_failure(cluster, cluster.leader(), "apply", file).errors
    assert "file.yaml:10:39" in errors and "not a name or a file" in errors


def test_the_second_cloud_is_used_above_the_max_of_the_first(cluster, ec2):
    assert scale_to(cluster, "first", "first", "aws") == ec2.instances().keys()


def test_lack_of_capacity_falls_through(cluster, ec2):
    ec2.full = {"c5.large"}
    assert scale_to(cluster, "first", "aws") == ec2.instances().keys()


def test_bad_credentials_fall_through(cluster, ec2, first_key):
    ec2.denied_keys = {first_key}
    assert scale_to(cluster, "first", "aws") == ec2.instances().keys()


def test_an_instance_in_a_cloud_that_stops_responding_is_not_leaked(cluster, ec2, first_key):
    ec2.before = lambda action: action == "RunInstances" and ec2.silenced_keys.add(first_key)
    connected = scale_to(cluster, "first", "aws")
    assert len(ec2.instances()) == 3
    assert sum(name.startswith("abandoned-") for name in samples.instances(cluster, "farm")) == 1
    ec2.heal()
    cluster.wait_until(lambda: ec2.instances().keys() == connected, 90, "the hidden instance is gone", poll=1)

"""The contract of resources/cloud/driver.hpp, checked on both drivers without agents.

The tests that take `nova` cover what only OpenStack has.
"""

import contextlib
import json
import subprocess
import uuid

import pytest

from harness.cluster import BUILD
from harness.waiting import wait_until

import ec2
import openstack_cloud

HOSTS = 1


class Driver:
    """A process of cloud_driver.cpp, with an owner of its own."""

    def __init__(self, cloud, endpoint=None, secret=None):
        self.cloud, self.owner = cloud, uuid.uuid4().hex[:24]
        arguments, variables = self.settings(endpoint, secret)
        self._process = subprocess.Popen([BUILD / "bin" / "cloud_driver", *arguments], env=variables,
                                         stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)

    def close(self):
        """Ends the process."""
        self._process.communicate()

    def call(self, *words, error="none"):
        """Makes a call that must end with this error, and returns the reply."""
        print(*words, sep="\t", file=self._process.stdin, flush=True)
        reply = json.loads(self._process.stdout.readline())
        assert reply["error"] == error, reply
        return reply

    def launch(self, image=None, size=None, error="none"):
        """Launches with a new token. Returns the instance's ID, or the text of the error."""
        self.token = uuid.uuid4().hex
        reply = self.call("launch", self.owner, self.token, image or self.image, size or self.size, error=error)
        return reply["instances"][0]["id"] if error == "none" else reply["text"]

    def listed(self, kind="instances"):
        """Returns the instances that are not terminated, or the attachments."""
        return [item for item in self.call("list", self.owner)[kind] if item.get("state") != "terminated"]

    def wait_for(self, *states):
        """Waits until the instances have these states, and returns them."""
        wait_until(lambda: tuple(instance["state"] for instance in self.listed()) == states, 90,
                   f"they are {states}", poll=1)
        return self.listed()

    def remove_all(self):
        """Removes the instances, and then the attachments."""
        for instance in self.listed():
            self.call("terminate", instance["id"])
        self.wait_for()
        for attachment in self.listed("attachments"):
            assert not attachment["in_use"]
            for _ in range(2):
                self.call("release", attachment["kind"], attachment["id"])


class Amazon(Driver):
    """The EC2 driver, and the faults of its cloud."""

    image, size, unknown_id = ec2.NO_GUEST, "t3.micro", ("i-00000000", "unknown")

    def settings(self, endpoint, secret):
        return (["ec2", endpoint or self.cloud.endpoint, f"region={ec2.REGION}", f"subnets={self.cloud.subnets[0]}",
                 f"security_group={self.cloud.group}"],
                {"AWS_ACCESS_KEY_ID": self.cloud.key[0], "AWS_SECRET_ACCESS_KEY": secret or self.cloud.key[1]})

    def lose_launch_replies(self):
        self.cloud.after = lambda action: action == "RunInstances"

    def throttle(self):
        self.cloud.throttled = 1

    def exhaust(self):
        self.cloud.full = {self.size}

    def leftovers(self):
        return list(self.cloud.instances())


class Nova(Driver):
    """The OpenStack driver with floating IPs, and the faults of its cloud."""

    image, size, unknown_id = openstack_cloud.NO_GUEST, openstack_cloud.FLAVOR, (str(uuid.uuid4()), "none")

    def settings(self, endpoint, secret):
        return (["openstack", endpoint or "", "networks=lab", "security_group=vpn", "floating_network=public",
                 "availability_zone=nova"], self.cloud.variables() | ({"OS_PASSWORD": secret} if secret else {}))

    def lose_launch_replies(self, path="/servers"):
        def lose(request):
            response = request.forward()
            return None if (request.method, request.path) == ("POST", path) else response
        self.cloud.intercept = lose

    def throttle(self):
        self.cloud.intercept = lambda request: (429, {}, b"") if request.path == "/servers" else request.forward()

    def exhaust(self):
        self.cloud.set_quota(instances=0)

    def leftovers(self):
        return self.cloud.servers() + self.cloud.ports() + self.cloud.floating_ips()


@pytest.fixture(scope="module", name="moto")
def moto_fixture(cluster):
    """The emulated EC2."""
    with ec2.Ec2(cluster) as cloud:
        yield cloud


@pytest.fixture(name="amazon")
def amazon_fixture(moto):
    """The EC2 driver."""
    with contextlib.closing(Amazon(moto)) as driver:
        yield driver
    moto.heal()


@pytest.fixture(name="nova")
def nova_fixture(cluster, openstack_services):
    """The OpenStack driver, on an empty project."""
    with openstack_cloud.OpenStack(cluster, openstack_services) as cloud, contextlib.closing(Nova(cloud)) as driver:
        yield driver
        print(openstack_services.logs())


@pytest.fixture(name="driver", params=["amazon", "nova"])
def driver_fixture(request):
    """Each of the drivers."""
    return request.getfixturevalue(request.param)


def test_verification_creates_nothing(driver):
    driver.call("verify", driver.owner)
    assert driver.leftovers() == []


def test_an_instance_is_listed_for_its_owner_until_it_is_terminated(driver):
    launched = driver.launch()
    (seen,) = driver.wait_for("running")
    assert (seen["id"], seen["owner"], seen["token"]) == (launched, driver.owner, driver.token)
    assert seen["endpoint"] and seen["zone"]
    assert driver.call("verify", driver.owner)["instances"] == [seen]
    assert all(attachment["in_use"] and attachment["token"] == driver.token
               for attachment in driver.listed("attachments"))
    other = driver.call("list", driver.owner[:-1])
    assert other["instances"] == other["attachments"] == []
    driver.remove_all()
    driver.call("terminate", launched)
    assert driver.leftovers() == []


def test_a_lost_reply_is_unknown_and_the_listing_has_its_one_instance(driver):
    driver.lose_launch_replies()
    driver.launch(error="unknown")
    assert [instance["token"] for instance in driver.listed()] == [driver.token]
    driver.wait_for("running")
    driver.remove_all()
    assert driver.leftovers() == []


def test_a_certain_failure_names_its_kind_and_leaves_nothing(driver):
    assert "overflow.image" in driver.launch(image="ami-00000000", error="refused")
    driver.throttle()
    driver.launch(error="throttled")
    driver.cloud.heal()
    driver.exhaust()
    driver.launch(error="no_capacity")
    assert driver.leftovers() == []


def test_an_unknown_id_is_gone_only_if_listings_have_no_delay(driver):
    driver.call("terminate", driver.unknown_id[0], error=driver.unknown_id[1])


@pytest.mark.parametrize("fault, text", [({"secret": "not-the-secret"}, "the credentials"),
                                         ({"endpoint": "http://127.0.0.1:1"}, "no response from")])
def test_without_access_every_call_is_refused(driver, fault, text):
    with contextlib.closing(type(driver)(driver.cloud, **fault)) as broken:
        texts = [broken.call(call, "x", error="refused")["text"] for call in ("verify", "list", "terminate")]
        for message in (*texts, broken.launch(error="refused")):
            assert text in message and "not-the-secret" not in message


def test_ids_work_like_names_and_listings_have_several_pages(nova):
    for _ in range(4):
        nova.launch(image=nova.cloud.services.images[nova.image], size="2")
    endpoints = {instance["endpoint"] for instance in nova.wait_for(*["running"] * 4)}
    assert endpoints == {address["floating_ip_address"] for address in nova.cloud.floating_ips()}
    assert len(nova.listed("attachments")) == 8
    assert {"/servers/detail", "/ports"} <= {call.path for call in nova.cloud.calls if "marker=" in call.target}


def test_an_ambiguous_or_unknown_name_is_refused(nova):
    twins = [nova.cloud.services.add_image("twin") for _ in range(2)]
    text = nova.launch(image="twin", error="refused")
    assert all(twin in text for twin in twins)
    assert "no image" in nova.launch(image=str(uuid.uuid4()), error="refused")
    assert "no flavor 'm9'. Correct overflow.types" in nova.launch(size="m9", error="refused")


@pytest.mark.parametrize("quota", ["port", "floatingip"])
def test_a_quota_of_neutron_is_a_lack_of_capacity(nova, quota):
    nova.cloud.set_quota(**{quota: 0})
    assert "Raise the project's quota" in nova.launch(error="no_capacity")
    assert nova.leftovers() == []


@pytest.mark.parametrize("path", ["/ports", "/floatingips"])
def test_an_attachment_whose_reply_was_lost_is_listed(nova, path):
    nova.lose_launch_replies(path)
    nova.launch(error="refused")
    assert len(nova.leftovers()) == 1
    nova.remove_all()
    assert nova.leftovers() == []


def test_servers_that_failed_or_were_powered_off_have_halted(nova):
    server = nova.launch()
    nova.wait_for("running")
    nova.cloud.call("compute", "POST", f"/servers/{server}/action", {"os-stop": None})
    nova.launch(size=openstack_cloud.HUGE_FLAVOR)
    assert {instance["reason"][:20]: instance["lacked_capacity"]
            for instance in nova.wait_for("halted", "halted")} == {
        "SHUTOFF": False, "ERROR: No valid host": True}
    nova.remove_all()
    assert nova.leftovers() == []


def test_a_server_is_deleted_during_its_build_but_not_without_its_tag(nova):
    nova.call("terminate", nova.launch())
    kept = nova.launch()
    nova.wait_for("running")
    nova.cloud.call("compute", "DELETE", f"/servers/{kept}/tags")
    nova.call("terminate", kept)
    assert [(server["id"], server["OS-EXT-STS:task_state"]) for server in nova.cloud.servers()] == [(kept, None)]
    assert all(attachment["in_use"] == (attachment["token"] == nova.token)
               for attachment in nova.listed("attachments"))


def test_a_server_that_has_lost_its_floating_ip_has_no_endpoint(nova):
    nova.launch()
    (address,) = nova.cloud.floating_ips()
    assert nova.wait_for("running")[0]["endpoint"] == address["floating_ip_address"]
    nova.cloud.call("network", "DELETE", f"/floatingips/{address['id']}")
    assert nova.listed()[0]["endpoint"] == ""


def test_a_token_is_reused_until_it_is_rejected(nova):
    def logins():
        return sum(call.service == "identity" for call in nova.cloud.calls)

    def spoil_first_token(request):
        if request.path == "/servers" and logins() == 1:
            request.headers["X-Auth-Token"] = "revoked"
        return request.forward()
    nova.cloud.intercept = spoil_first_token
    assert nova.listed() == nova.listed() == [] and logins() == 1
    nova.launch()
    nova.wait_for("running")
    assert logins() == 2

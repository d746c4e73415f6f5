"""Exactly the declared servers and ports exist, whatever happens to the leader and to its calls.

The servers have no guests here, so they stay `booting`. (rules 26.9 to 26.12)
"""

import concurrent.futures
import json
import signal
import threading

import pytest

from harness import samples
from openstack_cloud import FLAVOR, HUGE_FLAVOR, NO_GUEST

MANIFEST = """\
generic:
  farm:
    ensure: running
    node:
      ips: 10.77.6.11-10.77.6.14
      count: 1
      stateful: false
      overflow: {{cloud: uni, max: 4, image: "{image}", types: [{types}], only: true}}
"""
CREATE_PORT, CREATE_SERVER = "POST /ports", "POST /servers"
DELETE_PORT, DELETE_SERVER = "DELETE /ports", "DELETE /servers"


class Farm:
    """The resource, and the project in which its nodes run."""

    def __init__(self, cluster, openstack):
        self.cluster, self.openstack = cluster, openstack

    def declare(self, types=FLAVOR):
        """Applies the resource without waiting."""
        samples.apply(self.cluster, self.cluster.leader(),
                      MANIFEST.format(image=NO_GUEST, types=types), "--no-wait")

    def scale(self, count):
        """Scales the role without waiting."""
        self.cluster.agentctl(self.cluster.leader(), "scale", "farm", f"node={count}", "--no-wait")

    def wait_for(self, count, without=None):
        """Waits until the project has only the servers of `count` connected nodes, with one port
        each, and none has the ID `without`. Returns their IDs in the order of the nodes."""
        def agree():
            rows = [row for _, row in sorted(samples.instances(self.cluster, "farm").items())
                    if row.get("cloud")]
            known = [row["cloud"]["id"] for row in rows]
            if [row["state"] for row in rows] != ["booting"] * count or without in known:
                return False
            servers = {server["id"]: server["status"] for server in self.openstack.servers()}
            holders = sorted(port["device_id"] for port in self.openstack.ports())
            return servers == dict.fromkeys(known, "ACTIVE") and holders == sorted(known) and known
        return self.cluster.wait_until(agree, 120, f"exactly {count} servers exist", poll=0.5)

    def resize(self, count):
        """Scales the role, and returns the IDs of its servers."""
        self.scale(count)
        return self.wait_for(count)

    def disturb(self, call, fault):
        """Passes the next such request to `fault`. Returns a future of its result."""
        result, once = concurrent.futures.Future(), threading.Semaphore()

        def intercept(request):
            if not f"{request.method} {request.path}".startswith(call) or not once.acquire(False):
                return request.forward()
            result.set_result(fault(request))
            return result.result()
        self.openstack.intercept = intercept
        return result


@pytest.fixture(scope="module", name="declared")
def declared_fixture(cluster, openstack):
    """The resource, applied once."""
    farm = Farm(cluster, openstack)
    farm.declare()
    return farm


@pytest.fixture(name="farm")
def farm_fixture(declared, openstack):
    """Ends the faults of each test, and checks that no tunnel key was sent to Nova twice."""
    yield declared
    openstack.heal()
    sent = [json.loads(call.body)["server"]["user_data"] for call in openstack.calls
            if f"{call.method} {call.path}" == CREATE_SERVER]
    assert len(sent) == len(set(sent))


def counts_around(call):
    """Returns the counts before and after a change that needs the call."""
    return (1, 2) if call.startswith("POST") else (2, 1)


@pytest.mark.parametrize("call", [CREATE_PORT, DELETE_PORT, CREATE_SERVER, DELETE_SERVER])
def test_the_reply_is_lost(farm, call):
    start, goal = counts_around(call)
    bystander, replies = farm.resize(start)[0], []
    lost = farm.disturb(call, lambda request: replies.append(request.forward()))
    servers = farm.resize(goal)
    lost.result(60)
    assert servers[0] == bystander
    if call == CREATE_SERVER:
        assert servers[1] == json.loads(replies[0][2])["server"]["id"]


@pytest.mark.parametrize("step, call", [
    *((step, call) for step in ("before", "after") for call in (CREATE_PORT, DELETE_PORT)),
    *((step, call) for step in ("stored", "before", "after", "answered")
      for call in (CREATE_SERVER, DELETE_SERVER))])
def test_the_leader_is_killed(cluster, farm, step, call):
    """The steps: the change is stored, the call is sent, it has had its effect, it is answered."""
    start, goal = counts_around(call)
    bystander = farm.resize(start)[0]
    leader, scaled, killed = cluster.leader(), threading.Event(), threading.Event()

    def kill():
        scaled.wait(30)
        leader.daemons["agentd"].signal(signal.SIGKILL)
        killed.set()

    def kill_at_call(request):
        reply = None if step == "before" else request.forward()
        if step != "answered":
            return kill()
        threading.Timer(0.05, kill).start()
        return reply
    if step != "stored":
        farm.disturb(call, kill_at_call)
    farm.scale(goal)
    scaled.set()
    if step == "stored":
        kill()
    assert killed.wait(60)
    cluster.restart_agent(leader, signal.SIGKILL)
    assert farm.wait_for(goal)[0] == bystander


@pytest.mark.parametrize("call, status", [(CREATE_PORT, 201), (CREATE_SERVER, 400)])
def test_the_call_of_a_dead_leader_arrives_after_the_next_launch(cluster, farm, call, status):
    farm.resize(1)
    held, released = threading.Event(), threading.Event()

    def hold(request):
        held.set()
        released.wait(180)
        return request.forward()
    reply = farm.disturb(call, hold)
    farm.scale(2)
    assert held.wait(60)
    cluster.restart_agent(cluster.leader(), signal.SIGKILL)
    servers = farm.wait_for(2)
    released.set()
    assert reply.result(60)[0] == status
    assert farm.wait_for(2) == servers


def test_a_third_launch_waits_for_its_turn(farm, openstack):
    farm.resize(1)
    earlier = len(openstack.calls)
    farm.resize(4)
    calls = [f"{call.method} {call.path}" for call in openstack.calls[earlier:]]
    assert calls[:calls.index(CREATE_SERVER)].count("GET /images") == 2


def test_neither_server_of_a_repeated_request_is_kept(farm, openstack):
    """Nova accepts the second request only until the first build binds the port."""
    farm.resize(1)
    replies = []

    def repeat(request):
        with openstack.services.builds_paused(), concurrent.futures.ThreadPoolExecutor() as pool:
            replies.extend(pool.map(lambda _: request.forward(), range(2)))
        return replies[0]
    repeated = farm.disturb(CREATE_SERVER, repeat)
    farm.scale(2)
    repeated.result(60)
    assert [status for status, _, _ in replies] == [202, 202]
    assert not {json.loads(body)["server"]["id"] for _, _, body in replies} & set(farm.wait_for(2))


def test_a_late_duplicate_that_takes_the_port_ends_the_launch(farm, openstack):
    """Nova's database still gives the MAC to the original, so the build fails and frees the port again."""
    def is_built():
        return openstack.call("compute", "GET", f"/servers/{duplicate}")["server"]["status"] != "BUILD"
    farm.resize(1)
    original = farm.resize(2)[1]
    (port,) = (candidate["id"] for candidate in openstack.ports()
               if candidate["device_id"] == original)
    (create,) = (call for call in openstack.calls if call.path == "/servers" and port.encode() in call.body)
    repeated = threading.Event()
    openstack.intercept = lambda request: request.forward() if repeated.wait(60) else None
    openstack.call("network", "PUT", f"/ports/{port}", {"port": {"device_id": "", "device_owner": ""}})
    duplicate = json.loads(create.forward()[2])["server"]["id"]
    farm.cluster.wait_until(is_built, 60, "the duplicate's build has ended", poll=0.5)
    repeated.set()
    assert duplicate not in farm.wait_for(2, without=original)
    farm.resize(1)  # The next loss of this node would otherwise be followed by a pause.


def test_powered_off_and_deleted_servers_are_replaced(farm, openstack):
    first, second = farm.resize(2)
    openstack.call("compute", "POST", f"/servers/{first}/action", {"os-stop": None})
    openstack.call("compute", "DELETE", f"/servers/{second}")
    assert second not in farm.wait_for(2, without=first)


def test_a_locked_server_is_replaced_and_deleted_once_it_is_unlocked(cluster, farm, openstack):
    def replacement():
        row = samples.instances(cluster, "farm")["farm-node-1"]
        return row["state"] == "booting" and row["cloud"]["id"] != locked and row["cloud"]["id"]
    (locked,) = farm.resize(1)
    for action in ("lock", "os-stop"):
        openstack.call("compute", "POST", f"/servers/{locked}/action", {action: None}, "admin")
    try:
        new = cluster.wait_until(replacement, 150, "the node has another server", poll=1)
        assert openstack.instances().keys() == {locked, new}
    finally:
        openstack.call("compute", "POST", f"/servers/{locked}/action", {"unlock": None}, "admin")
    assert farm.wait_for(1) == [new]


def test_a_server_without_its_tags_is_reported(cluster, farm, openstack):
    server = farm.resize(2)[1]
    tags = openstack.call("compute", "GET", f"/servers/{server}/tags")
    openstack.call("compute", "DELETE", f"/servers/{server}/tags")
    farm.scale(1)
    cluster.wait_until(lambda: "Restore its tags" in samples.instances(cluster, "farm")["farm-node-2"]["reason"],
                       60, "the status names the cause", poll=0.5)
    assert "Restore its tags" in cluster.agentctl(cluster.leader(), "events")
    openstack.call("compute", "PUT", f"/servers/{server}/tags", tags)
    farm.wait_for(1, without=server)


def test_a_server_in_error_is_deleted_and_the_next_flavor_is_tried(cluster, farm):
    farm.resize(1)
    farm.declare(f"{HUGE_FLAVOR}, {FLAVOR}")
    farm.resize(2)
    assert "No valid host" in cluster.agentctl(cluster.leader(), "events")
    farm.declare()


def test_the_sweep_and_the_deletion_leave_only_what_is_not_ours(cluster, farm, openstack):
    def add_port(description):
        port = {"network_id": openstack.network, "name": "cierzo-0", "description": description}
        return openstack.call("network", "POST", "/ports", {"port": port})["port"]["id"]

    def everything():
        return {item["id"] for item in openstack.servers() + openstack.ports()}
    farm.resize(1)
    tag = json.loads(cluster.agentctl(cluster.leader(), "--output", "json", "cloud", "list"))["tag"]
    others = {openstack.launch_stray(), openstack.launch_stray(tag + "0"),
              add_port(""), add_port(tag + "0")}
    ours = {openstack.launch_stray(tag), add_port(tag)}
    cluster.wait_until(lambda: not ours & everything(), 60, "the strays are deleted", poll=1)
    cluster.agentctl(cluster.leader(), "delete", "farm", "--yes", seconds=120)
    assert everything() == others


def test_a_cloud_is_removed_when_it_is_empty_or_by_force(cluster, openstack):
    leader, remove = cluster.leader(), ("cloud", "remove", "uni")
    tag = json.loads(cluster.agentctl(leader, "--output", "json", "cloud", "list"))["tag"]
    openstack.intercept = lambda request: None
    assert "--force" in samples.expect_failure(cluster, leader, *remove).errors
    cluster.agentctl(leader, *remove, "--force")
    assert cluster.status()["clouds"] == []
    openstack.heal()
    openstack.add_cloud()
    server = openstack.launch_stray(tag)
    port = openstack.services.create("network", "port", network_id=openstack.network, description=tag)
    cluster.agentctl(leader, *remove, seconds=180)
    assert not {server, port} & {item["id"] for item in openstack.servers() + openstack.ports()}
    assert cluster.status()["clouds"] == []

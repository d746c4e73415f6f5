"""Manifests through the HTTP API, without guests. Every response is checked against OpenAPI."""

import concurrent.futures
import http.client
import json
import re
import socket
import time

import jsonschema
import pytest
import yaml

from harness import samples
from harness.cluster import REPOSITORY, SOCKET, Cluster
from harness.security import audit, undisturbed

SHOP = "# The shop.\n" + samples.manifest("bare", "shop", {"node": "10.77.9.1-3"}, ensure="stopped")
Validator = jsonschema.Draft202012Validator


class Client:
    """Sends requests to the control socket of a host."""

    def __init__(self, host):
        self.host = host
        self.document = self.send("GET", "/v1/openapi.json")[1]
        for schema in self.document["components"]["schemas"].values():
            Validator.check_schema(schema)
            schema["additionalProperties"] = False  # So that another message does not pass.

    def send(self, method, target, body=None):
        """Returns the status and the JSON of the response."""
        connection = http.client.HTTPConnection("agent")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.settimeout(60)
            connection.sock.connect(f"/proc/{self.host.pid}/root{SOCKET}")
            connection.request(method, target, body and body.encode())
            response = connection.getresponse()
            return response.status, json.loads(response.read())

    def ask(self, method, path, body=None, name="shop", query="", expect=200):
        """Sends a request to a route, and validates both bodies."""
        operation = self.document["paths"][path][method.lower()]
        if isinstance(body, dict):
            self.validate(body, operation["requestBody"])
            body = json.dumps(body)
        status, answer = self.send(method, re.sub(r"\{\w+\}", name, path) + query, body)
        assert expect in (None, status), answer
        self.validate(answer, operation["responses"]["200" if status == 200 else "default"])
        return answer

    def validate(self, value, described):
        """Raises ValidationError unless `value` is the described JSON body."""
        schema = described["content"]["application/json"].get("schema", {})
        Validator({**schema, "components": self.document["components"]}).validate(value)


@pytest.fixture(scope="module", name="cluster")
def three_hosts():
    with Cluster(types=[samples.TYPES]) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(name="api")
def through_a_follower(cluster):
    leader = cluster.leader()
    return Client(next(host for host in cluster.hosts if host is not leader))


def test_a_manifest_is_planned_stored_and_survives_a_change_of_leader(cluster, api):
    route = "/v1/manifests/{resource}"
    planned = api.ask("POST", "/v1/plan/manifest", SHOP)["changes"][0]
    assert planned["change"] == "created"
    api.ask("GET", route, expect=404)
    api.ask("PUT", route, {"manifest": SHOP}, query=f"?planned={planned['before']}")
    wrong = api.ask("PUT", route, SHOP + "    vm_ncpu: many\n", expect=400)["diagnostics"]
    assert [(row["file"], row["line"], row["column"]) for row in wrong] == [("manifest", 7, 14)]
    cluster.make_leader(api.host)
    cluster.agentctl(api.host, "scale", "shop", "node=2", "--no-wait")
    applied = samples.apply(cluster, api.host, SHOP, "--no-wait")
    assert applied["changes"][0]["change"] == "unchanged"
    assert api.ask("GET", route)["manifest"] == SHOP
    samples.apply(cluster, api.host, SHOP + "    priority: 5\n", "--no-wait")
    assert "priority: 5" in api.ask("GET", route)["manifest"]
    api.ask("PUT", route, SHOP, query="?planned=1", expect=409)
    cluster.wait_until(lambda: any(entry["action"] == "PUT /v1/manifests/shop: shop created"
                                   for entry in audit(cluster)), 10, "the change is audited")


def test_a_client_that_waits_is_told_to_send_its_body(api):
    answer = api.host.run("curl", "-isS", "--unix-socket", SOCKET, "-H", "Expect: 100-continue",
                          "--data-binary", SHOP, "http://agent/v1/plan/manifest")
    assert re.findall(r"HTTP/1.1 (\d+)", answer) == ["100", "200"]


def test_responses_match_the_openapi_document(api):
    api.ask("PUT", "/v1/manifests/{resource}", SHOP)
    for path, operations in api.document["paths"].items():
        if "application/json" in operations.get("get", {}).get("responses", {}).get(
                "200", {}).get("content", {}):
            name = api.host.name if "{host}" in path else "shop-node-1" if "{instance}" in path else "shop"
            needs_more = "{job}" in path or "seat" in path or path == "/v1/backups" or "{repository}" in path
            api.ask("GET", path, name=name, expect=None if needs_more else 200)
    host = api.host.name
    for path, body in [("/v1/plan", api.ask("GET", "/v1/resources/{resource}")),
                       ("/v1/apply", api.ask("GET", "/v1/resources/{resource}")),
                       ("/v1/plan/host-loss", {"hosts": [host]}),
                       ("/v1/hosts/drain", {"host": host, "dry_run": True}),
                       ("/v1/rebalance", {}),
                       ("/v1/maintenance", {"on": False}),
                       ("/v1/resources/{resource}/scale", {"roles": {"node": 1}}),
                       ("/v1/resources/{resource}/retry", {}),
                       ("/v1/resources/{resource}/stop", None),
                       ("/v1/cluster/invitations", {"ttl_seconds": 60}),
                       ("/v1/tokens", {"name": "shop", "role": "reader"})]:
        api.ask("POST", path, body)
    assert api.ask("DELETE", "/v1/cluster/invitations")["revoked"]
    api.ask("DELETE", "/v1/tokens/{name}")
    api.ask("DELETE", "/v1/resources/{resource}")
    assert api.ask("GET", "/v1/manifests") == {"manifests": []}


def test_all_examples_match_the_manifest_schema(api):
    schema = api.ask("GET", "/v1/manifest.schema.json")
    Validator.check_schema(schema)
    texts = {path: path.read_text(encoding="utf-8")
             for path in (REPOSITORY / "manifests" / "examples").glob("*.yaml")}
    for path in (REPOSITORY / "manifests" / "examples").glob("*.pp"):
        texts[path] = api.host.run(REPOSITORY / "build" / "bin" / "agentctl", "convert", path)
    for page in [REPOSITORY / "README.md", *(REPOSITORY / "docs").rglob("*.md")]:
        blocks = re.findall(r"^```yaml\n(.*?)^```", page.read_text(encoding="utf-8"), re.M | re.S)
        texts.update({f"{page}, block {number}": block for number, block in enumerate(blocks, 1)
                      if "ensure:" in block and block.split(":")[0] in schema["properties"]})
    assert len(texts) > 30
    validator = Validator(schema)
    assert not {origin: error.message for origin, text in texts.items()
                for error in validator.iter_errors(yaml.safe_load(text))}
    web = texts[REPOSITORY / "manifests" / "examples" / "web.yaml"]
    for old, new in [("web:", "wep:"), ("vm_mem", "vm_men"), ("running", "runing"),
                     ("{ips", "{ipz"), ("vm_mem: 160 MiB", "port: 70000"),
                     ("vm_mem: 160 MiB", "volumes: {a: {sise: 1G}}")]:
        assert old in web and not validator.is_valid(yaml.safe_load(web.replace(old, new))), new


def test_hostile_manifests_do_not_stall_the_leader(cluster):
    start = "generic:\n  a:\n    ensure: running\n"
    roles = start + "".join(f"    r{n}: {{ips: 10.77.0.1-10.77.3.250, image: a, vm_ncpu: 1}}\n"
                            for n in range(16_000))
    hostile = [roles, start + "    pool: [" + ",".join(f"h{n}" for n in range(130_000)) + "]\n",
               "[" * 1_000_000, '{"manifest": "", "files": {' + '"a": "",' * 120_000 + "}}",
               "generic { [" + ",".join(f"a{n}" for n in range(60_000)) + "]: pool => [" +
               "1," * 200_000 + "] }"]
    # This one is valid, and its aliases make a type of 3 MiB.
    script = f"x-script: &s {'x' * 100_000}\n"
    hostile.append(script + start.replace("running", "stopped") + "".join(
        f"    r{n}: {{ip: 10.77.7.{n + 1}, image: a.qcow2, start: *s}}\n" for n in range(30)))
    assert all(len(text) <= 1 << 20 for text in hostile)
    api, slowest = Client(cluster.leader()), 0
    with undisturbed(cluster), concurrent.futures.ThreadPoolExecutor(1) as pool:
        answers = pool.map(lambda text: api.send("PUT", "/v1/manifests/a", text)[0], hostile)
        done = pool.submit(lambda: None)
        while not done.done():
            began = time.monotonic()
            api.send("GET", "/v1/version")
            slowest = max(slowest, time.monotonic() - began)
            time.sleep(0.05)
        statuses = list(answers)
    print(f"statuses {statuses}, slowest response {slowest:.3f} s")
    assert set(statuses[:-1]) <= {400, 413, 429} and statuses[-1] != 400
    assert slowest < 0.5, "the leader's lease would have expired"
    api.ask("PUT", "/v1/manifests/{resource}", SHOP.replace("shop", "shed").replace("9.1", "8.1"),
            name="shed")

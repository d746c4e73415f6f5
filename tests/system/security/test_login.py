"""Logins over HTTPS, on a host that does not lead. The tests run in this order."""

import concurrent.futures
import contextlib
import hashlib
import json
import socket
import ssl

import pytest

from harness.waiting import wait_until
from harness.web_console import ACCOUNTS, PASSWORD, BareAgent


@pytest.fixture(scope="module", name="leader")
def only_voter(tmp_path_factory):
    agent = BareAgent(tmp_path_factory.mktemp("node"))
    yield agent
    agent.stop()


@pytest.fixture(scope="module", name="host")
def joined_host(leader, tmp_path_factory):
    agent = BareAgent(tmp_path_factory.mktemp("node"), 2, leader)
    token = follow_link(agent)
    wait_until(lambda: agent.ask("GET /v1/jobs", token)[0] == 200, 30, "it reaches the leader")
    yield agent
    agent.stop()


def follow_link(host):
    url, code = host.agentctl("ui").split("/#code=")
    assert url == host.url
    return host.ask("POST /v1/login", body={"code": code})[1]["token"]


def log_in(host, kind, password=PASSWORD, source=None):
    return host.ask("POST /v1/login", body={"user": ACCOUNTS.get(kind, kind), "password": password},
                    source=source)


def at_once(function, arguments):
    with concurrent.futures.ThreadPoolExecutor(len(arguments)) as pool:
        return list(pool.map(function, arguments))


def test_a_new_host_prints_its_fingerprint_and_shows_strangers_nothing(leader, host):
    for member in (leader, host):
        served = ssl.get_server_certificate(("127.0.0.1", int(member.url.rpartition(":")[2])))
        fingerprint = hashlib.sha256(ssl.PEM_cert_to_DER_cert(served)).digest().hex(":").upper()
        assert fingerprint in member.setup_output
        assert fingerprint in member.agentctl("--output", "json", "ui")
        assert fingerprint in member.agentctl("cluster", "init", "--no-start", "--config",
                                              member.config)
        assert (member.directory / "http.key").stat().st_mode & 0o777 == 0o600
    paths = host.ask("GET /v1/openapi.json", follow_link(host))[1]["paths"]
    for path, methods in paths.items():
        if path not in ("/", "/v1/login") and not path.startswith("/ui/"):
            assert {host.ask(f"{method.upper()} {path}")[0] for method in methods} == {401}, path


def test_an_account_has_the_role_of_its_group_until_it_logs_out(leader, host):
    leader.apply_lab(40)
    for role, allowed in (("reader", 1), ("operator", 2), ("admin", 3)):
        token = log_in(host, role)[1]["token"]
        assert host.ask("GET /v1/session", token)[1]["role"] == role
        requests = ("GET /v1/status", "POST /v1/resources/art/stop", "GET /v1/tokens")
        assert [host.ask(request, token)[0] for request in requests] == (
            [200] * allowed + [403] * 2)[:3]
        assert leader.ask("GET /v1/status", token)[0] == 401, "a session is for one host"
        assert host.ask("DELETE /v1/session", token)[0] == 200
        assert host.ask("GET /v1/status", token)[0] == 401


def test_a_forwarded_change_has_the_name_of_its_user(leader, host):
    token, user = log_in(host, "operator")[1]["token"], ACCOUNTS["operator"]
    manifest = "generic: {shop: {ensure: stopped, app: {ip: 10.77.3.1, image: a.qcow2}}}"
    assert host.ask("PUT /v1/manifests/shop", token, {"manifest": manifest})[0] == 200
    assert f"{user} on node2" in leader.agentctl("describe", "--history", "shop")
    wait_until(lambda: all(action in leader.agentctl("audit", "--user", user) for action in (
        "POST /v1/login: done", "DELETE /v1/session: done", "shop created")), 10, "all is audited")
    for text in (host.log(), leader.log(), leader.agentctl("audit")):
        assert token not in text and PASSWORD not in text


def test_all_refusals_of_accounts_look_alike(host):
    answers = at_once(lambda given: log_in(host, *given),
                      [("admin", "wrong"), ("unknown",), ("none",), ("disabled",)])
    assert answers == [(401, answers[0][1])] * 4


def test_the_log_says_how_to_admit_an_account_that_sssd_denies(host):
    advice = "ad_gpo_map_remote_interactive = +cierzo"
    before = host.log().count(advice)
    assert log_in(host, "disabled", "wrong", "127.0.0.8")[0] == 401
    assert host.log().count(advice) == before
    assert log_in(host, "disabled", source="127.0.0.8")[0] == 401
    assert host.log().count(advice) == before + 1


def test_guessing_is_limited_and_locks_out_no_other_address(host):
    statuses = at_once(lambda guess: log_in(host, "admin", str(guess), "127.0.0.9")[0], range(30))
    assert sorted(statuses) == [401] * 5 + [429] * 25
    assert log_in(host, "admin", source="127.0.0.9")[0] == 429
    assert log_in(host, "admin")[0] == 200


def test_a_deeply_nested_body_is_not_parsed(host):
    nested = json.loads("[" * 100 + "]" * 100)
    assert "too deeply" in host.ask("POST /v1/login", body={"user": nested})[1]["error"]
    assert host.ask("POST /v1/login", body={"code": '"' + "[" * 100})[0] == 401


def test_strangers_that_read_no_response_lock_nobody_out(host):
    context = ssl.create_default_context(cafile=host.certificate)
    with contextlib.ExitStack() as held:
        for _ in range(192):  # All connections that one address may have.
            plain = socket.socket()
            plain.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1024)
            plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_MAXSEG, 536)  # Keeps buffers small.
            stream = held.enter_context(context.wrap_socket(plain, server_hostname=host.name))
            stream.connect(("127.0.0.1", int(host.url.rpartition(":")[2])))
            stream.sendall(b"GET /ui/index.js HTTP/1.1\r\nHost: a\r\n\r\n" * 1500)
        assert log_in(host, "reader")[0] == 200


def test_a_hanging_pam_module_blocks_only_its_own_login(host):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        hanging = pool.submit(log_in, host, "hanging")
        assert host.ask("GET /v1/status", log_in(host, "reader")[1]["token"])[0] == 200
        assert not hanging.done()
        assert hanging.result()[0] == 503


def test_a_class_logs_in_from_one_address_and_each_student_has_one_seat(leader, host):
    def attend(card):
        given = {"seat": card["user"], "password": card["password"]}
        assert host.ask("POST /v1/login", body={**given, "password": "typo"})[0] == 401
        return host.ask("POST /v1/login", body=given)[1]["token"]
    last = at_once(attend, leader.apply_lab(40)["seats"])[-1]
    status, error = host.ask("POST /v1/instances/art-vm-student40/console", last)
    assert status == 409, f"only the state of the VM is in the way: {error}"
    for request in ("POST /v1/instances/art-vm-student4/console", "GET /v1/live", "GET /metrics",
                    "POST /v1/instances/art-vm-student40/exec", "GET /v1/resources/art/seats"):
        assert host.ask(request, last)[0] == 403, request
    leader.apply_lab(39)
    assert host.ask("POST /v1/instances/art-vm-student40/console", last)[0] == 401


def test_links_and_accounts_work_without_quorum(leader, host):
    leader.stop()
    for token in (follow_link(host), log_in(host, "reader")[1]["token"]):
        assert host.ask("GET /v1/status", token)[1]["no_leader"]
    status, error = host.ask("POST /v1/login", body={"seat": "student1", "password": "x"})
    assert status == 503 and "node" not in json.dumps(error)

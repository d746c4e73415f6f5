"""The web type's scripts in real guests, without an agent.

The guest `front` is the balancer and a server. The guest `back` is a server and the database.
"""

import contextlib
import os
import shlex
import socket
import subprocess
import time
import urllib.error
import urllib.request

import pytest

from harness.guest import UnmanagedVm
from harness.cluster import REPOSITORY

HOSTS = 2
SCRIPTS = REPOSITORY / "resources" / "types" / "web"
FRONT, BACK = "10.77.1.10", "10.77.1.11"
SERVERS = "/etc/nginx/conf.d/cierzo-web-servers.conf"


class WebGuest(UnmanagedVm):
    """A VM of the web image that runs the type's scripts."""

    def __init__(self, cluster, host, name, address):
        super().__init__(cluster, host, name, image="web.qcow2")
        cluster.wait_until(self.answers, 60, "the guest agent answers")
        status, output = self.shell(f"ip address add {address}/16 dev eth0 && ip link set eth0 up")
        assert status == 0, output

    def script(self, name, servers=(FRONT, BACK), role="", within=30, **attributes):
        """Runs a script in the environment that an agent sets. Returns (exit status, output)."""
        attributes = {"port": 80, "application": "", "application_port": 8080,
                      "application_check": "/alive", "database_password": "it's", **attributes}
        variables = {
            "CIERZO_NAME": self.name, "CIERZO_ROLE": role, "CIERZO_RUN": str(time.monotonic_ns()),
            **{f"CIERZO_ATTRIBUTE_{key.upper()}": str(value) for key, value in attributes.items()},
            "CIERZO_ADDRESSES_SERVER": " ".join(servers), "CIERZO_ADDRESSES_DATABASE": BACK,
            "CIERZO_NAMES_DATABASE": "back",
        }
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in variables.items())
        text = (SCRIPTS / name).read_text(encoding="utf-8")
        return self.shell(f"export {exports}; sh -c {shlex.quote(text)}", within)


@pytest.fixture(scope="module")
def guests(cluster):
    """The guests (front, back), with their roles started in dependency order."""
    front = WebGuest(cluster, cluster.host(1), "front", FRONT)
    back = WebGuest(cluster, cluster.host(2), "back", BACK)
    for guest, name in ((back, "database-start"), (back, "server-start"), (front, "server-start"),
                        (front, "balancer-start")):
        assert guest.script(name) == (0, "")
    return front, back


def page():
    """Requests the page through the balancer, and returns its lines as a dictionary."""
    with urllib.request.urlopen(f"http://{FRONT}/", timeout=5) as answer:
        return dict(line.split(": ", 1) for line in answer.read().decode().splitlines())


def visit(lines):
    """Returns the database's visit counter from a page."""
    return int(lines["database"].rpartition(" ")[2])


def test_a_page_involves_all_three_tiers_and_counts_visits(guests):
    first, second = page(), page()
    assert first["balancer"] == "front"
    assert {first["server"], second["server"]} == {"front", "back"}, \
        "the balancer must alternate between the servers"
    assert first["database"].startswith("back, visit ")
    assert visit(second) == visit(first) + 1


def test_redis_syncs_every_write_before_it_acknowledges_it(guests):
    _, back = guests
    assert back.shell("redis-cli config get appendfsync") == (0, "appendfsync\nalways\n")


def test_a_redis_that_answers_slowly_is_healthy(guests):
    _, back = guests
    assert back.shell("killall -STOP redis-server; "
                      "(sleep 4; killall -CONT redis-server) </dev/null >/dev/null 2>&1 &")[0] == 0
    assert back.script("database-check") == (0, "")


def test_a_second_start_changes_nothing(guests):
    front, back = guests
    before = [guest.shell("pidof nginx; pidof redis-server; cat /run/cierzo-web-server.pid")
              for guest in guests]
    for guest, name in ((back, "database-start"), (back, "server-start"), (front, "server-start"),
                        (front, "balancer-start")):
        assert guest.script(name) == (0, "")
    assert before == [
        guest.shell("pidof nginx; pidof redis-server; cat /run/cierzo-web-server.pid")
        for guest in guests]


@pytest.mark.parametrize("role, where, kill", [
    ("balancer", 0, "killall -9 nginx"),
    ("server", 0, "kill -9 $(cat /run/cierzo-web-server.pid)"),
    ("database", 1, "killall -9 redis-server"),
])
def test_a_killed_service_fails_its_health_check_and_is_restarted(
        cluster, guests, role, where, kill):
    guest = guests[where]
    counted = visit(page())
    assert guest.script(f"{role}-check")[0] == 0
    assert guest.shell(kill)[0] == 0
    cluster.wait_until(lambda: guest.script(f"{role}-check")[0] == 1, 10, "the health check fails")
    status, output = guest.script(f"{role}-check")
    assert status == 1 and output.strip(), "a failed health check must print the reason"
    assert guest.script(f"{role}-start") == (0, "")
    assert guest.script(f"{role}-check")[0] == 0
    assert visit(page()) > counted, "an acknowledged visit was lost"


def metrics(guest, role):
    """Runs the metrics script, and returns its values by name."""
    status, output = guest.script("metrics", role=role)
    assert status == 0, output
    return {name: int(value) for name, value in (line.split("=") for line in output.split())}


def test_the_load_of_a_vm_is_its_number_of_connections(cluster, guests):
    front, back = guests
    for guest, role, address in ((back, "server", (BACK, 8080)), (front, "balancer", (FRONT, 80))):
        cluster.wait_until(lambda: metrics(guest, role)["load"] == 0, 10, "the load is 0")
        with contextlib.ExitStack() as stack:
            for _ in range(2):
                stack.enter_context(socket.create_connection(address, timeout=5))
            assert metrics(guest, role)["load"] == 2


def test_the_balancer_counts_its_requests_and_hides_the_count_from_clients(guests):
    front, _ = guests
    before = metrics(front, "balancer")["requests_total"]
    for _ in range(3):
        assert page()
    assert metrics(front, "balancer")["requests_total"] == before + 3 + 1, "it counts its own"
    with pytest.raises(OSError, match="403"):
        urllib.request.urlopen(f"http://{FRONT}/cierzo/status", timeout=5)


@pytest.mark.parametrize("left", [": >/etc/redis/cierzo.conf",
                                  "sed -i /cierzo/d /etc/redis/redis.conf"])
def test_a_configuration_truncated_by_a_power_cut_loses_no_visit(guests, left):
    """Redis must recover from its append-only log, which is newer than its dump."""
    _, back = guests
    assert back.shell("redis-cli save") == (0, "OK\n")
    counted = visit(page())
    assert back.shell(f"killall -9 redis-server; {left}")[0] == 0
    assert back.script("database-start") == (0, "")
    assert visit(page()) > counted


def test_a_hung_balancer_is_restarted(cluster, guests):
    front, _ = guests
    assert front.shell("killall -STOP nginx")[0] == 0
    assert front.script("balancer-check")[0] == 1
    assert front.script("balancer-start")[0] == 0
    cluster.wait_until(page, 10, "the page is served")


def test_a_server_without_its_database_is_healthy_and_returns_503(guests):
    front, back = guests
    assert back.script("database-stop") == (0, "")
    assert back.script("database-stop") == (0, ""), "a second stop must succeed"
    assert front.script("server-check")[0] == 0
    assert front.script("balancer-check")[0] == 0
    for _ in range(3):  # A balancer that avoided the servers would return 502.
        with pytest.raises(urllib.error.HTTPError) as refused:
            page()
        assert refused.value.code == 503
        assert "back does not answer" in refused.value.read().decode()
    assert back.script("database-start") == (0, "")
    assert page()


def test_the_balancer_skips_a_dead_server_and_drops_a_removed_one(cluster, guests):
    front, back = guests
    assert back.script("server-stop") == (0, "")
    assert {page()["server"] for _ in range(4)} == {"front"}
    cluster.wait_until(lambda: front.script("balancer-check")[0] == 0 and
                       front.shell(f"grep '{BACK}:8080 down' {SERVERS}")[0] == 0, 60,
                       "the server is marked as down")
    assert front.script("balancer-start", servers=[FRONT]) == (0, "")
    assert front.script("balancer-check")[0] == 0  # A check that still lists both servers.
    assert front.shell(f"grep -c {BACK} {SERVERS}")[1] == "0\n"
    assert back.script("server-start") == (0, "")
    assert front.script("balancer-start") == (0, "")
    cluster.wait_until(lambda: page()["server"] == "back", 10, "the server gets requests again")


def test_a_silent_server_delays_only_one_request(guests):
    front, back = guests
    assert front.script("balancer-start", servers=[BACK, FRONT]) == (0, "")  # BACK is next.
    httpd = "$(cat /run/cierzo-web-server.pid)"
    assert back.shell(f"kill -STOP {httpd}")[0] == 0
    try:
        with socket.create_connection((FRONT, 80), timeout=5) as first:
            first.sendall(b"GET / HTTP/1.0\r\nHost: front\r\n\r\n")
            assert {page()["server"] for _ in range(3)} == {"front"}
    finally:
        back.shell(f"kill -CONT {httpd}")


@pytest.mark.parametrize("seconds, restarted", [(4, False), (1000, True)])
def test_the_balancer_start_returns_only_when_the_new_servers_are_in_effect(
        guests, seconds, restarted):
    """A removed server is stopped next. Here nginx's master is slow or hung while its workers
    serve.
    """
    front, _ = guests
    assert front.script("balancer-start", servers=[BACK]) == (0, "")
    master = int(front.shell("cat /run/nginx.pid")[1])
    assert front.shell(f"kill -STOP {master}; "
                       f"(sleep {seconds}; kill -CONT {master}) >/dev/null 2>&1 &") == (0, "")
    assert front.script("balancer-check", servers=[FRONT])[0] == 0  # The check sees the new list first.
    assert front.script("balancer-start", servers=[FRONT], within=120) == (0, "")
    assert {page()["server"] for _ in range(4)} == {"front"}
    assert (int(front.shell("cat /run/nginx.pid")[1]) != master) == restarted


def test_an_invalid_balancer_configuration_is_reported(guests):
    front, _ = guests
    status, output = front.script("balancer-start", servers=["not an address;"])
    assert status != 0
    assert "nginx refuses the configuration" in output
    assert front.script("balancer-check")[0] == 0, \
        "the balancer must keep its last valid configuration"


def test_a_custom_application_replaces_the_demo_pages(cluster, guests):
    front, _ = guests
    own = {"application": """mkdir -p /srv/shop
echo "database: $CIERZO_ADDRESSES_DATABASE" >/srv/shop/index.html
exec busybox httpd -f -p "$CIERZO_ATTRIBUTE_APPLICATION_PORT" -h /srv/shop""",
           "application_port": 9000, "application_check": "/"}
    assert front.script("server-start", **own) == (0, "")
    assert front.script("balancer-start", servers=(FRONT,), **own) == (0, "")
    assert page() == {"database": BACK}
    pid = front.shell("cat /run/cierzo-web-server.pid")
    assert front.script("server-start", **own) == (0, "")
    assert front.shell("cat /run/cierzo-web-server.pid") == pid, \
        "a second start must not restart the application"
    assert front.script("server-stop", **own) == (0, "")
    assert front.script("server-check", **own)[0] == 1
    broken = {**own, "application": "echo 'no license' >&2; exit 3"}
    assert front.script("server-start", **broken) == (1, "the application has failed: no license\n")


@pytest.mark.parametrize("shell", ["dash", "bash", "busybox sh"])
def test_a_changed_application_replaces_the_old_one_under_every_shell(tmp_path, shell):
    """Runs outside the guests, which have only busybox."""
    def run(script, version):
        (tmp_path / version).mkdir(exist_ok=True)
        (tmp_path / version / "index.html").write_text(version, encoding="utf-8")
        text = (SCRIPTS / script).read_text(encoding="utf-8")
        for directory in ("/run/", "/var/log/"):
            text = text.replace(directory, f"{tmp_path}/")
        subprocess.run([*shell.split(), "-c", text], check=True, timeout=120, env={
            "PATH": os.environ["PATH"], "CIERZO_ATTRIBUTE_APPLICATION_PORT": "9001",
            "CIERZO_ATTRIBUTE_APPLICATION_CHECK": "/",
            "CIERZO_ATTRIBUTE_APPLICATION": f"busybox httpd -h {tmp_path / version} -f -p 9001; :"})

    subprocess.run(["ip", "link", "set", "lo", "up"], check=True)
    try:
        for version in ("first", "second"):
            run("server-start", version)
            with urllib.request.urlopen("http://127.0.0.1:9001/", timeout=30) as answer:
                assert answer.read().decode() == version
    finally:
        run("server-stop", "second")

"""The web type's scripts in real guests, without an agent.

The guest `front` is the balancer and a server. The guest `back` is a server and the database.
"""

import concurrent.futures
import contextlib
import functools
import http.server
import json
import os
import resource
import shlex
import socket
import ssl
import subprocess
import threading
import time
import urllib.error
import urllib.request

import pytest

from harness.guest import UnmanagedVm
from harness.type_scripts import default_variables, script_text

HOSTS = 2
FRONT, BACK = "10.77.1.10", "10.77.1.11"
SERVERS = "/etc/nginx/conf.d/cierzo-web-servers.conf"
PASSWORD = "it's \\ \"secret\""
REDIS = f"REDISCLI_AUTH={shlex.quote(PASSWORD)} redis-cli"


class WebGuest(UnmanagedVm):
    """A VM of the web image that runs the type's scripts."""

    def __init__(self, cluster, host, name, address):
        super().__init__(cluster, host, name, image="web.qcow2", memory_mib=256)
        cluster.wait_until(self.answers, 60, "the guest agent answers")
        status, output = self.shell(f"ip address add {address}/16 dev eth0 && ip link set eth0 up")
        assert status == 0, output

    def script(self, name, servers=(FRONT, BACK), role="", within=30, **attributes):
        """Runs a script in the environment that an agent sets. Returns (exit status, output)."""
        attributes = {"database_password": PASSWORD, **attributes}
        variables = {
            **default_variables("web"),
            "CIERZO_NAME": self.name, "CIERZO_ROLE": role, "CIERZO_RUN": str(time.monotonic_ns()),
            **{f"CIERZO_ATTRIBUTE_{key.upper()}": str(value) for key, value in attributes.items()},
            "CIERZO_ADDRESSES_SERVER": " ".join(servers), "CIERZO_ADDRESSES_DATABASE": BACK,
            "CIERZO_NAMES_DATABASE": "back",
        }
        exports = " ".join(f"{key}={shlex.quote(value)}" for key, value in variables.items())
        text = script_text("web", name)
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
    assert back.shell(f"{REDIS} config get appendfsync") == (0, "appendfsync\nalways\n")


def test_a_stranger_cannot_use_the_database(guests):
    counted = visit(page())
    with socket.create_connection((BACK, 6379), timeout=5) as stranger:
        stranger.sendall(b"FLUSHALL\r\n")
        assert stranger.recv(100).startswith(b"-NOAUTH")
    assert visit(page()) == counted + 1


def test_the_application_does_not_run_as_root(guests):
    front, _ = guests
    assert front.shell("grep Uid: /proc/$(cat /run/cierzo-web-server.pid)/status")[1].split()[1:] == ["33"] * 4
    status, output = front.script("server-start", application_user="shop")
    assert status == 1 and "this image has no user shop" in output


def test_another_user_gets_the_files_of_the_application(guests):
    front, _ = guests
    application = "echo $(id -un) >alive && exec busybox httpd -f -p 8080"
    for user in "root", "www-data":
        assert front.script("server-start", application=application, application_user=user) == (0, "")
    assert front.shell("wget -q -O - http://127.0.0.1:8080/alive") == (0, "www-data\n")
    assert front.script("server-start") == (0, "")


def test_a_release_replaces_an_application_that_has_become_a_daemon(guests):
    front, _ = guests
    for word in "first", "second":
        application = f"mkdir -p {word} && echo {word} >{word}/alive && busybox httpd -p 8080 -h {word}"
        assert front.script("server-start", application=application) == (0, "")
        assert front.shell("wget -q -O - http://127.0.0.1:8080/alive") == (0, f"{word}\n")
    assert front.script("server-start", application="busybox htpd")[0] == 1
    assert front.script("server-start") == (0, "")


def test_a_server_that_has_renamed_its_health_check_stays_in_the_balancer(guests):
    front, back = guests
    assert back.shell("mv /srv/cierzo-web/alive /srv/cierzo-web/healthy")[0] == 0
    try:
        for _ in range(3):
            assert front.script("balancer-check")[0] == 0
        assert {page()["server"] for _ in range(4)} == {"front", "back"}
    finally:
        back.shell("mv /srv/cierzo-web/healthy /srv/cierzo-web/alive")


def test_a_redis_that_answers_slowly_is_healthy(guests):
    _, back = guests
    assert back.shell("killall -STOP redis-server; "
                      "(sleep 4; killall -CONT redis-server) </dev/null >/dev/null 2>&1 &")[0] == 0
    assert back.script("database-check") == (0, "")


def test_a_server_that_answers_slowly_is_healthy(guests):
    front, _ = guests
    httpd = "$(cat /run/cierzo-web-server.pid)"
    assert front.shell(f"kill -STOP {httpd}; (sleep 4; kill -CONT {httpd}) </dev/null >/dev/null 2>&1 &")[0] == 0
    assert front.script("server-check") == (0, "")


def test_a_full_redis_is_a_problem_until_its_vm_has_more_memory(guests):
    _, back = guests
    keys = back.shell(f"{REDIS} dbsize")
    assert back.shell(f"{REDIS} config set maxmemory 100kb") == (0, "OK\n")
    status, output = back.script("database-check")
    assert status == 0 and output.startswith("cierzo-problem: Redis refuses writes: OOM command not allowed")
    # That limit now looks like the one of a smaller VM.
    assert back.shell("sed -i 's/^maxmemory .*/maxmemory 100kb/' /etc/redis/cierzo.conf")[0] == 0
    redis = back.shell("pidof redis-server")
    assert back.script("database-check") == back.script("database-start") == (0, "")
    assert page() and back.shell("pidof redis-server") == redis
    assert back.shell(f"{REDIS} dbsize") == keys, "the check must store nothing"


def test_a_database_on_a_full_disk_is_a_problem(guests):
    _, back = guests
    assert back.shell("mount -t tmpfs -o size=64k full /var/lib/redis")[0] == 0
    try:
        status, output = back.script("database-check")
    finally:
        back.shell("umount /var/lib/redis")
    assert status == 0 and output.startswith("cierzo-problem: /var/lib/redis: No space left")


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
    assert back.shell(f"{REDIS} save") == (0, "OK\n")
    counted = visit(page())
    assert back.shell(f"killall -9 redis-server; {left}")[0] == 0
    assert back.script("database-start") == (0, "")
    assert visit(page()) > counted


@pytest.mark.parametrize("password, lost", [(PASSWORD, "nothing"), ("the former one", "nothing"),
                                            (PASSWORD, "appendonly*")])
def test_a_prepared_database_has_its_data_and_the_current_password(guests, password, lost):
    """As in a standby, the data is out of reach at first. It may be only in a dump."""
    _, back = guests
    counted = visit(page())
    assert back.shell(f"{REDIS} save && killall -9 redis-server && cd /var/lib && rm -rf "
                      f"/etc/redis/cierzo.conf redis/{lost} && mount -t tmpfs -o ro cover redis")[0] == 0
    assert back.script("database-prepare-standby", database_password=password) == (0, "")
    assert back.shell("umount /var/lib/redis && test -s /etc/redis/cierzo.conf")[0] == 0
    assert back.script("database-start")[0] == 0
    assert visit(page()) == counted + 1


def test_a_hung_balancer_is_restarted(cluster, guests):
    front, _ = guests
    assert front.shell("killall -STOP nginx")[0] == 0
    check = script_text("web", "balancer-check")
    assert front.shell(f"CIERZO_ATTRIBUTE_PORT=80 timeout 5 sh -c {shlex.quote(check)} >/dev/null 2>&1; exit $?")[0] \
        in (124, 143), "only Cierzo's timeout ends the check"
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


class Application(http.server.BaseHTTPRequestHandler):
    """Tells a client what has arrived behind the balancer."""

    protocol_version = "HTTP/1.1"
    slow_requests = []

    def do_GET(self):
        if self.headers["Upgrade"] == "websocket" and self.headers["Connection"] == "upgrade":
            self.wfile.write(b"HTTP/1.1 101 OK\r\nUpgrade: websocket\r\nConnection: upgrade\r\n\r\n")
            self.wfile.write(self.rfile.readline().upper())
            self.close_connection = True
            return
        if self.path == "/crash":
            self.close_connection = True
            return
        if self.path.startswith("/slow/"):
            self.slow_requests.append(self.path)
            time.sleep(int(self.path.rpartition("/")[2]))  # This is the slow application.
        size = len(self.rfile.read(int(self.headers.get("Content-Length", 0))))
        body = json.dumps({**self.headers, "size": size}).encode()
        with contextlib.suppress(ConnectionError):  # The balancer may have given up.
            self.wfile.write(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s" % (len(body), body))

    do_POST = do_GET


@pytest.fixture(name="configure")
def fixture_configure(cluster, guests):
    """A function that reconfigures a balancer whose two servers are an Application."""
    front, _ = guests
    with http.server.ThreadingHTTPServer(("", 0), Application) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield functools.partial(front.script, "balancer-start", servers=[cluster.network.control] * 2,
                                application_port=server.server_port)
        server.shutdown()
    assert front.script("balancer-start") == (0, "")


def ask(url, context=None, **request):
    """Returns what the Application has got."""
    with urllib.request.urlopen(urllib.request.Request(url, **request), timeout=60, context=context) as answer:
        return json.load(answer)


def test_the_balancer_passes_uploads_websockets_and_the_client(cluster, configure):
    assert configure() == (0, "")
    seen = ask(f"http://{FRONT}/", data=bytes(20_000_000), headers={"Host": "shop:8000", "X-Forwarded-For": "1.2.3.4"})
    assert (seen["size"], seen["Host"], seen["X-Forwarded-For"]) == (20_000_000, "shop:8000", cluster.network.control)
    with socket.create_connection((FRONT, 80), timeout=10) as client:
        client.sendall(b"GET / HTTP/1.1\r\nHost: shop\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n\r\n")
        assert client.recv(1000).startswith(b"HTTP/1.1 101")
        client.sendall(b"hello\n")
        assert client.recv(1000) == b"HELLO\n"


def test_a_broken_page_harms_no_other(configure):
    assert configure() == (0, "")
    for _ in range(5):
        with pytest.raises(urllib.error.HTTPError, match="502"):
            ask(f"http://{FRONT}/crash")
        assert ask(f"http://{FRONT}/")


def test_the_balancer_holds_ten_thousand_connections(guests, configure):
    assert configure() == (0, "")
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with contextlib.ExitStack() as stack:
        clients = []
        for _ in range(10_000):
            clients.append(stack.enter_context(socket.create_connection((FRONT, 80), timeout=30)))
            clients[-1].sendall(b"GET /cierzo/alive HTTP/1.1\r\nHost: shop\r\n\r\n")
            assert clients[-1].recv(1000).startswith(b"HTTP/1.1 200"), \
                guests[0].shell("free; dmesg | tail; tail /var/log/nginx/error.log")
        assert ask(f"http://{FRONT}/")
        assert guests[0].script("balancer-check")[0] == 0
        assert metrics(guests[0], "balancer")["load"] >= len(clients)


def test_a_slow_request_is_answered_and_never_repeated(configure):
    assert configure(request_timeout_seconds=20) == (0, "")
    assert ask(f"http://{FRONT}/slow/12")
    with pytest.raises(urllib.error.HTTPError, match="504"):
        ask(f"http://{FRONT}/slow/25")
    assert Application.slow_requests == ["/slow/12", "/slow/25"]


def test_a_certificate_is_replaced_without_a_failed_request(configure, tmp_path):
    context, pairs = ssl.create_default_context(), []
    for name in "old", "new":
        certificate, key = tmp_path / f"{name}.pem", tmp_path / f"{name}.key"
        subprocess.run(["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", f"/CN={name}", "-addext",
                        f"subjectAltName=IP:{FRONT}", "-keyout", key, "-out", certificate], check=True)
        context.load_verify_locations(certificate)
        pairs.append({"tls_certificate": certificate.read_text(), "tls_key": key.read_text()})
    old, new = pairs
    assert configure(**old) == (0, "")
    for pair, status, served in (({**old, "tls_key": new["tls_key"]}, 78, old), (new, 0, new)):
        with concurrent.futures.ThreadPoolExecutor() as pool:
            change = pool.submit(configure, **pair)
            while not change.done():
                assert ask(f"https://{FRONT}/", context)["X-Forwarded-Proto"] == "https"
        assert change.result()[0] == status
        assert ssl.get_server_certificate((FRONT, 443)) == served["tls_certificate"]


def test_an_invalid_balancer_configuration_is_reported(guests):
    front, _ = guests
    status, output = front.script("balancer-start", servers=["not an address;"])
    assert status != 0
    assert "nginx refuses the configuration" in output
    assert front.script("balancer-check")[0] == 0, \
        "the balancer must keep its last valid configuration"


def test_a_custom_application_replaces_the_demo_pages(cluster, guests):
    front, _ = guests
    own = {"application": """mkdir -p shop
echo "database: $CIERZO_ADDRESSES_DATABASE" >shop/index.html
exec busybox httpd -f -p "$CIERZO_ATTRIBUTE_APPLICATION_PORT" -h shop""",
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
        text = script_text("web", script)
        for directory in ("/run/", "/var/log/", "/var/lib/"):
            text = text.replace(directory, f"{tmp_path}/")
        subprocess.run([*shell.split(), "-c", text], check=True, timeout=120, env={
            **default_variables("web"), "CIERZO_ATTRIBUTE_APPLICATION_USER": "root",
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

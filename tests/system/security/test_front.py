"""The front process: its confinement, its bugs, and its certificate."""

import contextlib
import http.client
import os
import pathlib
import signal
import socket
import ssl
import subprocess

import pytest

from harness.bugs import ClusterWithBugs, inject, log_of
from harness.cluster import BUILD
from harness.security import undisturbed

PORT = 7480
FRONT_USER = "65530"


class ClusterWithCertificates(ClusterWithBugs):
    """Hosts that run the test build, each with a certificate of its own."""

    def configuration(self, host):
        return super().configuration(host) + (
            f'http: {{listen: "0.0.0.0:{PORT}", certificate: {host.directory}/http.pem, '
            f"key: {host.directory}/http.key}}\n")


def renew(host, days):
    """Replaces the host's key and certificate, and returns the certificate."""
    subprocess.run(["openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=node",
                    "-days", str(days), "-keyout", host.directory / "http.key", "-out",
                    host.directory / "http.pem"], check=True, capture_output=True)
    return (host.directory / "http.pem").read_text(encoding="utf-8")


@pytest.fixture(scope="module", name="cluster")
def with_bugs():
    with ClusterWithCertificates() as created:
        for host in created.hosts:
            host.clock.append("HOOK_PASSWORD=hunter2")
            renew(host, 90)
        created.start_agents()
        created.wait_until_online()
        yield created


def connect(host):
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    return contextlib.closing(
        http.client.HTTPSConnection(host.address, PORT, timeout=20, context=context))


def get(connection, target="/"):
    connection.request("GET", target)
    response = connection.getresponse()
    response.read()
    return response.status


def served_certificate(host):
    return ssl.get_server_certificate((host.address, PORT), timeout=20)


def front_of(host):
    """Returns the /proc directory of the host's front process, once it serves."""
    served_certificate(host)
    pid = subprocess.run(["pgrep", "-P", str(host.daemons["agentd"].pid), "cierzo-front"],
                         check=True, capture_output=True, text=True).stdout
    return pathlib.Path(f"/proc/{int(pid)}")


def test_the_front_has_no_privilege_file_or_secret(cluster):
    front = front_of(cluster.host(1))
    status = {words[0]: words[1:] for words in map(
        str.split, (front / "status").read_text(encoding="utf-8").splitlines())}
    assert status["Uid:"] == status["Gid:"] == [FRONT_USER] * 4 and not status["Groups:"]
    assert (status["CapPrm:"], status["NoNewPrivs:"], status["Seccomp:"]) == (
        ["0" * 16], ["1"], ["2"])
    assert not [link for link in (front / "fd").iterdir() if link.resolve().exists()]
    assert b"hunter2" not in (front / "environ").read_bytes()


def test_a_large_trailer_is_refused(cluster):
    host = cluster.leader()
    front = front_of(host)
    with undisturbed(cluster), connect(host) as connection:
        connection.send(b"POST /v1/login HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
                        b"0\r\nX: " + b"a" * 66_000 + b"\r\n\r\n")
        assert connection.sock.recv(100).startswith(b"HTTP/1.1 400 ")
    assert front_of(host) == front


@pytest.mark.parametrize("bug, logged", [
    ("exception", "after an internal error (exception: injected bug)"),
    ("abort", "cierzo-front: internal error: SIGABRT; stack trace"),
    ("loop", "restarting cierzo-front, because it does not respond")])
def test_a_bug_in_the_front_costs_only_connections(cluster, bug, logged):
    host = cluster.leader()
    front = front_of(host)
    inject(f"front {bug} /trigger")
    with undisturbed(cluster):
        with connect(host) as connection, pytest.raises(ConnectionError):
            get(connection, "/trigger")
        with connect(host) as connection:
            assert get(connection) == 200
        cluster.wait_until(lambda: logged in log_of(host), 10, "the agent logs the bug")
    assert (front_of(host) == front) == front.exists() == (bug == "exception")


def test_a_certificate_is_reloaded_and_its_problems_are_shown(cluster):
    leader = cluster.leader()
    host = next(other for other in cluster.hosts if other is not leader)

    def wait_for_reason(is_expected):
        cluster.wait_until(lambda: any(row["name"] == host.name and is_expected(row["reason"])
                                       for row in cluster.status(leader)["hosts"]), 10,
                           "the status follows the certificate")
    with undisturbed(cluster):
        with connect(host) as kept:
            assert get(kept) == 200
            expiring = renew(host, 5)
            wait_for_reason(lambda reason: "http.pem expires on" in reason)
            assert served_certificate(host) == expiring and get(kept) == 200
        assert "http.pem expires on" in host.run(
            "sh", "-c", f"{BUILD}/bin/agentd --check --config {host.directory}/cierzo/agentd.yaml 2>&1")
        assert "\ncierzo_certificate_expiry_timestamp_seconds " in host.run(
            "curl", "-sf", "--unix-socket", "/run/cierzo/agent.sock", "http://agent/metrics")

        (host.directory / "http.key").write_bytes((leader.directory / "http.key").read_bytes())
        os.kill(host.daemons["agentd"].pid, signal.SIGHUP)
        wait_for_reason(lambda reason: "cannot be loaded" in reason)
        os.kill(int(front_of(host).name), signal.SIGKILL)
        assert served_certificate(host) == expiring

        renewed = renew(host, 90)
        wait_for_reason(lambda reason: not reason)
        assert served_certificate(host) == renewed


def test_a_port_that_is_taken_is_shown_until_it_is_free(cluster):
    leader = cluster.leader()
    host = next(other for other in cluster.hosts if other is not leader)

    def is_shown():
        return any(row["name"] == host.name and "http_unavailable" in row["reason_codes"]
                   for row in cluster.status(leader)["hosts"])

    def is_port_taken():
        with socket.socket() as probe:
            return probe.connect_ex((host.address, PORT)) == 0
    host.stop("agentd")
    cluster.wait_until(lambda: not is_port_taken(), 5, "the port is free")
    host.start("squatter", "python3", "-c",
               f"import signal, socket; kept = socket.create_server(('', {PORT})); signal.pause()")
    cluster.wait_until(is_port_taken, 10, "another program has the port")
    cluster.start_agent(host)
    cluster.wait_until(is_shown, 30, "the status shows the problem")
    host.stop("squatter")
    cluster.wait_until(lambda: not is_shown(), 10, "the problem ends")
    with connect(host) as connection:
        assert get(connection) == 200


def test_a_hung_front_ends_with_its_agent(cluster):
    host = cluster.host(1)
    os.kill(int(front_of(host).name), signal.SIGSTOP)
    host.stop("agentd", signal.SIGKILL)

    def is_port_free():
        with socket.socket() as probe:
            return probe.connect_ex((host.address, PORT)) != 0
    cluster.wait_until(is_port_free, 5, "the port is free for the next agent")

"""OpenStack as a cluster sees it: the real services behind an HTTPS proxy with a private CA.

The proxy only records requests and injects faults. A watcher boots a guest for each active server
from the user data that Nova has stored (guests.py), and stops the server when its guest powers off.
"""

import base64
import contextlib
import http.client
import http.server
import re
import sqlite3
import ssl
import threading
import time

import yaml

from harness import enclosure
from harness.network import run
from harness.waiting import wait_until

import guests
from openstack_services import (FLAVOR, GUEST_IMAGES, HUGE_FLAVOR, NETWORKS, NO_GUEST, PASSWORD,  # noqa: F401
                                PORTS, PROXY, PUBLIC_URL, REGION, STATE, VERSIONS)


class Request:
    """A request to the proxy. `path` has neither the version of the API nor the query."""

    def __init__(self, method, target, headers, body):
        self.method, self.headers, self.body = method, headers, body
        _, self.service, rest = target.split("/", 2)
        self.target = f"/{rest}"
        self.path = self.target.partition("?")[0].removeprefix(VERSIONS[self.service])

    def forward(self):
        """Sends it to the service, and returns the status, the headers and the body."""
        with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PORTS[self.service], timeout=120)) as peer:
            peer.request(self.method, self.target, self.body or None, self.headers)
            response = peer.getresponse()
            return response.status, dict(response.getheaders()), response.read()


class OpenStack:
    """The project `cierzo`, which is emptied at the end.

    Tests set `intercept` to a function of a Request. It returns a response like Request.forward(),
    or None to close the connection without one.
    """

    def __init__(self, cluster, services):
        self.cluster, self.services = cluster, services
        self.call, self.network = services.call, services.network
        self.directory = enclosure.scratch() / f"openstack-{time.monotonic_ns()}"
        self.directory.mkdir()
        self.ca = self.directory / "ca.pem"
        self.auth = {"auth_url": f"{PUBLIC_URL}/identity", "username": "cierzo", "password": PASSWORD,
                     "project_name": "cierzo", "user_domain_name": "Default"}
        self.calls = []
        self.heal()
        self._guests = {}  # By server. None once the guest has powered off.
        self._closing = threading.Event()
        for addresses in NETWORKS.values():
            run("ip", "route", "replace", "local", addresses, "dev", "lo")
        for host in cluster.hosts:
            self.add_route(host)
        self._server = http.server.ThreadingHTTPServer(PROXY, self._handler())
        self._server.socket = self._tls().wrap_socket(self._server.socket, True, do_handshake_on_connect=False)
        threading.Thread(target=self._server.serve_forever, daemon=True).start()
        self._watcher = threading.Thread(target=self._watch, daemon=True)
        self._watcher.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        self._closing.set()
        self._server.shutdown()
        self._server.server_close()
        self._watcher.join()
        self._end_guests(set(self._guests))
        self.empty()

    def heal(self):
        """Ends the faults of the proxy."""
        self.intercept = Request.forward

    def add_route(self, host):
        """Lets a host reach the servers. A boot removes the routes."""
        for addresses in NETWORKS.values():
            host.run("ip", "route", "replace", addresses, "via", PROXY[0])

    # The project

    def add_arguments(self, *options, name="uni", network="lab", group="vpn", **entry):
        """Returns the arguments of `agentctl cloud add`. `entry` replaces keys of clouds.yaml."""
        file = self.directory / "clouds.yaml"
        entry = {"auth": self.auth, "region_name": REGION, "cacert": str(self.ca)} | entry
        file.write_text(yaml.safe_dump({"clouds": {"openstack": entry}}, allow_unicode=True), encoding="utf-8")
        return ["cloud", "add", name, "--provider", "openstack", "--credentials", file, "--network", network,
                "--security-group", group, *options]

    def add_cloud(self, *options, **settings):
        """Adds or changes the cloud `uni`."""
        return self.cluster.agentctl(self.cluster.leader(), *self.add_arguments(*options, **settings))

    def variables(self):
        """The OS_* variables of the project."""
        return {f"OS_{key.upper()}": value for key, value in (self.auth | {"cacert": str(self.ca)}).items()}

    def set_quota(self, instances=10, port=500, floatingip=50):
        """Sets the quotas. The project's router has one of the ports."""
        project = self.services.project
        self.call("compute", "PUT", f"/os-quota-sets/{project}", {"quota_set": {"instances": instances}}, "admin")
        self.call("network", "PUT", f"/quotas/{project}", {"quota": {"port": port, "floatingip": floatingip}}, "admin")

    def launch_stray(self, *tags):
        """Creates a server that Cierzo does not know, and returns its ID. It has no port."""
        return self.services.create("compute", "server", name="stray", imageRef=self.services.images[NO_GUEST],
                                    flavorRef="2", networks="none", tags=tags)

    def servers(self):
        """The servers, as Nova shows them."""
        return self._list("compute", "/servers/detail", "servers")

    def ports(self):
        """The ports, except those of Neutron itself."""
        return [port for port in self._list("network", "/ports", "ports")
                if not port["device_owner"].startswith("network:")]

    def floating_ips(self):
        """The floating IPs."""
        return self._list("network", "/floatingips", "floatingips")

    def instances(self):
        """Maps the ID of each server to its name."""
        return {server["id"]: server["name"] for server in self._list("compute", "/servers", "servers")}

    def empty(self):
        """Deletes all servers, floating IPs and ports, and resets the quotas."""
        for server in self.instances():
            self.call("compute", "DELETE", f"/servers/{server}")
        wait_until(lambda: not self.instances(), 60, "the servers are deleted", self.services.logs, 0.5)
        for address in self.floating_ips():
            self.call("network", "DELETE", f"/floatingips/{address['id']}")
        for port in self.ports():
            self.call("network", "DELETE", f"/ports/{port['id']}")
        self.set_quota()

    def consoles(self):
        """The ends of the guests' consoles."""
        return guests.consoles(self.directory)

    def handshake(self, server):
        """How a small guest's first handshake with the gateway has ended: "done", "failed" or None."""
        text = "".join(file.read_text(errors="replace") for file in self.directory.glob(f"{server}-*/console"))
        return next(iter(re.findall(r"handshake (done|failed)", text)), None)

    def _list(self, service, path, key):
        found = []
        while True:
            page = self.call(service, "GET", path + (f"?marker={found[-1]['id']}" if found else ""))
            found += page[key]
            if not any(link["rel"] == "next" for link in page.get(f"{key}_links", ())):
                return found

    # The proxy

    def _tls(self):
        def certify(name, *options):
            run("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc",
                "-subj", f"/CN={name}", "-keyout", f"{self.directory}/{name}.key",
                "-out", f"{self.directory}/{name}.pem", *options)
        certify("ca")
        certify("proxy", "-CA", str(self.ca), "-CAkey", f"{self.directory}/ca.key",
                "-addext", f"subjectAltName=IP:{PROXY[0]}")
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.directory / "proxy.pem", self.directory / "proxy.key")
        return context

    def _handler(self):
        cloud = self

        class Handler(http.server.BaseHTTPRequestHandler):
            """Serves one request."""

            disable_nagle_algorithm = True

            def handle(self):
                with contextlib.suppress(OSError):  # The client was killed, or distrusts the CA.
                    super().handle()

            def do_GET(self):
                body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
                request = Request(self.command, self.path, dict(self.headers), body)
                cloud.calls.append(request)
                if (response := cloud.intercept(request)) is None:
                    return
                status, headers, body = response
                self.send_response_only(status)
                for name, value in headers.items():
                    if name.lower() not in ("content-length", "transfer-encoding", "connection"):
                        self.send_header(name, value)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

            do_POST = do_DELETE = do_GET

        return Handler

    # The watcher

    def _end_guests(self, servers):
        for guest in filter(None, map(self._guests.pop, servers)):
            guest.kill()
            guest.wait()

    def _boot(self, server, image, user_data):
        """The guest answers on its floating IP if it has one, and otherwise on its fixed address."""
        (port,) = self.call("network", "GET", f"/ports?device_id={server}")["ports"]
        floating = self.call("network", "GET", f"/floatingips?port_id={port['id']}")["floatingips"]
        address = floating[0]["floating_ip_address"] if floating else port["fixed_ips"][0]["ip_address"]
        return guests.boot(self.cluster, self.directory / f"{server}-{time.monotonic_ns()}", f"ami-{image}", address,
                           base64.b64decode(user_data), server)

    def _watch(self):
        """Reads Nova's database, which takes far less CPU time than its API."""
        images = {self.services.images[name]: name for name in GUEST_IMAGES}
        with contextlib.closing(sqlite3.connect(STATE / "nova.db")) as nova:
            while not self._closing.wait(0.3):
                rows = nova.execute("select uuid, image_ref, user_data from instances where deleted = 0 "
                                    "and vm_state = 'active' and task_state is null").fetchall()
                active = {server: (images[image], data) for server, image, data in rows if image in images}
                self._end_guests(self._guests.keys() - active.keys())
                for server, settings in active.items():
                    try:
                        if server not in self._guests:
                            self._guests[server] = self._boot(server, *settings)
                        elif self._guests[server] and self._guests[server].poll() is not None:
                            self.call("compute", "POST", f"/servers/{server}/action", {"os-stop": None})
                            self._guests[server] = None
                    except (RuntimeError, ValueError) as error:  # It may have been deleted meanwhile.
                        print(f"the guest of {server}: {error}")

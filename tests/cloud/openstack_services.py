"""The real Keystone, Glance, Neutron, Placement and Nova on loopback, with Nova's fake hypervisor.

The first start creates the databases and a project, and caches them until this file changes. The
catalog's public endpoints are those of the proxy in openstack_cloud.py.
"""

import contextlib
import hashlib
import json
import os
import pathlib
import shutil
import signal
import socket
import sqlite3
import subprocess
import time
import urllib.error
import urllib.request

from harness.cluster import BUILD
from harness.waiting import wait_until

INSTALLED = (BUILD / "cloud" / "openstack").resolve()
USR = INSTALLED / "root" / "usr"
HELPERS = pathlib.Path(__file__).resolve().parent / "openstack"
STATE = pathlib.Path("/run/openstack")  # Each enclosure has its own. The databases contain this path.
PROXY = ("10.77.0.1", 13000)
PUBLIC_URL = f"https://{PROXY[0]}:{PROXY[1]}"
PORTS = {"identity": 5001, "placement": 8778, "image": 9292, "network": 9696, "compute": 8774}
VERSIONS = {"identity": "/v3", "placement": "", "image": "/v2", "network": "/v2.0", "compute": "/v2.1"}
REGION = "RegionOne"
PASSWORD = 'a "long" pass\\word ñ'
FLAVOR, HUGE_FLAVOR = "m1.small", "m1.huge"  # No hypervisor can hold the second.
NO_GUEST = "Empty: 1.0 (no guest)"  # An image whose servers have no guest.
GUEST_IMAGES = ("mini", "web", "slurm", "debian")
NETWORKS = {"lab": "192.0.2.0/24", "public": "198.51.100.0/24"}

ACCOUNT = {"auth_type": "password", "auth_url": "http://127.0.0.1:5001/v3", "username": "admin", "password": "admin",
           "project_name": "admin", "user_domain_id": "default", "project_domain_id": "default"}
COMMON = {"keystone_authtoken": ACCOUNT | {"www_authenticate_uri": ACCOUNT["auth_url"]},
          "oslo_concurrency": {"lock_path": STATE}}


def database(name):
    """Returns the section that names a database."""
    return {"connection": f"sqlite:///{STATE}/{name}.db"}


# The pages are small, so that the tests need several.
CONFIGURATION = {
    "keystone": {"database": database("keystone"), "identity": {"password_hash_rounds": 4},
                 "fernet_tokens": {"key_repository": STATE / "fernet"},
                 "fernet_receipts": {"key_repository": STATE / "fernet"}},
    "placement": COMMON | {"placement_database": database("placement") | {"sync_on_startup": True}},
    "glance": COMMON | {
        "DEFAULT": {"bind_host": "127.0.0.1", "workers": 0}, "database": database("glance"),
        "paste_deploy": {"flavor": "keystone", "config_file": USR / "share/glance-common/glance-api-paste.ini"},
        "glance_store": {"filesystem_store_datadir": STATE / "images"}},
    "neutron": COMMON | {
        "DEFAULT": {"bind_host": "127.0.0.1", "api_workers": 1, "rpc_workers": 0, "rpc_state_report_workers": 0,
                    "core_plugin": "ml2", "service_plugins": "router", "transport_url": "fake:/",
                    "state_path": STATE, "pagination_max_limit": 3, "dhcp_agent_notification": False,
                    "notify_nova_on_port_status_changes": False, "notify_nova_on_port_data_changes": False,
                    "api_paste_config": USR / "share/neutron-common/api-paste.ini"},
        "database": database("neutron"),
        "ml2": {"mechanism_drivers": "bind_all", "extension_drivers": "port_security"}},
    "nova": COMMON | {
        "DEFAULT": {"host": "fake", "my_ip": "127.0.0.1", "osapi_compute_listen": "127.0.0.1",
                    "compute_driver": "fake.FakeDriver", "transport_url": "fake:/", "state_path": STATE,
                    "vif_plugging_timeout": 0, "service_down_time": 10**9},
        "wsgi": {"api_paste_config": USR / "share/nova-common/api-paste.ini"}, "api": {"max_limit": 3},
        "database": database("nova"), "api_database": database("api"), "placement": ACCOUNT, "neutron": ACCOUNT,
        "vnc": {"enabled": False}},
}
SERVE = HELPERS / "serve.py"
COMMANDS = {"identity": [SERVE, "keystone"], "placement": [SERVE, "placement"],
            "image": [USR / "bin/glance-api", "--config-file", "glance.conf"],
            "network": [USR / "bin/neutron-server", "--config-file", "neutron.conf"],
            "compute": [SERVE, "nova", "--config-file", "nova.conf"]}


class Services:
    """The running services. The user `cierzo` is an ordinary member of the project `cierzo`."""

    def __init__(self):
        self._processes, self._tokens = {}, {}
        cache = INSTALLED / f"state-{hashlib.sha256(pathlib.Path(__file__).read_bytes()).hexdigest()[:12]}"
        if cache.exists():
            shutil.copytree(cache, STATE)
            self._configure()
            self._start("identity", "placement", "image", "network")
            self._start("compute")
        else:
            (STATE / "fernet").mkdir(mode=0o700, parents=True)
            self._configure()
            self._create_databases()
            self._start("identity", "placement", "image", "network")
            self._create_catalog()
            self._start("compute")
            self._create_project()
            self._save(cache)
        self.project = self.call("identity", "GET", "/auth/projects")["projects"][0]["id"]
        # The first request to a service loads much of its code.
        self.images = {image["name"]: image["id"] for image in self.call("image", "GET", "/images")["images"]}
        self.network = self.call("network", "GET", "/networks?name=lab")["networks"][0]["id"]
        self.call("compute", "GET", "/servers/detail")

    def close(self):
        """Ends the services."""
        for process in self._processes.values():
            os.killpg(process.pid, signal.SIGKILL)
            process.wait()

    @contextlib.contextmanager
    def builds_paused(self):
        """Freezes Placement, so that Nova accepts servers but does not schedule them."""
        self._processes["placement"].send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self._processes["placement"].send_signal(signal.SIGCONT)

    def call(self, service, method, path, body=None, user="cierzo"):
        """Makes a request without the proxy, and returns its JSON. An error raises RuntimeError."""
        if time.monotonic() > self._tokens.get(user, (None, 0))[1]:
            named = {"name": user, "domain": {"id": "default"}}
            proof = {"user": named | {"password": "admin" if user == "admin" else PASSWORD}}
            headers, _ = self._request("identity", "POST", "/auth/tokens", {"auth": {
                "identity": {"methods": ["password"], "password": proof}, "scope": {"project": named}}})
            self._tokens[user] = headers["X-Subject-Token"], time.monotonic() + 1800
        return self._request(service, method, path, body, self._tokens[user][0])[1]

    def create(self, service, noun, user="cierzo", **fields):
        """Creates an object, and returns its ID."""
        return self.call(service, "POST", f"/{noun.replace('_', '-')}s", {noun: fields}, user)[noun]["id"]

    def add_image(self, name):
        """Uploads an image with meaningless content, and returns its ID."""
        fields = {"name": name, "disk_format": "raw", "container_format": "bare"}
        image = self.call("image", "POST", "/images", fields)["id"]
        self.call("image", "PUT", f"/images/{image}/file", bytes(1024))
        return image

    @staticmethod
    def logs():
        """The last errors of each service."""
        return "\n".join(f"{log.name}: {line[:300]}" for log in STATE.glob("*.log") for line in [
            line for line in log.read_text(errors="replace").splitlines() if "error" in line.lower()][-8:])

    @staticmethod
    def _request(service, method, path, body, token=None):
        is_raw = isinstance(body, bytes)
        headers = {"Content-Type": "application/octet-stream" if is_raw else "application/json",
                   "OpenStack-API-Version": "compute 2.52"} | ({"X-Auth-Token": token} if token else {})
        request = urllib.request.Request(f"http://127.0.0.1:{PORTS[service]}{VERSIONS[service]}{path}",
                                         body if is_raw or body is None else json.dumps(body).encode(),
                                         headers, method=method)
        try:
            with urllib.request.urlopen(request, timeout=120) as response:
                return response.headers, json.loads(response.read() or "{}")
        except urllib.error.HTTPError as error:
            raise RuntimeError(f"{method} {path}: {error.code} {error.read()}\n{Services.logs()}") from None

    @staticmethod
    def _spawn(name, *command):
        libraries = USR / "lib/x86_64-linux-gnu"
        variables = {"PATH": os.environ["PATH"], "PYTHONPATH": f"{STATE}:{HELPERS}:{USR}/lib/python3/dist-packages",
                     "LD_LIBRARY_PATH": f"{libraries}:{libraries}/blas:{libraries}/lapack",
                     "OS_KEYSTONE_CONFIG_DIR": STATE, "OS_PLACEMENT_CONFIG_DIR": STATE, "XDG_CACHE_HOME": STATE,
                     "PYTHONWARNINGS": "ignore", "EVENTLET_NO_GREENDNS": "yes"}
        with open(STATE / f"{name}.log", "ab") as log:
            return subprocess.Popen(["/usr/bin/python3", *command], cwd=STATE, env=variables, stdout=log,
                                    stderr=log, stdin=subprocess.DEVNULL, start_new_session=True)

    def _start(self, *services):
        def listens(service):
            assert self._processes[service].poll() is None, self.logs()
            return socket.create_connection(("127.0.0.1", PORTS[service]))
        self._processes |= {service: self._spawn(service, *COMMANDS[service]) for service in services}
        for service in services:
            wait_until(lambda: listens(service), 240, f"the {service} service listens", self.logs, 0.3).close()

    @staticmethod
    def _configure():
        for name, sections in CONFIGURATION.items():
            lines = [line for section, values in sections.items()
                     for line in (f"[{section}]", *(f"{key}={value}" for key, value in values.items()))]
            (STATE / f"{name}.conf").write_text("\n".join(lines), encoding="utf-8")
        plugin = STATE / "bind_all-1.egg-info"
        plugin.mkdir(exist_ok=True)
        (plugin / "PKG-INFO").write_text("Name: bind_all\nVersion: 1\n")
        (plugin / "entry_points.txt").write_text("[neutron.ml2.mechanism_drivers]\nbind_all = bind_all:Driver\n")

    def _create_databases(self):
        steps = ["keystone db_sync", "keystone fernet_setup --keystone-user root --keystone-group root",
                 f"keystone bootstrap --bootstrap-password admin --bootstrap-region-id {REGION} "
                 f"--bootstrap-internal-url {ACCOUNT['auth_url']} --bootstrap-public-url {PUBLIC_URL}/identity/v3",
                 "glance db_sync", "nova api_db sync",
                 f"nova cell_v2 map_cell0 --database_connection {database('cell0')['connection']}",
                 "nova cell_v2 create_cell --name one", "nova db sync"]
        commands = [[USR / f"bin/{name}-manage", "--config-file", f"{name}.conf", *words]
                    for name, *words in map(str.split, steps)]
        for command in (*commands, [SERVE, "neutron_tables"]):
            assert self._spawn("setup", *command).wait() == 0, self.logs()
        for file in (*STATE.glob("*.db"), STATE / "placement.db"):
            with contextlib.closing(sqlite3.connect(file)) as connection:
                connection.execute("pragma journal_mode=wal")

    def _create_catalog(self):
        for kind in PORTS.keys() - {"identity"}:
            service = self.create("identity", "service", "admin", type=kind, name=kind)
            version = VERSIONS[kind] if kind == "compute" else ""
            for interface, url in (("public", f"{PUBLIC_URL}/{kind}"), ("internal", f"http://127.0.0.1:{PORTS[kind]}")):
                self.create("identity", "endpoint", "admin", service_id=service, interface=interface,
                            region_id=REGION, url=url + version)

    def _create_project(self):
        user = self.create("identity", "user", "admin", name="cierzo", password=PASSWORD)
        role = self.call("identity", "GET", "/roles?name=member", user="admin")["roles"][0]["id"]
        project = self.create("identity", "project", "admin", name="cierzo")
        self.call("identity", "PUT", f"/projects/{project}/users/{user}/roles/{role}", user="admin")
        for name in (NO_GUEST, *GUEST_IMAGES):
            self.add_image(name)
        for number, name in enumerate((HUGE_FLAVOR, "m1.tiny", "m1.medium", FLAVOR), 1):
            self.create("compute", "flavor", "admin", id=str(number), name=name, ram=128, vcpus=1,
                        disk=10**9 if name == HUGE_FLAVOR else 1)
        public = self.create("network", "network", "admin", name="public", **{"router:external": True})
        self.create("network", "subnet", "admin", network_id=public, cidr=NETWORKS["public"], ip_version=4)
        lab = self.create("network", "network", name="lab")
        subnet = self.create("network", "subnet", network_id=lab, cidr=NETWORKS["lab"], ip_version=4)
        router = self.create("network", "router", external_gateway_info={"network_id": public})
        self.call("network", "PUT", f"/routers/{router}/add_router_interface", {"subnet_id": subnet})
        group = self.create("network", "security_group", name="vpn")
        self.create("network", "security_group_rule", security_group_id=group, direction="ingress",
                    protocol="udp", port_range_min=51820, port_range_max=51820)

    @staticmethod
    def _save(cache):
        new = cache.with_suffix(".new")
        shutil.copytree(STATE, new, ignore=shutil.ignore_patterns("*.log", "*.db*"), dirs_exist_ok=True)
        for file in STATE.glob("*.db"):
            with (contextlib.closing(sqlite3.connect(file)) as source,
                  contextlib.closing(sqlite3.connect(new / file.name)) as target):
                source.backup(target)
        new.rename(cache)

"""The appscale type's scripts, with fakes of AppScale's tools of 2012 and 2020.

The scripts run directly in the enclosure, with a tmpfs on /root. The VMs are loopback addresses, on
which a server acknowledges every command of the tools.
"""

import concurrent.futures
import contextlib
import os
import re
import socketserver
import subprocess
import threading

import pytest

from harness.cluster import IMAGES, REPOSITORY
from harness.thesis import FAKES
from harness.waiting import wait_until

SCRIPTS = REPOSITORY / "resources" / "types" / "appscale"
ROLES = ["controller", "servers", "master", "appengine", "compute", "database", "login", "open",
         "zookeeper", "memcache", "rabbitmq", "taskqueue", "search", "search2", "load_balancer"]
A, B, C, D = (f"127.0.9.{number}" for number in range(1, 5))


class Orders(socketserver.BaseRequestHandler):
    """Acknowledges any command. A port probe sends nothing."""

    def handle(self):
        while self.request.recv(4096):
            pass
        self.request.sendall(b"done\n")


class Master:
    """The VM with the role controller or master."""

    def __init__(self, directory, home):
        self.directory, self.home = directory, home
        (directory / "busybox").mkdir()
        subprocess.run(["cpio", "--extract", "--quiet", "--make-directories", "bin/busybox"],
                       cwd=directory / "busybox", check=True,
                       stdin=open(IMAGES / "boot" / "mini.cpio", "rb"))
        (directory / "nc").symlink_to(directory / "busybox" / "bin" / "busybox")
        self.install(["appscale-run-instances", "appscale-terminate-instances"])

    def install(self, programs):
        """Installs exactly these tools, and resets their state."""
        for path in self.directory.glob("appscale*"):
            path.unlink()
        for program in programs:
            (self.directory / program).symlink_to(FAKES / "appscale")
        subprocess.run(["rm", "-rf", self.home / ".appscale", self.home / "cierzo"], check=True)
        (self.home / ".appscale").mkdir()
        (self.home / ".appscale" / "appscale.key").write_text("a key\n", encoding="utf-8")

    def script(self, name, **roles):
        """Runs a script with these addresses per role, and returns its (exit status, output)."""
        attributes = {f"CIERZO_ATTRIBUTE_{name.upper()}": roles.pop(name, "")
                      for name in ("replication", "app_email", "app_password")}
        environment = {"PATH": f"{self.directory}:{os.environ['PATH']}", "CIERZO_RESOURCE": "p",
                       "CIERZO_NAME": "p-master-1", "CIERZO_ADDRESS": A, **attributes,
                       **{f"CIERZO_ADDRESSES_{role.upper()}": roles.pop(role, "")
                          for role in ROLES}}
        assert not roles, roles
        text = (SCRIPTS / name).read_text(encoding="utf-8")
        done = subprocess.run(["/bin/sh", "-c", text], env=environment, timeout=60, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, check=False, cwd="/")
        return done.returncode, done.stdout

    def follow(self, message):
        """Gives the consent that a message asks for."""
        subprocess.run(re.search(r"agentctl exec p-master-1 -- (.*); agentctl retry p$", message)[1].split(), check=True)

    def ips(self):
        """Parses ips.yaml into a map from role to addresses."""
        lists = {}
        for line in (self.home / "cierzo" / "ips.yaml").read_text(encoding="utf-8").splitlines()[1:]:
            if line.startswith(":"):
                addresses = lists.setdefault(line.strip(":"), [])
            else:
                addresses.append(line.removeprefix("- "))
        return lists

    def appscalefile(self):
        """Parses the AppScalefile into the roles of each address, and the other settings."""
        file = self.home / "cierzo" / "AppScalefile"
        text = file.read_text(encoding="utf-8")
        layout = {address: set(roles.split(", ")) for roles, address in
                  re.findall(r"^- roles: \[(.*)\]\n  nodes: (.*)$", text, re.MULTILINE)}
        return layout, dict(re.findall(r"^(\w+): (.*)$", text, re.MULTILINE))


@pytest.fixture(name="master", scope="module")
def fixture_master(tmp_path_factory, request):
    """The master, with a server on the SSH port of every local address."""
    directory = tmp_path_factory.mktemp("appscale")
    home = request.config.rootpath.__class__("/root")
    subprocess.run(["mount", "-t", "tmpfs", "tmpfs", str(home)], check=True)
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    with socketserver.ThreadingTCPServer(("", 22), Orders) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield Master(directory, home)
        server.shutdown()
    subprocess.run(["umount", str(home)], check=True)


# The addresses of each role, as the scripts get them. Implied roles are included.
SIMPLE = {"controller": A, "servers": f"{B} {C}", "database": f"{A} {B} {C}", "zookeeper": A,
          "memcache": f"{A} {B} {C}", "login": A, "rabbitmq": f"{A} {B} {C}",
          "appengine": f"{B} {C}", "load_balancer": f"{A} {B} {C}"}
ONE = {"controller": A, "database": A, "zookeeper": A, "memcache": A, "login": A, "rabbitmq": A,
       "appengine": A, "load_balancer": A}
THESIS = {"master": A, "appengine": A, "database": A, "login": A, "open": f"{B} {C}",
          "zookeeper": A, "memcache": A, "rabbitmq": A, "load_balancer": A}
# Name -> (roles, expected ips.yaml, expected AppScalefile). The layout checkers of the real tools
# produce these results from the same declarations.
LAYOUTS = {
    "a controller and servers": (
        SIMPLE, {"controller": [A], "servers": [B, C]},
        {A: {"master", "database", "memcache", "zookeeper", "taskqueue"},
         B: {"compute", "database", "memcache", "taskqueue", "load_balancer"},
         C: {"compute", "database", "memcache", "taskqueue", "load_balancer"}}),
    "a controller alone": (
        ONE, {"controller": [A]},
        {A: {"master", "database", "memcache", "zookeeper", "taskqueue", "compute"}}),
    "the layout of the thesis": (
        THESIS, {"master": [A], "appengine": [A], "database": [A], "login": [A], "open": [B, C],
                 "zookeeper": [A], "memcache": [A], "rabbitmq": [A]},
        {A: {"master", "compute", "database", "zookeeper", "memcache", "taskqueue"}, B: {"open"},
         C: {"open"}}),
    "memcache apart from the databases": (
        {"master": A, "appengine": B, "database": f"{C} {B}", "memcache": D, "login": A,
         "zookeeper": A,
         "rabbitmq": A, "load_balancer": f"{A} {B}"},
        {"master": [A], "appengine": [B], "database": [C, B], "memcache": [D], "login": [A],
         "zookeeper": [A], "rabbitmq": [A]},
        {A: {"master", "zookeeper", "taskqueue"}, B: {"compute", "database"}, C: {"database"},
         D: {"memcache"}}),
    "newer roles, with the master as the last zookeeper": (
        {"master": A, "compute": f"{B} {C}", "database": f"{C} {B}",
         "zookeeper": f"{B} {C} {D} {A}",
         "load_balancer": f"{D} {A}", "taskqueue": D, "rabbitmq": A, "login": A},
        {"master": [A], "appengine": [B, C], "database": [C, B], "login": [A],
         "zookeeper": [B, C, D, A], "rabbitmq": [D]},
        {A: {"master", "load_balancer", "zookeeper"}, B: {"compute", "database", "zookeeper"},
         C: {"compute", "database", "zookeeper"}, D: {"zookeeper", "load_balancer", "taskqueue"}}),
}


@pytest.mark.parametrize("name", LAYOUTS)
def test_the_2012_tools_accept_the_generated_layout(master, name):
    master.install(["appscale-run-instances", "appscale-terminate-instances"])
    roles, ips, _ = LAYOUTS[name]
    roles = {**roles, "load_balancer": A}  # These tools have no separate balancer.
    assert master.script("controller-start", **roles) == (0, "")
    assert master.ips() == ips


@pytest.mark.parametrize("ports", [(), (17443,)], ids=["after a power cut", "with a failed dashboard"])
def test_the_2012_tools_erase_data_only_with_consent(master, ports):
    master.install(["appscale-run-instances", "appscale-terminate-instances"])
    assert master.script("controller-start", **THESIS) == (0, "")
    data, applications = (master.home / ".appscale" / name for name in ("data", "applications"))
    with ports_open(*ports):
        for _ in range(2):  # A consent counts only once.
            data.touch()
            applications.touch()
            assert master.script("controller-stop", **THESIS) == (0, "")
            status, output = master.script("controller-start", **THESIS)
            assert status == 1 and "erase all data" in output
            assert data.exists() and applications.exists()
            master.follow(output)
            assert master.script("controller-start", **THESIS) == (0, "")
            assert not data.exists()


@pytest.mark.parametrize("name", LAYOUTS)
def test_the_2020_tools_accept_the_generated_layout(master, name):
    master.install(["appscale", "appscale-run-instances"])
    roles, _, layout = LAYOUTS[name]
    assert master.script("controller-start", **roles) == (0, "")
    written, settings = master.appscalefile()
    assert written == layout
    assert settings["login"] == A
    noted = master.home / ".appscale" / "locations-appscale.json"
    assert noted.exists()
    with ports_open(CONTROLLER, DASHBOARD["appscale"]):
        assert master.script("controller-start", **roles) == (0, ""), "a second start must succeed"
    assert master.script("controller-stop", **roles) == (0, "")
    assert not noted.exists()


@contextlib.contextmanager
def ports_open(*ports):
    """Acknowledges commands on these ports for the duration of the block."""
    with contextlib.ExitStack() as stack:
        for port in ports:
            server = stack.enter_context(socketserver.ThreadingTCPServer(("", port), Orders))
            server.daemon_threads = True
            threading.Thread(target=server.serve_forever, daemon=True).start()
            stack.callback(server.shutdown)
        yield


CONTROLLER = 17443
DASHBOARD = {"appscale": 1080, "appscale-run-instances": 80}


def test_the_2020_platform_is_repaired_by_its_own_controller(master):
    master.install(["appscale"])
    assert master.script("controller-start", **THESIS) == (0, "")
    started, service = master.directory / "started", master.directory / "service"
    service.write_text(f'#!/bin/sh\necho "$*" >{started}\n', encoding="utf-8")
    service.chmod(0o755)
    locations = master.home / ".appscale" / "locations-appscale.json"
    locations.write_text("of the first start", encoding="utf-8")
    with concurrent.futures.ThreadPoolExecutor() as pool:
        repair = pool.submit(master.script, "controller-start", **THESIS)
        wait_until(started.exists, 30, "the controller is started")
        with ports_open(CONTROLLER, DASHBOARD["appscale"]):
            assert repair.result() == (0, "")
    assert locations.read_text(encoding="utf-8") == "of the first start"


@pytest.mark.parametrize("tools", ["appscale", "appscale-run-instances"])
@pytest.mark.parametrize("change", [
    {"replication": "2"}, {"app_password": "another"}, {"app_email": "me@x.org"},
    {"servers": f"{B} {C} {D}"}])
def test_immutable_settings_cannot_change_while_the_platform_runs(master, tools, change):
    master.install([tools, "appscale-terminate-instances"])
    roles = {**SIMPLE, "replication": "3", "app_password": "secret", "app_email": "you@x.org"}
    assert master.script("controller-start", **roles) == (0, "")
    with ports_open(CONTROLLER, DASHBOARD[tools]):
        assert master.script("controller-start", **roles) == (0, "")
        for _ in range(2):  # A refused change must not be recorded.
            status, output = master.script("controller-start", **{**roles, **change})
            assert status == 1 and "differ from the running platform" in output
        assert master.script("controller-start", **roles) == (0, "")
        assert master.script("controller-check", **roles) == (0, "")
        master.follow(output)
        assert master.script("controller-start", **{**roles, **change}) == (0, "")


@pytest.mark.parametrize("role", ["search", "search2", "load_balancer"])
def test_a_vm_with_only_a_newer_role_requires_the_2020_tools(master, role):
    roles = {"master": A, "compute": B, "database": C, "zookeeper": A, "load_balancer": A}
    roles[role] = f"{D} {roles.get(role, '')}".strip()
    master.install(["appscale"])
    assert master.script("controller-start", **roles) == (0, "")
    assert master.appscalefile()[0][D] == {role}
    master.install(["appscale-run-instances"])
    status, output = master.script("controller-start", **roles)
    assert status == 1 and "AppScale's 2020 tools, but this image has older tools" in output


def test_the_admin_credentials_reach_the_platform_but_not_its_vendor(master):
    master.install(["appscale"])
    assert master.script("controller-start", app_email="me@x.org", app_password="it's: #\"1",
                         **ONE) == (0, "")
    assert (master.home / ".appscale" / "accounts").read_text(encoding="utf-8") == "me@x.org\nit's: #\"1\n"
    assert "it's" not in (master.home / ".appscale" / "vendor-log").read_text(encoding="utf-8")


def test_a_replication_factor_above_the_number_of_databases_is_refused(master):
    for tools in (["appscale-run-instances"], ["appscale"]):
        master.install(tools)
        assert master.script("controller-start", replication="3", **SIMPLE) == (0, "")
        master.install(tools)
        status, output = master.script("controller-start", replication="4", **SIMPLE)
        assert status == 1 and "eplication" in output


def test_features_that_the_installed_tools_lack_are_reported(master):
    master.install(["appscale-run-instances"])
    roles = {"master": A, "appengine": A, "database": f"{B} {C}", "memcache": A}
    status, output = master.script("controller-start", replication="2", **roles)
    assert status == 1 and "a replication above 1 needs" in output
    assert master.script("controller-start", replication="1", **roles) == (0, "")
    status, output = master.script("controller-start", search=B, **THESIS)
    assert status == 1 and "the roles search and search2 need AppScale's 2020 tools" in output
    master.install([])
    status, output = master.script("controller-start", **THESIS)
    assert (status, output) == (1,
                                "controller-start: neither appscale nor appscale-run-instances is "
                                "installed in this image\n")

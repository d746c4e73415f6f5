"""The web type with nginx and MariaDB, as its clients see it during failures and scaling.

The tests share one web site and run in order. The measured times are printed at the end.
"""

import time
import urllib.request

import pytest

from deployment import Deployment
from load import Load

HOSTS = 2
PAGE = "http://10.77.1.10/"
MANIFEST = """
web:
  shop:
    ensure: running
    balancer: {{ip: 10.77.1.10, image: web-mariadb.qcow2}}
    server: {{ips: {servers}, image: web-mariadb.qcow2}}
    database: {{ip: 10.77.1.20, image: web-mariadb.qcow2}}
    vm_mem: 320 MiB
"""
# A custom application, which builds its page from the database.
OWN = """
    application: |
      mkdir -p shop
      MYSQL_PWD=$CIERZO_ATTRIBUTE_DATABASE_PASSWORD mariadb -N -u web -h "$CIERZO_ADDRESSES_DATABASE" web \\
        -e 'CREATE TABLE IF NOT EXISTS goods (name TEXT); SELECT concat("goods: ", count(*)) FROM goods' >shop/index.html
      exec busybox httpd -f -p 9000 -h shop
    application_port: 9000
    application_check: /index.html
"""


def page():
    """Requests the page through the balancer, and returns its lines as a dictionary."""
    with urllib.request.urlopen(PAGE, timeout=15) as answer:
        return dict(line.split(": ", 1) for line in answer.read().decode().splitlines())


def visit(lines):
    """Returns the database's visit counter from a page."""
    return int(lines["database"].rpartition(" ")[2])


class Shop(Deployment):
    """The web site `shop`."""

    def declare(self, servers):
        self.apply(MANIFEST.format(servers=servers))

    def servers(self, visits=8):
        """Returns the servers that answer `visits` consecutive requests."""
        return {page()["server"] for _ in range(visits)}


@pytest.fixture(scope="module")
def shop(cluster, tmp_path_factory, request):
    """The running web site. Prints the measured times at the end."""
    created = Shop(cluster, tmp_path_factory.mktemp("shop"), "shop")
    cluster.start_agents()
    since = time.monotonic()
    created.declare("10.77.1.11-10.77.1.12")
    created.wait(lambda: created.servers() == {"shop-server-1", "shop-server-2"},
                 "pages come from both servers")
    created.rows.append(f"from apply to pages of both servers: {time.monotonic() - since:.1f} s")
    yield created
    created.show(request.config, "web")


def test_every_visit_updates_the_database(shop):
    before = visit(page())
    assert visit(page()) == before + 1
    status, output = shop.vm("database").shell(
        "mariadb -N -e 'SELECT count FROM web.cierzo_visits'")
    assert (status, output.strip()) == (0, str(before + 1)), "the database must have the same count"


@pytest.mark.parametrize("how", ["-9", "-STOP"])
def test_a_dead_or_hung_server_fails_at_most_one_request_per_client(shop, how):
    """A killed server refuses connections. A stopped one accepts them and never answers."""
    victim = shop.vm("server")
    pid = victim.shell("cat /run/cierzo-web-server.pid")[1].strip()
    with Load(PAGE) as load:
        shop.wait(lambda: load.served >= 3, "the clients are served")
        since = time.monotonic()
        assert victim.shell(f"kill {how} {pid}")[0] == 0
        shop.wait(
            lambda: victim.shell(f"! kill -0 {pid} && wget -q -O - http://127.0.0.1:8080/alive")[0]
            == 0, "the service is restarted")
        healed = time.monotonic() - since
        shop.wait(lambda: "shop-server-1" in shop.servers(), "the balancer uses the server again")
        back = time.monotonic() - since
    shop.rows.append(f"web server, kill {how}: restarted after {healed:.1f} s, in the balancer "
                     f"after {back:.1f} s; {load}")
    assert len(load.failures) <= load.clients, load.failures


def test_a_database_that_refuses_writes_is_a_problem_and_is_not_restarted(shop):
    database, cluster = shop.vm("database"), shop.cluster
    process = database.shell("pidof mariadbd")
    assert database.shell("mariadb -e 'SET GLOBAL read_only = 1'")[0] == 0
    shop.wait(lambda: "MariaDB refuses writes" in cluster.agentctl(cluster.leader(), "status"), "status has the cause")
    assert database.shell("mariadb -e 'SET GLOBAL read_only = 0'")[0] == 0
    shop.wait(lambda: "shop: running" in cluster.agentctl(cluster.leader(), "status"), "the problem has ended")
    assert database.shell("pidof mariadbd") == process


def test_a_killed_database_restarts_without_losing_a_visit(shop):
    database = shop.vm("database")
    counted = visit(page())
    since = time.monotonic()
    assert database.shell("kill -9 $(pidof mariadbd)")[0] == 0
    shop.wait(lambda: visit(page()) > counted, "visits are counted again")
    shop.rows.append(f"database killed, until visits count: {time.monotonic() - since:.1f} s")


def test_a_reset_of_the_database_vm_loses_no_visit(shop):
    counted = visit(page())
    database = shop.vm("database")
    _, boot = database.shell("cat /proc/sys/kernel/random/boot_id")
    since = time.monotonic()
    database.host.virsh("reset", "shop-database-1")
    shop.wait(lambda: visit(page()) > counted, "visits are counted again")
    shop.rows.append(f"database VM reset, until visits count: {time.monotonic() - since:.1f} s")
    assert database.shell("cat /proc/sys/kernel/random/boot_id")[1] != boot


def test_scaling_the_servers_fails_no_request(shop):
    with Load(PAGE) as load:
        shop.wait(lambda: load.served >= 3, "the clients are served")
        shop.declare("10.77.1.11-10.77.1.13")
        shop.wait(lambda: "shop-server-3" in shop.servers(), "pages come from the third server")
        served = load.served
        shop.declare("10.77.1.11-10.77.1.12")
        shop.wait(lambda: shop.gone("server", 3), "the third server has stopped")
        shop.wait(lambda: load.served >= served + 5, "the clients are served")
    shop.rows.append(f"third server added and removed; {load}")
    assert load.failures == []


def test_a_custom_application_is_deployed_without_restarting_the_vms(shop):
    vms = {role: shop.vm(role).shell("cat /proc/sys/kernel/random/boot_id")
           for role in ("server", "database")}
    shop.apply(MANIFEST.format(servers="10.77.1.11-10.77.1.12").rstrip() + OWN)
    shop.wait(lambda: page() == {"goods": "0"}, "the shop is served")
    assert vms == {role: shop.vm(role).shell("cat /proc/sys/kernel/random/boot_id")
                   for role in vms}

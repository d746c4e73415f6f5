"""A web site grows and shrinks with its load and fails no request, also when the leader's host dies.

The balancer and the database have one instance each, so they are kept off the hosts that lead.
"""

from harness.samples import instances, resource
from deployment import Deployment
from load import Load

PAGE = "http://10.77.1.10/alive"  # A static page of the servers, since emulated guests are slow.
MANIFEST = """
web:
  shop:
    ensure: running
    vm_mem: 160 MiB
    balancer: {ip: 10.77.1.10, image: web.qcow2, pool: node3}
    database: {ip: 10.77.1.20, image: web.qcow2, pool: node3}
    server:
      ips: 10.77.1.11-10.77.1.13
      image: web.qcow2
      autoscale: {min: 2, max: 3, target: 6, headroom: 25%, scale_in_delay: 20s}
"""


def test_the_web_site_follows_its_load_through_the_loss_of_the_leader(cluster, tmp_path, request):
    shop = Deployment(cluster, tmp_path, "shop")
    cluster.start_agents()
    shop.apply(MANIFEST)
    if cluster.leader().name == "node3":  # The host that was ready first may have won.
        cluster.agentctl(cluster.leader(), "leader", "handover", "node1")

    def servers():
        return [row for row in instances(cluster, "shop").values() if row["roles"] == ["server"]]

    def has_servers(count):
        return (resource(cluster, "shop")["state"] == "running"
                and [row["health"] for row in servers()] == ["passing"] * count)

    with Load(PAGE, clients=1) as light:
        with Load(PAGE, clients=3) as heavy:
            shop.wait(lambda: has_servers(3), "the web site has grown to three servers")
            leader = cluster.leader()
            assert leader.name != "node3" and leader.name in [row["host"] for row in servers()]
            leader.power_cut()
            shop.wait(lambda: has_servers(3) and leader.name not in [row["host"] for row in servers()],
                      "the lost server has failed over")
        shop.wait(lambda: has_servers(2), "the new leader has scaled in")
    shop.rows += [f"light load: {light}", f"heavy load: {heavy}"]
    shop.rows += [event["message"] for event in cluster.events(cluster.leader())
                  if event["kind"] == "autoscale"]
    shop.show(request.config, "web with autoscaling")
    assert light.served > 0 and light.failures + heavy.failures == []

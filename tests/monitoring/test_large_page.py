"""The overview with 1,000 VMs on real agents. It prints the times, and judges none.

Starting them all would take many minutes, so the hosts have capacity for only a few. The others wait,
and each has a tile and a reason.
"""

from harness import samples
from harness.guestless import GuestlessCluster
from web_page import page_of

# Notes when the first frame with all tiles has been painted, in milliseconds since the navigation.
STOPWATCH = """(function look() {
  if (document.querySelectorAll(".vms a").length < 1000) requestAnimationFrame(look);
  else setTimeout(() => { window.usable_after = Math.round(performance.now()); });
})()"""


def test_one_of_a_thousand_vms_can_be_found(capsys):
    with GuestlessCluster(cpus=10) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        samples.apply(cluster, cluster.leader(), "box:\n" + "".join(
            f"  farm{n}: {{ensure: running, vm_mem: 64 MiB,"
            f" box: {{ips: 10.77.{10 + n}.1-100, image: mini.qcow2}}}}\n" for n in range(10)),
                      "--no-wait")
        cluster.wait_until(lambda: sum(row["state"] == "running"
                                       for resource in cluster.status()["resources"]
                                       for row in resource["instances"]) >= 20,
                           120, "the first VMs run", poll=2)
        follower = next(host for host in cluster.hosts if host is not cluster.leader())
        term = cluster.status()["leader"]["term"]
        with page_of(cluster, follower) as page:
            page.browser.execute_cdp_cmd("Page.addScriptToEvaluateOnNewDocument",
                                         {"source": STOPWATCH})
            times = []
            for _ in range(5):
                page.load("operator")
                times.append(page.wait_until(lambda: page.script("return window.usable_after"),
                                             "all VMs are drawn"))
            with capsys.disabled():
                print(f"\nthe overview was usable after {times} ms")
            page.screenshot("thousand")
            page.go("vms")
            page.click("[type=search]")
            page.press("10.77.19.77")
            page.click("td a")
            page.shows("#headline", "farm9-box-77")
        assert cluster.status()["leader"]["term"] == term

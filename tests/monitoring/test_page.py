"""The web page shows changes of the cluster without a reload.

The tests save screenshots in build/monitoring/.
"""

import json
import re

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from harness.replication import Instance
from harness.samples import apply, wait_until_deleted, manifest, wait_for_state
from web_page import page_of


@pytest.fixture(scope="module", name="running")
def cluster_with_vms(cluster):
    apply(cluster, cluster.leader(), manifest("bare", "farm", {"node": "10.77.3.1-10.77.3.3"}))
    wait_for_state(cluster, "farm", "running")
    return cluster


def test_the_page_shows_the_loss_of_the_leader(running):
    leader = running.leader()
    others = [host for host in running.hosts if host is not leader]
    with page_of(running, others[0]) as page:
        page.shows("#headline", "Cluster healthy")
        page.shows("#facts", leader.name, "is the leader")
        page.screenshot("healthy")
        for subject, headline in ("--cluster", "Cluster in maintenance"), (leader.name, "1 host in maintenance"):
            running.agentctl(leader, "maintenance", "on", subject)
            page.shows("#headline", headline)
            running.agentctl(leader, "maintenance", "off", subject)
        leader.power_cut()
        try:
            page.shows("#wrong", f"{leader.name} is lost")
            page.shows(".host.bad", leader.name, "lost")
            new = running.leader()
            assert new is not leader
            page.shows("#facts", f"{new.name} is the leader")
            page.shows("#events", f"{new.name} leads in term", f"{leader.name} is lost")
            page.screenshot("host-lost")
            page.click("#menu [href='#/hosts']")
            page.shows(f"tr:has([href='#/host/{leader.name}'])", "lost")
            page.go("")
        finally:
            running.boot(leader)
        page.shows("#headline", "Cluster healthy", seconds=120)
    hook_events = [json.loads(line)
                   for line in (running.hooks / "received").read_text().splitlines()]
    assert {"elected", "host-lost"} <= {event["event"] for event in hook_events}
    assert [event["host"]
            for event in hook_events if event["event"] == "host-lost"] == [leader.name]


def test_the_page_shows_that_its_host_has_no_quorum(running):
    alone = next(host for host in running.hosts if host is not running.leader())
    with page_of(running, alone) as page:
        page.shows("#headline", "Cluster healthy")
        running.switch.link(alone.number, False)
        try:
            page.shows("#headline", f"{alone.name} has no quorum")
            page.shows("#banners", "has no leader", "1 of 3 voters reachable")
            page.shows("#hosts", "unknown")
            page.screenshot("no-quorum")
        finally:
            running.switch.link(alone.number, True)
        page.shows("#headline", "Cluster healthy", seconds=120)


def test_the_page_reconnects_after_an_agent_restart(running):
    host = next(host for host in running.hosts if host is not running.leader())
    with page_of(running, host) as page:
        page.shows("#link", f"live from {host.name}")
        host.stop("agentd", 9)
        page.shows("#headline", f"No connection to {host.name}")
        page.shows("#banners", "The page shows the state at")
        page.shows("#link", "data is", "s old")
        page.screenshot("agent-down")
        running.start_agent(host)
        page.shows("#link", f"live from {host.name}")
        page.shows("#headline", "Cluster healthy", seconds=120)


def test_guest_output_is_not_interpreted_as_html(running):
    apply(running, running.leader(), manifest("rude", "rude", {"node": "10.77.4.1"}), "--no-wait")
    try:
        with page_of(running, running.leader()) as page:
            page.shows("#wrong", "<img src=x", seconds=120)
            assert "taken over" not in page.browser.title
            assert not page.browser.find_elements(By.TAG_NAME, "img")
    finally:
        running.agentctl(running.leader(), "delete", "--yes", "rude")
        wait_until_deleted(running, "rude")


def test_the_screen_of_a_vm_opens_with_the_keyboard(running):
    with page_of(running, running.hosts[0]) as page:
        page.shows("#hosts", "farm")
        def focused():
            return page.browser.switch_to.active_element
        for _ in range(20):
            page.press(Keys.TAB)
            if (fragment := focused().get_attribute("hash") or "").startswith("#/vm/"):
                break
        page.press(Keys.ENTER)
        page.shows("#headline", fragment.removeprefix("#/vm/"))
        page.shows("#facts", "10.77.3.")
        page.browser.back()
        page.wait_until(lambda: focused().get_attribute("hash") == fragment,
                        "the focus has returned to the VM")


def test_one_vm_is_rolled_back_and_migrated(running):
    vm = Instance(running, "farm-node-1")
    with page_of(running, running.leader(), "operator") as page:
        page.go("vm/farm-node-1/snapshots")
        page.begin("take_snapshot", name="clean")
        page.confirm()
        page.shows("[aria-label=Snapshots]", "clean")
        vm.shell("touch /data/unwanted; sync")
        page.begin("roll_back_snapshot")
        page.click("[name=no_undo]")
        page.shows("dialog", "Everything that was written since is lost", "Roll back and restart")
        page.confirm("farm-node-1")
        page.shows("#job-bar", "Snapshot rollback farm-node-1 succeeded", seconds=120)
        assert "unwanted" not in vm.shell("ls /data")
        page.begin("delete_snapshot")
        page.confirm("clean")
        page.shows("#job-bar", "Snapshot delete", "succeeded")
        page.shows("[aria-label=Snapshots]", "No snapshots")
        other = next(host.name for host in running.hosts if host.name != vm.row()["host"])
        page.begin("migrate_vm", host=other)
        page.confirm()
        page.shows("#job-bar", "Migrate farm-node-1 succeeded", seconds=120)
        page.shows("#facts", f"on {other}")


def test_a_vm_shows_the_memory_that_its_guest_uses(running):
    meminfo = dict(re.findall(r"(\w+): +(\d+)", Instance(running, "farm-node-2").shell("cat /proc/meminfo")))
    used_mib = (int(meminfo["MemTotal"]) - int(meminfo["MemAvailable"])) / 1024
    with page_of(running, running.leader()) as page:
        page.go("vms")
        row = "tr:has([href='#/vm/farm-node-2'])"
        page.shows(row, "MiB used", seconds=120)
        assert int(re.search(r"(\d+) MiB used", page.text(row))[1]) == pytest.approx(used_mib, abs=8)
        page.go("vm/farm-node-2")
        page.shows(".usage", "MiB\non the host")
        page.screenshot("vm-memory")


def test_a_drill_shows_its_times(running):
    before = Instance(running, "farm-node-3").row()["host"]
    with page_of(running, running.leader(), "operator") as page:
        page.go("vm/farm-node-3")
        page.begin("drill")
        page.shows("dialog .preview", f"farm-node-3: is killed on {before}", "loses its content")
        page.screenshot("drill")
        page.confirm("farm")
        page.shows("#job-bar", "Drill farm succeeded", seconds=180)
        assert Instance(running, "farm-node-3").row()["host"] != before
        page.click("#job-bar a[href^='#/job/']")
        page.shows("[aria-label='Recovery time']", "Measured", "total")
        page.screenshot("drill-times")


def test_a_rehearsal_tries_the_text_of_the_editor_and_applies_nothing(running):
    text = ("generic:\n  tried:\n    ensure: running\n    vm_mem: 128 MiB\n"
            "    node: {ip: 10.77.7.1, image: mini.qcow2, start: 'echo old >/run/version'}\n")
    apply(running, running.leader(), text)
    with page_of(running, running.leader(), "operator") as page:
        page.go("resource/tried")
        page.begin("rehearse")
        page.plan(text.replace("old", "new"))
        page.click("#rehearse")
        page.fill(check="grep new /run/version")
        page.screenshot("rehearsal")
        page.confirm()
        page.shows("#job-bar", "Rehearsal tried succeeded", seconds=180)
    assert Instance(running, "tried-node-1").shell("cat /run/version") == "old"
    running.agentctl(running.leader(), "delete", "--yes", "tried")


def test_an_autoscaled_role_has_a_plot(running):
    text = ("generic:\n  plotted:\n    ensure: running\n    vm_mem: 128 MiB\n"
            "    node: {ips: 10.77.6.1-10.77.6.2, image: mini.qcow2, autoscale: {max: 2}}\n")
    apply(running, running.leader(), text)
    with page_of(running, running.leader()) as page:
        page.shows(".scaling", "node: 1 instance, autoscaled from 1 to 2", "node.cpu is", "demand")
        running.wait_until(
            lambda: page.browser.execute_script(
                "return document.querySelector('.scaling path.demand').getTotalLength()"),
            90, "the demand is drawn")
        page.screenshot("autoscaling")

"""The web page shows changes of the cluster without a reload.

The tests save screenshots in build/monitoring/.
"""

import contextlib
import json

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from harness.cluster import BUILD
from harness.samples import apply, wait_until_deleted, manifest, wait_for_state
from browser import open_browser
from harness.port_forward import PortForward

SCREENSHOTS = BUILD / "monitoring"


class Page:
    """The web page of a host, in its own browser."""

    def __init__(self, cluster, host):
        self.cluster, self.host = cluster, host
        self._forward = PortForward(host)
        self.browser = open_browser()
        self.browser.get(f"http://127.0.0.1:{self._forward.port}/")
        self.browser.execute_script("window.never_loaded_again = true")

    def close(self):
        self.browser.quit()
        self._forward.close()

    def text(self, selector):
        """Returns the visible text of the matching elements."""
        return "\n".join(found.text
                         for found in self.browser.find_elements(By.CSS_SELECTOR, selector))

    def shows(self, selector, *words, seconds=60):
        """Waits until the elements contain all `words`. Saves a screenshot on a timeout."""
        try:
            self.cluster.wait_until(lambda: all(word in self.text(selector) for word in words),
                                    seconds,
                                    f"{selector} contains {words}", poll=0.2)
        except AssertionError as error:
            self.screenshot("failed")
            raise AssertionError(f"{self.text('main')}\n{error}") from None

    def screenshot(self, name):
        SCREENSHOTS.mkdir(exist_ok=True)
        self.browser.save_screenshot(str(SCREENSHOTS / f"{name}.png"))


@contextlib.contextmanager
def page_of(cluster, host):
    """Opens a host's page. Checks at the end that it had no script error and no reload."""
    page = Page(cluster, host)
    try:
        yield page
        assert page.browser.execute_script("return window.never_loaded_again")
        bad = [entry["message"] for entry in page.browser.get_log("browser")
               if entry["level"] == "SEVERE" and "net::ERR" not in entry["message"]]
        assert not bad, bad
    finally:
        page.close()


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
        leader.power_cut()
        try:
            page.shows("#wrong", f"{leader.name} is lost")
            page.shows(".host.bad", leader.name, "lost")
            new = running.leader()
            assert new is not leader
            page.shows("#facts", f"{new.name} is the leader")
            page.shows("#events", f"{new.name} leads in term", f"{leader.name} is lost")
            page.screenshot("host-lost")
        finally:
            running.boot(leader)
        page.shows("#headline", "Cluster healthy", seconds=120)
    hook_events = [json.loads(line)
                   for line in (running.hooks / "received").read_text().splitlines()]
    assert {"elected", "host-lost"} <= {one["event"] for one in hook_events}
    assert [one["host"] for one in hook_events if one["event"] == "host-lost"] == [leader.name]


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


def test_the_details_open_and_close_with_the_keyboard(running):
    with page_of(running, running.hosts[0]) as page:
        page.shows("#hosts", "farm")
        def focused():
            return page.browser.switch_to.active_element
        for _ in range(20):
            focused().send_keys(Keys.TAB)
            if focused().get_attribute("data-kind") == "vm":
                break
        name = focused().get_attribute("data-name")
        focused().send_keys(Keys.ENTER)
        page.shows("#details", name, "Address", "10.77.3.")
        page.screenshot("details")
        focused().send_keys(Keys.ESCAPE)
        running.wait_until(lambda: not page.text("#details"), 5, "the details are closed")
        assert focused().get_attribute("data-name") == name, "the focus must return to the VM"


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

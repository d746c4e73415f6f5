"""The screens of a VM and of a host draw the samples of another host."""

import contextlib
import re

import pytest
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from harness.cluster import BUILD
from harness.port_forward import PortForward
from harness.samples import apply, manifest
from browser import open_browser


@pytest.fixture(name="vm")
def running_vm(cluster):
    """The name of a VM on node2."""
    cluster.wait_until_online()
    apply(cluster, cluster.leader(),
          manifest("bare", "drawn", {"node": "10.77.5.9"}, pool=["node2"]))
    return "drawn-node-1"


def test_the_graphs_fill_by_themselves_and_work_with_a_keyboard(cluster, vm):
    (BUILD / "monitoring").mkdir(exist_ok=True)
    with contextlib.closing(PortForward(cluster.host(1))) as forward, open_browser() as browser:
        def shows(selector, pattern):
            script = "return document.querySelector(arguments[0])?.textContent ?? ''"
            cluster.wait_until(lambda: re.search(pattern, browser.execute_script(script, selector)),
                               60, f"{selector} matches {pattern}", poll=0.5)

        for kind, name in (("vm", vm), ("host", "node2")):
            browser.get(f"http://127.0.0.1:{forward.port}/#/{kind}/{name}")
            shows(".usage", r"used [\d.]+ %.*(used|on the host) [\d.]+ [MG]iB.*in [\d.]+ \w+/s")
            browser.save_screenshot(str(BUILD / "monitoring" / f"usage-{kind}.png"))
            browser.find_element(By.XPATH, "//button[.='24 hours']").send_keys(Keys.ENTER)
            shows(".usage [aria-pressed=true]", "24 hours")
            # An hour ago, the cluster did not exist. The graph keeps the focus until it is removed.
            browser.find_element(By.CSS_SELECTOR, ".usage .plot").send_keys(Keys.LEFT * 30)
            shows(".usage figcaption", "used –")
        assert not [entry for entry in browser.get_log("browser") if entry["level"] == "SEVERE"]

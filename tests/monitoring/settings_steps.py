"""The steps of a day's work in the settings and in the list of VMs. The page is an admin's."""

import json
import re
import subprocess

from harness import samples
from harness.web_console import ask
from web_page import SUBMIT

VMS = "[aria-label='Virtual machines']"
SERVERS = ["myweb-server-1", "myweb-server-2"]
SECONDS = 180


def agentctl(page, *words):
    return page.cluster.agentctl(page.host, *words)


def shows_error(page, field, *words):
    page.shows(f"label:has([name={field}]) .field-error", *words)


def close_the_dialog(page):
    page.click("dialog form > .toolbar button")
    page.wait_until(lambda: not page.find("dialog"), "the dialog has closed")


def take_the_secret(page, screenshot):
    page.click(SUBMIT)
    secret = page.wait_until(lambda: page.text("#secret"), "the secret is shown")
    page.screenshot(screenshot)
    close_the_dialog(page)
    assert secret not in page.browser.page_source
    return secret


def add_a_mail_target(page, url):
    """Adds the target `ops`, and sends it one test message."""
    page.go("settings")
    page.begin("add_mail", name="ops", url=url, to="nobody", **{"from": "ha@example.org"})
    page.click("[name=no_tls]")
    page.click(SUBMIT)
    shows_error(page, "to", "'nobody' is not a mail address")
    page.screenshot("mail-error")
    page.fill(to="typo@example.org")
    page.confirm()
    page.begin("edit_notification", to="ops@example.org")
    page.confirm()
    page.shows("[aria-label=Notifications]", url, "ops@example.org")
    page.begin("test_notification")
    page.confirm()
    page.shows("#job-bar", f"{url} has accepted it")


def manage_a_token(page):
    page.go("settings")
    page.begin("create_token", name="ci", role="admin", resources="myweb")
    page.click(SUBMIT)
    shows_error(page, "resources", "cannot be limited")
    page.fill(role="operator")
    secret = take_the_secret(page, "token")

    def status():
        return ask(page.url, "GET /v1/manifests", secret)[0]

    page.wait_until(lambda: status() == 200, "the token works")
    assert ask(page.url, "GET /v1/cluster/invitations", secret)[0] == 403
    page.click("[aria-label='Revoke ci']")
    page.confirm("ci")
    assert status() == 401


def invite_a_host(page):
    page.go("settings")
    page.begin("invite_host", name="node1")
    page.click(SUBMIT)
    shows_error(page, "name", "already exists")
    page.fill(name="node4")
    assert take_the_secret(page, "invitation").startswith("cierzo1_")
    page.shows("[aria-label=Invitations]", "node4")
    page.begin("revoke_invitation")
    page.confirm()
    page.shows("[aria-label=Invitations]", "No unused invitations")


def manage_a_network(page):
    """Changes the cluster's network while somebody else does, and puts its range back."""
    def stored():
        return json.loads(agentctl(page, "--output", "json", "network", "list"))["networks"][0]

    def change(addresses):
        page.click(f"[aria-label='Change {before['name']}']")
        page.fill(range=addresses)

    before = stored()
    page.go("settings")
    change("192.0.2.1-192.0.2.9")
    shows_error(page, "range", before["cidr"])
    page.fill(range="10.77.9.1-10.77.9.9")
    page.shows("dialog .preview", "10.77.9.1-10.77.9.9")
    page.screenshot("network")
    agentctl(page, "network", "set", before["name"], "--range", "10.77.8.1-10.77.8.9")
    page.click(SUBMIT)
    page.shows("dialog", "Somebody else has made a change")
    assert stored()["range"] == "10.77.8.1-10.77.8.9"
    page.click("dialog .banner button")
    page.shows("dialog .preview", "10.77.8.1-10.77.8.9", "10.77.9.1-10.77.9.9")
    page.confirm()
    page.shows("[aria-label='Guest networks']", "10.77.9.1-10.77.9.9")
    change(before["range"] + " ")  # Only a key tells the form that a field was emptied.
    page.confirm()
    after = stored()
    assert all(after[key] == before[key] for key in ("range", "gateway", "dns", "dhcp_servers"))


def run_the_doctor(page):
    page.go("settings")
    page.shows("[aria-label=Doctor]", "checked 3 hosts")
    errors, warnings = re.search(r"(\d+) errors?, (\d+) warn", page.text(".checkup")).groups()
    assert [len(page.find(f".checkup li.{tone}")) for tone in ("bad", "warn")] == \
        [int(errors), int(warnings)]
    page.screenshot("settings")


def use_the_vm_list(page):
    """Stops and starts the two servers of myweb, which must have a backup."""
    def stopped():
        return [row["name"] for resource in page.cluster.status()["resources"]
                for row in resource["instances"] if row["state"] == "stopped"]

    before = stopped()
    page.go("vms")
    page.shows(f"{VMS} tr:has([href$='myweb-database-1'])", "% load", "MiB", " ago")
    page.click("[aria-label='Select all']")
    page.screenshot("vms")
    page.click(f"{VMS} [type=search]")
    page.press("myweb-server")
    page.shows(".bulk", "2 of 2 selected")
    page.begin("stop_vms", confirmation="2 VMs")
    page.click(SUBMIT)
    page.shows("dialog", *(f"{name}: accepted" for name in SERVERS))
    close_the_dialog(page)
    page.wait_until(lambda: set(stopped()) == {*before, *SERVERS}, "only the servers stop", SECONDS)

    page.begin("restart_vms", confirmation="2 VMs")
    page.click(SUBMIT)
    page.shows("dialog", *(f"cannot restart {name}: it is stopped" for name in SERVERS))
    assert "--" not in page.text("dialog")
    page.screenshot("bulk-refused")
    close_the_dialog(page)
    page.click("#job-bar .warn button")
    page.begin("start_vms")
    page.click(SUBMIT)
    page.shows("dialog", *(f"{name}: accepted" for name in SERVERS))
    close_the_dialog(page)
    page.wait_until(lambda: stopped() == before, "the servers start", SECONDS)
    samples.wait_for_state(page.cluster, "myweb", "running")


def follow_a_link_to_another_host(page):
    """Cuts the power of the page's host. Of the others, only one listens beyond its loopback."""
    cluster = page.cluster
    other = next(host for host in cluster.hosts if host is not page.host)
    token = agentctl(page, "token", "create", "night").strip()
    key, certificate = other.directory / "http.key", other.directory / "http.pem"
    subprocess.run(["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
                    "ec_paramgen_curve:prime256v1", "-nodes", "-subj", "/CN=node", "-days", "90",
                    "-keyout", key, "-out", certificate], check=True, capture_output=True)
    usual = cluster.settings
    cluster.settings += f"\nhttp: {{listen: '0.0.0.0:7443', certificate: {certificate}, key: {key}}}"
    cluster.restart_agent(other)
    cluster.settings = usual
    page.go("vms")
    page.wait_until(lambda: ":7443" in page.script("return localStorage.consoles"),
                    "the page knows the other console")
    page.host.power_cut()
    page.shows("#banners", f"{page.host.name} is not responding")
    assert page.text("#banners a") == other.name
    page.screenshot("host-of-the-page-lost")
    assert page.script("return window.never_loaded_again")
    page.browser.execute_cdp_cmd("Security.setIgnoreCertificateErrors", {"ignore": True})
    page.click("#banners a")
    page.click("#use-token")
    page.script("window.never_loaded_again = true")
    page.fill(token=token + "\n")
    page.shows("#link", f"live from {other.name}")
    page.shows("#headline", "All VMs")

"""The editor and the dialogs of the web console, on libvirt's test driver. The tests run in order."""

import re
import subprocess
import urllib.request

import pytest
from selenium.webdriver.common.keys import Keys

from harness import disks, samples
from harness.cluster import REPOSITORY
from harness.guestless import GuestlessCluster
from harness.web_console import ask
from vm_steps import HARDWARE
from web_page import SUBMIT, page_of

FARM = """box:
  farm:
    ensure: running
    box: {ips: 10.77.5.1-10.77.5.3, image: mini.qcow2}
    vm_mem: 64 MiB
    shutdown_timeout: 5s
"""


@pytest.fixture(scope="module", name="cluster")
def guestless_cluster():
    with GuestlessCluster() as created:
        created.images = disks.directory_with(created.images / "mini.qcow2")  # For the imports.
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module", name="page")
def page_of_an_admin(cluster):
    with page_of(cluster, cluster.host(1), "admin") as page:
        yield page


def desired_size(cluster):
    return samples.resource(cluster, "farm")["scale"][0]["desired"]


def lose_the_next_answer(page):
    page.script("""const real = fetch;
        window.fetch = (url, options) => options.method !== "POST" ? real(url, options) :
          (window.fetch = real, real(url, options).then(() => new Response("", {status: 504})));""")


def test_every_remedy_has_an_action():
    def found(pattern, files):
        return {name for file in REPOSITORY.glob(files)
                for name in re.findall(pattern, file.read_text("utf-8"))}
    remedies = found(r'\{"(\w+)"(?:, \{|\})', "agent/problems/*.cpp")
    assert {"retry", "rebalance"} < remedies <= found(r"(\w+):\s+\{\s*label:", "agent/ui/actions/*.js")


def test_the_page_may_load_only_the_files_of_the_agent(page):
    with urllib.request.urlopen(page.url) as response:
        policy = response.headers["Content-Security-Policy"]
    assert policy.startswith("default-src 'none'") and "unsafe" not in policy
    assert ask(page.url, "GET /ui/..%2Fv1%2Fcatalog")[0] == 404


def test_the_editor_marks_an_error_and_applies_only_what_was_planned(page):
    page.go("editor")
    page.plan(FARM.replace("vm_mem", "vm_men"))
    page.shows("#plan", "line 5, column 5", "vm_mem")
    assert page.text(".diagnostic") == "vm_men"
    page.screenshot("editor-error")
    page.click("#plan .place")
    page.press(Keys.DELETE * 6, "vm_mem")
    page.click("#make-plan")
    page.shows("#plan", "farm will be created", "Would get an empty disk in a failover: farm-box-1")
    page.click("[name=new_disks]")
    assert not page.find("#apply")[0].is_enabled()
    page.click("#make-plan")
    page.click("#apply")
    page.shows("#facts .state", "running")


def test_the_editor_does_not_silently_overwrite_another_change(page, cluster):
    page.go("editor/farm")
    page.plan(FARM + "    priority: 1\n")
    page.shows("#plan", "priority")
    samples.apply(cluster, page.host, FARM + "    priority: 2\n", "--no-wait")
    page.click("#apply")
    page.shows("#plan", "nothing was changed")
    page.click("#make-plan")
    page.shows("#plan", "has changed since you opened it")
    page.click("#apply")
    page.confirm("farm")


def test_a_scale_in_names_its_vms_and_can_be_rolled_back(page, cluster):
    page.go("resource/farm")
    page.begin("scale", **{"role box": 2})
    page.shows("dialog", "VMs to remove", "farm-box-3")
    assert desired_size(cluster) == 3
    page.confirm("farm")
    assert desired_size(cluster) == 2
    page.tab("History")
    page.shows("[aria-label=History]", "scaled")
    page.click("[aria-label='Roll back farm 1']")
    page.confirm("farm")
    page.shows("[aria-label=History]", "rolled back to 1")


def test_one_vm_stops_and_starts(page):
    page.go("vm/farm-box-1")
    page.begin("stop_vm")
    page.click("[name=force]")
    page.confirm("farm-box-1")
    page.shows("#job-bar", "Stop farm-box-1 succeeded")
    page.begin("start_vm")
    page.confirm()
    page.shows("#facts .state", "running")


def test_the_power_menu_outlasts_an_update_and_works_with_the_keyboard(page, cluster):
    page.go("vm/farm-box-1")
    page.click(".menu summary")
    page.shows(".menu[open]", "Restart", "Stop", "Reset", "Rescue from a CD")
    page.screenshot("power-menu")
    cluster.agentctl(page.host, "stop", "farm-box-1", "--force")
    page.shows(".menu[open]", "Start")
    page.press(Keys.ESCAPE)
    assert not page.find(".menu[open]")
    page.press(Keys.ENTER, Keys.TAB, Keys.ENTER)
    page.confirm()
    page.shows("#facts .state", "running")


def test_the_job_bar_covers_nothing(page):
    page.go("vm/farm-box-1")
    page.begin("restart_vm")
    page.confirm()
    page.shows("#job-bar", "Restart farm-box-1")
    content, bar = (page.find(selector)[0].rect for selector in ("#page", "#job-bar"))
    assert content["y"] + content["height"] <= bar["y"] + 1
    assert bar["y"] + bar["height"] <= page.script("return innerHeight") + 1
    page.shows("#job-bar", "Restart farm-box-1 succeeded")


def test_a_bulk_action_reaches_only_visible_vms_and_ends_at_a_lost_answer(page, cluster):
    def states():
        return [row["state"] for row in samples.resource(cluster, "farm")["instances"]]

    page.wait_until(lambda: states() == ["running"] * 2, "all VMs run")
    page.go("vms")
    page.click("[aria-label='Select all']")
    page.screenshot("vms-selected")
    lose_the_next_answer(page)
    page.begin("stop_vms", confirmation="2 VMs")
    page.click(SUBMIT)
    page.shows("dialog", "farm-box-1: the outcome is unknown", "farm-box-2: not tried")
    page.screenshot("bulk-uncertain")
    page.press(Keys.ESCAPE)
    page.shows("#job-bar", "0 of 2 requests accepted")
    page.wait_until(lambda: states() == ["stopped", "running"], "one VM has stopped")
    page.click("[type=search]")
    page.press("farm box-1")
    page.shows(".bulk", "1 of 1 selected")
    page.begin("start_vms")
    page.click(SUBMIT)
    page.shows("dialog", "farm-box-1: accepted")
    assert "farm-box-2" not in page.text("dialog")
    page.press(Keys.ESCAPE)
    page.wait_until(lambda: states() == ["running"] * 2, "all VMs run again")


def test_a_dialog_names_its_own_fields_instead_of_options(page):
    page.go("vm/farm-box-1")
    page.script("""const real = fetch, refusal = JSON.stringify({error: "no; or add --unknown",
          hint: "to accept that, add --leave-snapshots"});
        window.fetch = async (url, options) => options.method !== "POST" ? real(url, options) :
          (window.fetch = real, new Response(refusal, {status: 409}));""")
    page.begin("migrate_vm")
    page.click(SUBMIT)
    page.shows("dialog", "to accept that, select “Allow snapshots to stay behind")
    assert "--" not in page.text("dialog")
    page.press(Keys.ESCAPE)


def test_a_change_whose_answer_is_lost_is_not_repeated(page):
    page.go("")
    lose_the_next_answer(page)
    page.begin("begin_maintenance")
    page.click(SUBMIT)
    page.shows("dialog", "The outcome is unknown")
    assert not page.find(SUBMIT)[0].is_enabled()
    page.press(Keys.ESCAPE)
    page.begin("end_maintenance")
    page.confirm()
    page.wait_until(lambda: not page.text("#banners"), "the maintenance has ended")


def test_the_form_for_a_new_vm_keeps_its_input(page, cluster, tmp_path):
    subprocess.run(["qemu-img", "create", "-qf", "qcow2", "-o", "preallocation=full",
                    tmp_path / "disk", "3M"], check=True)
    page.go("new-vm")
    page.begin("import_image")
    page.shows("dialog", "Import image")
    page.fill(image="router.qcow2", file=tmp_path / "disk")
    page.confirm()
    page.shows("#job-bar", "Import router.qcow2 succeeded")
    page.choose(image="router.qcow2")
    page.fill(name="router", memory="64M", ip="10.77.5.9")
    page.refuses("name", "farm")
    page.fill(name="router")
    page.refuses("ip", "10.77.5.1")
    page.screenshot("new-vm-error")
    page.go("jobs")
    page.browser.back()
    page.fill(ip="10.77.5.9")
    page.click(".preview summary")
    page.shows(".preview pre", "router:", "64M", "router.qcow2", "10.77.5.9")
    page.click(".preview button")
    page.shows("#plan", "router will be created")
    page.screenshot("editor")
    assert samples.resource(cluster, "router") is None


def test_a_form_does_not_overwrite_another_change(page, cluster):
    page.go("vm/farm-box-1/hardware")
    page.begin("resize_vm")
    page.refuses("vm_mem", "plenty")
    page.fill(vm_mem="96M")
    page.shows("dialog", "VMs of the role box", "VMs to restart")
    samples.apply(cluster, page.host, FARM + "    vm_ncpu: 2\n", "--no-wait", "--allow-restart")
    page.click(SUBMIT)
    page.shows("dialog", "Somebody else has made a change")
    page.screenshot("conflict")
    assert "64 MiB" in cluster.agentctl(page.host, "get", "farm")
    page.click("dialog .banner button")
    page.confirm()
    page.shows("[aria-label=Hardware]", "96 MiB", "2 vCPUs")


def test_a_form_says_that_it_restarts_and_can_defer_that(page, cluster):
    def rows():
        return samples.resource(cluster, "farm")["instances"]

    page.wait_until(lambda: all(row["state"] == "running" and not row["reason"] for row in rows()),
                    "the last change is complete", 120)
    before = [row["incarnation"] for row in rows()]
    page.go("vm/farm-box-1/hardware")
    page.begin("resize_vm", vm_mem="80M")
    page.shows(SUBMIT, "Apply and restart 2 VMs")
    page.screenshot("restart-offer")
    page.click("[name=defer_restart]")
    page.wait_until(lambda: page.text(f"{SUBMIT}:enabled") == "Apply", "the button restarts nothing")
    page.confirm()
    page.shows(".summary", "outdated")
    page.screenshot("restart-deferred")
    assert [row["incarnation"] for row in rows()] == before
    page.begin("restart_vm")
    page.confirm()
    page.wait_until(lambda: "outdated" not in page.text(".summary"), "the restart applies the change")
    assert [row["incarnation"] for row in rows()][1:] == before[1:]


def test_the_forms_change_each_kind_of_device(page, cluster, tmp_path):
    def change(button, row, name=None, **values):
        page.click(f"{HARDWARE} [aria-label='{button}']")
        page.fill(**values)
        page.confirm(name)
        page.wait_until(lambda: (row in page.text(HARDWARE)) != button.startswith("Remove"), button)

    for name in ("first.iso", "second.iso"):
        subprocess.run(["genisoimage", "-quiet", "-o", tmp_path / name, __file__], check=True)
        cluster.agentctl(page.host, "image", "import", tmp_path / name)
    samples.apply(cluster, page.host, "generic: {pc: {ensure: stopped, vm_mem: 64M, "
                  "vm: {ip: 10.77.5.20, name: pc1, image: mini.qcow2}}}", "--no-wait")
    page.go("vm/pc1/hardware")
    change("Grow pc1", "3 GiB", disk_size="3G")
    page.begin("add_disk", name="files", size="1G")
    page.confirm()
    change("Grow pc1 files", "2 GiB", **{"volumes.files.size": "2G"})
    change("Add interface pc1", "10.77.5.21", **{"interfaces.1.ip": "10.77.5.21"})
    change("Edit pc1 1", "10.77.5.22", **{"interfaces.1.ip": "10.77.5.22"})
    change("Add CD pc1", "first.iso")
    change("Change pc1 0", "second.iso", **{"cdrom.0": "second.iso"})
    page.begin("limit_io", disk_iops=500)
    page.confirm()
    page.shows(HARDWARE, "Disk requests per second: 500")
    change("Remove pc1 files", "Disk files", "files")
    change("Remove pc1 0", "10.77.5.20")
    change("Remove pc1 0", "second.iso")
    assert "10.77.5.22" in cluster.agentctl(page.host, "get", "pc")
    page.begin("delete")
    page.confirm("pc")


def test_a_deleted_resource_is_undeleted(page, cluster):
    notes = FARM.replace("farm", "notes").replace("ips: 10.77.5.1-10.77.5.3", "ip: 10.77.5.40, stateful: true, disk_mode: local")
    cluster.agentctl(page.host, "apply", samples.write(cluster, "notes.yaml", notes))
    cluster.agentctl(page.host, "delete", "notes", "--yes")
    disk, = samples.retained_disks(cluster, "notes-box-1")
    page.go("storage")
    page.click("[aria-label^='Undelete notes']")
    page.shows("dialog", f"gets its disk {disk['id']} back")
    page.confirm()
    samples.wait_for_state(cluster, "notes", "running")
    assert samples.retained_disks(cluster, "notes-box-1") == []
    cluster.agentctl(page.host, "delete", "notes", "--yes", "--purge")


def test_a_deletion_shows_its_dry_run(page, cluster):
    page.go("resource/farm")
    page.begin("delete")
    page.shows("dialog", "disks are retained")
    assert samples.resource(cluster, "farm")["ensure"] == "running"
    page.screenshot("delete")
    page.confirm("farm")
    page.shows("#facts", "has no resource of this name")


def test_the_buttons_of_a_lost_host_follow_its_advice(page, cluster):
    page.go("")
    cluster.host(2).power_cut()
    page.shows("#wrong", "node2 is lost", "has been down since", "agentctl host remove node2")
    page.shows("#facts", "no N+1 redundancy")
    assert not page.find("[data-action=confirm_lost]"), "nothing waits for a confirmation"
    page.click("#wrong [href='#/host/node2']")
    page.begin("remove_host")
    page.confirm("node2")
    page.go("")
    page.shows("#facts", "2 hosts")

"""An administrator does a day's work in the browser, on three hosts and without the editor."""

import contextlib
import shutil
import time

import pytest
from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Message

from harness import backups, samples
from harness.internet import Internet
from harness.replication import Instance
from harness.web_console import ask
import settings_steps
import vm_steps
from backup_file_steps import download_note
from consoles import Console, check_screen, check_serial
from web_page import page_of

EXAMPLE = samples.small_web_example()
DATABASE = "myweb-database-1"
MARKUP = "<img src=x onerror=alert(1)>"
SECONDS = 180
QUIET_SECONDS = 36  # A further mail would follow 30 s after the last one.


@pytest.fixture(scope="module", name="cluster")
def cluster_with_the_web_image():
    with samples.OwnImagesCluster() as cluster, Internet(cluster.network):
        for images in map(samples.images_of, cluster.hosts):
            (images / "boot").mkdir(parents=True)
            for name in ("web.qcow2", "web.qcow2.yaml", "boot/vmlinux", "boot/web.cpio"):
                shutil.copy(cluster.images / name, images / name)
        cluster.start_agents()
        cluster.wait_until_online()
        cluster.make_leader(cluster.host(1))
        cluster.agentctl(cluster.host(1), "network", "set", "cluster", "--dns",
                         cluster.network.control, "--range", "10.77.3.1-10.77.3.9")
        yield cluster


@pytest.fixture(scope="module", name="page")
def page_with_a_repository(cluster):
    with page_of(cluster, cluster.host(1), "admin") as page:
        page.go("backups")
        page.begin("add_repository", name="nas", url=cluster.directory / "nas",
                   password=backups.PASSWORD)
        page.click("[name=allow_local]")
        page.confirm()
        yield page


@contextlib.contextmanager
def mail_subjects(page):
    """Runs an SMTP server outside the hosts, and yields the subjects that it receives."""
    subjects = []

    class Mailbox(Message):
        def handle_message(self, message):
            subjects.append(message["Subject"])

    server = Controller(Mailbox(), hostname=page.cluster.network.control, port=2025,
                        server_hostname="mail")
    server.start()
    try:
        settings_steps.add_a_mail_target(page, f"smtp://{server.hostname}:2025")
        assert len(subjects) == 1, "the test message has arrived"
        subjects.clear()
        yield subjects
    finally:
        server.stop()


def vm_on_another_host(page, role=""):
    return next(row for row in samples.resource(page.cluster, "myweb")["instances"]
                if row["host"] != page.host.name and role in row["name"])


def watch_a_deployment(page):
    page.go("resource/myweb")
    samples.apply(page.cluster, page.host, EXAMPLE + "    display: vnc\n", "--no-wait")
    page.shows("#job-bar", "myweb", "of 4 VMs running")
    page.screenshot("deploying")
    page.shows("#facts .state", "running", seconds=SECONDS)
    Instance(page.cluster, DATABASE).wait_until_in_sync()


def type_in_both_consoles(page):
    name = vm_on_another_host(page)["name"]
    page.go(f"vm/{name}")
    for action, check in (("console", check_serial), ("screen", check_screen)):
        with contextlib.closing(Console.opened_by(
                page.browser, lambda action=action: page.begin(action))) as console:
            check(console, page.cluster, name)
    Instance(page.cluster, name).shell(f"echo '{MARKUP}' >/dev/ttyS0")
    page.tab("Logs")
    page.shows("pre", MARKUP)
    assert not page.find("img")
    page.screenshot("logs")


def take_a_snapshot_and_a_backup(page):
    Instance(page.cluster, DATABASE).shell("echo morning >/data/note")
    page.go("resource/myweb/snapshots")
    page.begin("take_snapshot", name="morning")
    page.confirm()
    page.shows("[aria-label=Snapshots]", "morning", "available")
    page.shows("#job-bar .warn", "does not survive the loss of that host")
    page.click("#job-bar .warn button")
    page.tab("Backups")
    page.begin("back_up")
    page.confirm()
    page.shows("#job-bar", "Backup myweb")
    page.shows("[aria-label=Backups] table", "nas", seconds=SECONDS)
    page.screenshot("resource")


def schedule_backups(page):
    page.go(f"vm/{DATABASE}/backups")
    page.begin("schedule_backups", **{"backup.keep.daily": 7})
    page.refuses("backup.every", "often")
    page.screenshot("schedule-error")
    page.fill(**{"backup.every": "4h"})
    page.confirm("myweb")
    page.shows("[aria-label=Backups]", "Schedule: every 4h, to nas")
    assert "daily: 7" in page.cluster.agentctl(page.host, "get", "myweb")


def drain_a_host(page):
    vm = vm_on_another_host(page, "server")
    page.go(f"host/{vm['host']}")
    page.begin("drain")
    page.shows("dialog", f"{vm['name']}: live migration to")
    page.screenshot("drain")
    page.confirm(vm["host"])
    page.shows("#facts", "drained", seconds=SECONDS)
    page.wait_until(lambda: not page.cluster.host(vm["host"]).virsh("list", "--name").split(),
                    "the host runs no VM")
    page.begin("undrain")
    page.confirm()
    page.shows("#facts", "online")


def restore_the_backup(page):
    database = Instance(page.cluster, DATABASE)
    database.shell("echo evening >/data/note")
    page.go("backups")
    page.shows("[aria-label=Resources]", "myweb", "to nas", " ago")
    page.screenshot("backups")
    page.begin("restore_backup")
    page.shows("dialog", f"will replace the disks of {DATABASE}")
    page.screenshot("restore")
    page.confirm("myweb")
    page.shows("#job-bar", "Restore myweb succeeded", seconds=SECONDS)
    database.wait_until_in_sync()
    assert database.shell("cat /data/note").strip() == "morning"
    page.go("storage")
    page.shows("[aria-label='Retained disks']", DATABASE)
    page.screenshot("storage")
    page.go("backups")
    page.click("[aria-label='Backup jobs'] a")
    page.shows("#facts", "succeeded", "root")
    page.screenshot("job")


def watch_a_power_cut_heal(page):
    samples.wait_for_state(page.cluster, "myweb", "running")
    # The disk of a stateless VM would be kept for the snapshot, which becomes a problem.
    page.cluster.agentctl(page.host, "snapshot", "delete", "myweb", "morning", "--yes")
    vm = vm_on_another_host(page)
    victim = page.cluster.host(vm["host"])
    with mail_subjects(page) as subjects:
        page.go("")
        victim.power_cut()
        page.shows("#wrong", f"{victim.name} is lost", "has been down since")
        for screen in (f"vm/{vm['name']}", "vms", "resource/myweb", f"host/{victim.name}",
                       "hosts", "backups", "storage", "jobs", "settings", ""):
            page.go(screen)
            page.wait_until(lambda: "Loading" not in page.text("main"), "the screen has loaded", 60)
            page.screenshot("failure-" + (screen.split("/")[0] or "overview"))
        page.wait_until(lambda: len(page.find(".host.ok .vms .ok")) == 4,
                        "all VMs run on the other hosts", SECONDS)
        page.screenshot("overview")
        page.wait_until(lambda: subjects, "the failure is mailed", SECONDS)
        page.cluster.boot(victim)
        page.shows("#headline", "Cluster healthy", seconds=SECONDS)
        page.wait_until(lambda: subjects[1:], "the recovery is mailed", SECONDS)
        quiet_until = time.monotonic() + QUIET_SECONDS
        look_at_the_graphs(page)
        page.cluster.agentctl(page.host, "snapshot", "create", "myweb", "morning")
        look_as_a_reader(page)
        time.sleep(max(0, quiet_until - time.monotonic()))
    failure, recovery = subjects
    assert f"{victim.name} is lost" in failure and "resolved" in recovery


def look_at_the_graphs(page):
    for kind, name in (("vm", DATABASE), ("host", page.host.name)):
        page.go(f"{kind}/{name}")
        page.wait_until(lambda: page.find(".usage canvas"), "the graphs are drawn")
        page.screenshot(kind)


def look_as_a_reader(page):
    page.load("reader")
    for screen, word in (("", "myweb"), ("vms", DATABASE), ("resource/myweb/snapshots", "morning"),
                         (f"vm/{DATABASE}/snapshots", "morning"), ("host/node1", "hypervisor"),
                         ("hosts", "leader"), ("storage", "morning"), ("backups", "not yet"),
                         ("editor", "Not allowed"), ("jobs", "Restore")):
        page.go(screen)
        page.shows("main", word)
        assert not page.find("[data-action], main button.button, .menu"), screen
    assert not page.text("#banners")
    page.screenshot("jobs")
    token = page.script("return sessionStorage.token")
    for request in ("POST /v1/resources/myweb/stop", "DELETE /v1/resources/myweb",
                    "POST /v1/hosts/drain", f"POST /v1/instances/{DATABASE}/console"):
        assert ask(page.url, request, token)[0] == 403


def change_the_settings(page):
    settings_steps.manage_a_token(page)
    settings_steps.invite_a_host(page)
    settings_steps.manage_a_network(page)
    settings_steps.run_the_doctor(page)


def run_a_web_site(page):
    watch_a_deployment(page)
    type_in_both_consoles(page)
    take_a_snapshot_and_a_backup(page)
    schedule_backups(page)
    download_note(page)
    settings_steps.use_the_vm_list(page)
    drain_a_host(page)
    restore_the_backup(page)
    watch_a_power_cut_heal(page)


# Each part also runs by itself, with -k.
@pytest.mark.parametrize("part", [
    change_the_settings, vm_steps.use_a_cloud_image, vm_steps.install_from_an_iso,
    vm_steps.change_and_clone_a_vm, run_a_web_site, settings_steps.follow_a_link_to_another_host])
def test_a_days_work(page, part):
    page.load("admin")
    part(page)

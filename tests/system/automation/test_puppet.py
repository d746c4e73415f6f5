"""Debian's Puppet and Ansible against a real cluster, with the module that agentctl generates.

The tests share one cluster and run in order. Those of the thesis' TORQUE manifest boot its VMs.
Most others declare stopped resources, or small VMs without services.
"""

import concurrent.futures
import json
import os
import re
import shutil
import subprocess
import textwrap

import pytest

from harness import enclosure, thesis
from harness.cluster import REPOSITORY, SOCKET
from harness.samples import TYPES, expect_failure, instances, resource, wait_for_state
from harness.vms import qemu_pids

UNCHANGED, CHANGED, FAILED = 0, 2, 4  # The statuses of `puppet apply --detailed-exitcodes`.
SECONDS = 300
TORQUE = (thesis.MANIFESTS / "torque.pp").read_text(encoding="utf-8")
ROLELESS_STOP = "%s {'%s': pool => ['155.210.155.70'], ensure => stopped }"


class Tools:
    """Runs Puppet and Ansible on the hosts. Each host has its own state and reports."""

    def __init__(self, cluster, directory):
        self.cluster, self.directory = cluster, directory
        self.modules = directory / "modules"
        cluster.agentctl(cluster.hosts[0], "--types", TYPES, "puppet-module",
                         self.modules / "cierzo")

    def run(self, host, *command):
        """Returns the exit status and the whole output."""
        home = self.directory / host.name
        home.mkdir(exist_ok=True)
        environment = {**os.environ, "HOME": str(home), "LC_ALL": "C.UTF-8",
                       "PATH": f"{self.cluster.programs}:{os.environ['PATH']}",
                       "CIERZO_SOCKET": SOCKET}
        done = subprocess.run([*host.enter, *map(str, command)], env=environment, text=True,
                              stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                              stderr=subprocess.STDOUT, timeout=SECONDS, check=False)
        print(done.stdout)
        return done.returncode, done.stdout

    def puppet(self, *arguments, host=None):
        host = host or self.cluster.hosts[0]
        state = [f"--{name}dir={self.directory / host.name / name}"
                 for name in ("var", "conf", "code", "public", "log", "run", "ssl")]
        return self.run(host, "puppet", *arguments, "--color=false",
                        f"--modulepath={self.modules}", *state)

    def apply(self, manifest, expected, *options, host=None):
        """Applies the text of a manifest, checks the status if one is expected, and returns the output."""
        host = host or self.cluster.hosts[0]
        file = self.directory / f"{host.name}.pp"
        file.write_text(manifest, encoding="utf-8")
        status, output = self.puppet("apply", "--detailed-exitcodes", *options, file, host=host)
        assert status in (expected if isinstance(expected, tuple) else (expected,)), output
        return output

    def agentctl(self, *arguments):
        return self.cluster.agentctl(self.cluster.hosts[0], "--types", TYPES, *arguments)

    def revisions(self, name):
        return [row["change"] for row in
                json.loads(self.agentctl("--output", "json", "describe", "--history", name))["revisions"]]

    def stored(self, name):
        """The attributes that `agentctl get` prints."""
        (by_name,) = json.loads(self.agentctl("--output", "json", "get", name)).values()
        return by_name[name]


@pytest.fixture(scope="module", name="cluster")
def thesis_hosts():
    """The thesis' hosts, with the files of its TORQUE manifest."""
    for program in ("puppet", "ansible"):
        assert shutil.which(program), "run: tests/install tests/system/automation/packages"
    directory = enclosure.scratch() / "puppet"
    directory.mkdir()
    with thesis.thesis_cluster("torque", directory) as created:
        created.start_agents()
        created.wait_until_online()
        yield created


@pytest.fixture(scope="module", name="tools")
def tools_fixture(cluster):
    return Tools(cluster, enclosure.scratch() / "puppet")


def test_noop_shows_the_plan_and_changes_nothing(cluster, tools):
    output = tools.apply(TORQUE, UNCHANGED, "--noop")
    assert "head: 155.210.155.73, image /var/tmp/lucid-tor1.img" in output
    assert re.search("Plan: .*mytorque-head-1", output)
    assert resource(cluster, "mytorque") is None


def test_all_hosts_apply_the_unchanged_manifest_at_once(cluster, tools):
    with concurrent.futures.ThreadPoolExecutor() as pool:
        outputs = list(pool.map(lambda host: tools.apply(TORQUE, (CHANGED, UNCHANGED), host=host),
                                cluster.hosts))
    assert any("Torque[mytorque]/ensure: created" in output for output in outputs)
    assert resource(cluster, "mytorque")["state"] == "running", "Puppet must wait for the VMs"
    assert tools.revisions("mytorque") == ["created"]
    assert len(qemu_pids()) == 4


def test_a_second_run_in_a_class_of_a_node_keeps_the_vms_and_their_scaling(cluster, tools):
    tools.agentctl("scale", "mytorque", "compute=2")
    cluster.wait_until(lambda: len(qemu_pids()) == 3, 60, "the surplus VM has stopped")
    wait_for_state(cluster, "mytorque", "running")
    before = qemu_pids()
    output = tools.apply(f"class batch {{\n{TORQUE}}}\nnode default {{ include batch }}", UNCHANGED)
    assert "Warning" not in output
    assert qemu_pids() == before and len(instances(cluster, "mytorque")) == 3
    assert tools.revisions("mytorque") == ["scaled", "created"]


def test_our_own_parser_points_to_the_module(cluster, tools):
    failed = expect_failure(cluster, cluster.hosts[0], "validate", tools.directory / "node1.pp")
    assert "`puppet apply` with Cierzo's module" in str(failed)


def test_the_older_attributes_declare_the_same_resource(tools):
    files = tools.directory / "puppet" / "modules" / "torque" / "files"
    manifest = textwrap.dedent(f"""
        torque {{'mytorque':
          ip_file  => '{files}/ip.yaml',
          img_file => '{files}/img.yaml',
          domain   => '{files}/template.xml',
          pool     => ['155.210.155.70'],
          ensure   => running,
          notify   => Exec['/bin/false'],
        }}
        exec {{ '/bin/false': refreshonly => true }}
        file {{
          '{files}/ip.yaml':
            content => ":head: 155.210.155.73\\n:compute:\\n- 155.210.155.177\\n- 155.210.155.178\\n- 155.210.155.175\\n";
          '{files}/img.yaml':
            content => ":head: /var/tmp/lucid-tor1.img\\n:compute:\\n- /var/tmp/lucid-tor2.img\\n- /var/tmp/lucid-tor3.img\\n- /var/tmp/lucid-tor4.img\\n";
        }}""")
    assert "ip.yaml], which does not exist yet" in tools.apply(manifest, UNCHANGED, "--noop")
    tools.apply(manifest, CHANGED)
    assert tools.revisions("mytorque") == ["scaled", "created"]


def test_ansible_finds_the_vms_by_resource_and_role(cluster, tools):
    inventory = REPOSITORY / "agent" / "package" / "ansible-inventory"
    status, output = tools.run(cluster.hosts[1], "ansible", "-i", inventory,
                               "mytorque:&role_head:&mytorque_head:&type_torque", "--one-line",
                               "-m", "debug", "-a", "msg={{ansible_host}}@{{cierzo_host}}")
    assert status == 0 and "WARNING" not in output
    assert re.findall(r'^(\S+) \| SUCCESS.*"msg": "(.*?)"', output, re.MULTILINE) == [
        ("mytorque-head-1", "155.210.155.73@node1")]


def test_puppet_resource_and_get_print_what_can_be_applied_again(tools):
    status, listed = tools.puppet("resource", "torque")
    listed = listed[listed.index("torque { 'mytorque':"):]
    assert status == 0 and "155.210.155.177-155.210.155.178" in listed
    tools.apply(listed, UNCHANGED)
    saved = tools.directory / "saved.yaml"
    saved.write_text(tools.agentctl("get", "mytorque"), encoding="utf-8")
    assert "mytorque: unchanged" in tools.agentctl("apply", "--no-wait", saved)


def test_no_run_deletes_a_disk_without_confirmation(cluster, tools):
    before = qemu_pids()
    output = tools.apply(TORQUE.replace("lucid-tor1", "lucid-tor2").replace(
        "ensure ", "delete_disks => true, ensure "), FAILED)
    assert "Puppet never confirms this" in output
    output = tools.apply("torque { 'mytorque': ensure => absent }", FAILED)
    assert "confirmation is required to delete mytorque and its disks" in output
    output = tools.apply("""resources { 'torque': purge => true }
                            Torque { delete_disks => true }
                            web { 'mytorque': ensure => absent, delete_disks => true }""", FAILED)
    assert "confirmation is required to delete mytorque and its disks" in output
    output = tools.apply("resources { 'torque': purge => true, noop => true }", UNCHANGED)
    assert "Torque[mytorque]/ensure: current_value 'running', should be 'absent'" in output
    assert qemu_pids() == before and tools.revisions("mytorque") == ["scaled", "created"]


def test_a_stop_manifest_needs_no_roles_and_a_confirmed_deletion_is_repeatable(cluster, tools):
    declared = tools.stored("mytorque")
    assert "ensure: stopped" in tools.apply(ROLELESS_STOP % ("torque", "mytorque"), CHANGED)
    assert not qemu_pids() and tools.stored("mytorque") == {**declared, "ensure": "stopped"}
    with_roles = re.sub(r"  vm_domain .*\n", "", TORQUE).replace("running", "stopped")
    assert "also removes the stored vm_domain" in tools.apply(with_roles, UNCHANGED, "--noop")
    absent = "torque { 'mytorque': ensure => absent, delete_disks => true }"
    assert "stopped and deleted; disks are retained" in tools.apply(absent, UNCHANGED, "--noop")
    assert tools.revisions("mytorque") == ["stopped", "scaled", "created"]
    with concurrent.futures.ThreadPoolExecutor() as pool:
        list(pool.map(lambda host: tools.apply(absent, (CHANGED, UNCHANGED), host=host),
                      cluster.hosts[:2]))
    assert resource(cluster, "mytorque") is None


@pytest.mark.parametrize("manifest, name", [("web-thesis.pp", "myweb"),
                                            ("appscale.pp", "myappscale")])
def test_the_other_manifests_of_the_thesis_are_stored_as_agentctl_stores_them(tools, manifest, name):
    """Their images are missing here, so no VM starts. acceptance/ boots them."""
    text = (thesis.MANIFESTS / manifest).read_text(encoding="utf-8")
    tools.apply("Web { wait => off } Appscale { wait => false }\n"
                f"node default {{ include site }} class site {{\n{text}}}", CHANGED)
    assert f"{name}: unchanged" in tools.agentctl("plan", thesis.MANIFESTS / manifest)
    if name == "myweb":
        assert "is stored as declared, but its state is" in tools.apply(text, UNCHANGED)
    tools.agentctl("delete", "--yes", name)


OWN = """
credentials { 'login':
  ensure => stopped,
  word   => %(word)s,
  node   => ['155.210.155.20', 'mini.qcow2'],
}
web { 'shop':
  ensure      => stopped,
  application => %(application)s,
  application_check => Sensitive('/%(token)s'),
  balancer    => ['155.210.155.21', 'mini.qcow2'],
  server      => ['155.210.155.22', 'mini.qcow2'],
  database    => ['155.210.155.23', 'mini.qcow2'],
  %(port)s
}
slurm { 'one': ensure => stopped, head => ['155.210.155.50', a], compute => ['155.210.155.51', a] }
sge { 'two': ensure => stopped, head => ['155.210.155.52', a], compute => ['155.210.155.53', a] }
generic { 'notes':
  ensure     => stopped,
  store      => { ips => '%(stores)s', image => 'mini.qcow2', stateful => true, count => undef },
  attributes => { stage => { ip => '155.210.155.29', image => 'mini.qcow2', after => store,
                             start => "echo ${facts['kernel']} \\u00e9\\u007f\\ntrue" } },
}
"""
FIRST = {"word": "Sensitive('first-secret')", "token": "first-secret", "port": "port => 8000,",
         "application": "Sensitive('serve --token first-secret')", "stores": "155.210.155.25-26"}


def test_a_removed_attribute_is_noticed_and_secrets_stay_out_of_reports(cluster, tools):
    output = tools.apply(OWN % FIRST, CHANGED, "--debug")
    assert tools.stored("notes")["stage"]["start"] == "echo Linux é\x7f\ntrue\n"
    second = OWN % {**FIRST, "word": "'other-secret'", "token": "other-secret", "port": "",
                    "application": "undef"}
    changed = tools.apply(second, CHANGED)
    for detail in ("port: 8000 -> 80", "word: changed", "application: changed",
                   "application_check: changed"):
        assert detail in changed
    assert "Generic[notes]" not in changed and "Warning" not in changed
    output += changed + tools.puppet("resource", "credentials")[1] + tools.agentctl("get", "login")
    assert output.count("(stored secret)") == 2
    written = [path for path in (tools.directory / "node1").rglob("*") if path.is_file()]
    assert any(path.name == "last_run_report.yaml" for path in written)
    for text in [output, cluster.log_tail(), *(path.read_text(errors="replace") for path in written)]:
        assert "first-secret" not in text and "other-secret" not in text
    saved = tools.directory / "saved.pp"
    saved.write_text(tools.agentctl("get", "--syntax", "puppet"), encoding="utf-8")
    assert tools.agentctl("apply", saved).count(": unchanged") == 5


def test_removing_a_stateful_vm_needs_confirmation(tools):
    fewer = OWN % {**FIRST, "stores": "155.210.155.25"}
    fewer = fewer[fewer.index("generic"):]
    assert "retention period: notes-store-2" in tools.apply(fewer, FAILED)
    assert tools.revisions("notes") == ["created"]
    tools.apply(fewer.replace("ensure ", "delete_disks => true, ensure "), CHANGED)


def test_a_lab_keeps_its_seats_unless_their_removal_is_confirmed(tools):
    lab = """lab { 'intro': ensure => stopped, roster => [%s], ips => '155.210.155.40-49',
                            image => 'mini.qcow2', roles => { desk => { start => 'true' } } }"""
    tools.apply(lab % "'ana', 'ben'", CHANGED)
    listed = tools.puppet("resource", "lab")[1]
    tools.apply(listed[listed.index("lab { 'intro':"):], UNCHANGED)
    assert "retention period: intro-desk-ana" in tools.apply(lab % "'ben'", FAILED)


def test_a_run_does_not_undo_autoscaling(cluster, tools):
    manifest = """generic { 'work':
      ensure => present,
      vm_mem => '128 MiB',
      worker => { ips => '155.210.155.31-33', image => 'mini.qcow2',
                  metrics => { run => 'echo load=2', interval => '1s' },
                  autoscale => { max => 2, metric => load, target => 1 } },
    }"""
    tools.apply(manifest, CHANGED)
    cluster.wait_until(lambda: len(instances(cluster, "work")) == 2, 120, "work has scaled out")
    wait_for_state(cluster, "work", "running")
    before = qemu_pids()
    tools.apply(manifest, UNCHANGED)
    assert qemu_pids() == before and len(before) == 2


def test_a_run_without_a_leader_fails_instead_of_finding_nothing(cluster, tools):
    for host in cluster.hosts[1:]:
        host.power_cut()
    cluster.wait_until(lambda: cluster.status(cluster.hosts[0])["local_view"], 60, "no leader")
    output = tools.apply("generic { 'work': ensure => absent, delete_disks => true }", FAILED)
    assert "leader" in output

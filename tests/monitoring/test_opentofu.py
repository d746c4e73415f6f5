"""OpenTofu manages a resource with the configuration of docs/guides/automation.md. No VM runs."""

import json
import re
import subprocess

import pytest

from harness.cluster import BUILD, REPOSITORY
from harness.waiting import wait_until

PORT = 7483
TOFU = BUILD / "opentofu"  # `tests/run monitoring` installs it.
CONFIGURATION = """\
host: {{id: 1, name: node1}}
listen: 127.0.0.1:7456
hosts: [{{id: 1, name: node1, address: "127.0.0.1:7456", key: "{key}"}}]
secret_key_file: {directory}/secret.key
hypervisor: test:///default
networks: [{{name: cluster, cidr: 10.77.0.0/16, bridge: br0, range: 10.77.1.1-10.77.1.250}}]
images: {directory}
state: {directory}
socket: {directory}/agent.sock
guard: {{require: false, shared_memory: {directory}/guard.shm}}
hooks: {directory}/hooks.d
types: [{types}]
http: {{listen: "127.0.0.1:{port}"}}
"""


def run(*command, expect=0, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=120, check=False,
                          **options)
    assert expect in (None, done.returncode), done.stdout + done.stderr
    return done


@pytest.fixture(name="agentctl")
def one_agent(tmp_path):
    """Starts an agent, and returns a function that runs agentctl."""
    def agentctl(*arguments, expect=0):
        return run(BUILD / "bin" / "agentctl", "--socket", tmp_path / "agent.sock", *arguments,
                   expect=expect)
    file = tmp_path / "agentd.yaml"
    file.write_text(CONFIGURATION.format(
        key=agentctl("keygen", tmp_path / "secret.key").stdout.strip(), directory=tmp_path,
        port=PORT, types=REPOSITORY / "resources" / "types"), encoding="utf-8")
    with open(tmp_path / "log", "wb") as log:
        agent = subprocess.Popen([BUILD / "bin" / "agentd", "--config", file], stdout=log,
                                 stderr=log)
    try:
        wait_until(lambda: agentctl("token", "list", expect=None).returncode == 0, 30,
                   "the agent leads")
        yield agentctl
    finally:
        agent.kill()
        agent.wait()


@pytest.fixture(name="tofu")
def initialized(agentctl, tmp_path):
    """Returns a function that runs tofu in a directory with the guide's configuration."""
    guide = (REPOSITORY / "docs" / "guides" / "automation.md").read_text(encoding="utf-8")
    (tmp_path / "main.tf").write_text(re.search(r"```hcl\n(.*?)```", guide, re.S)[1], "utf-8")
    # conda-forge files the provider under another publisher.
    mirror = tmp_path / "plugins" / "registry.opentofu.org" / "mastercard"
    mirror.mkdir(parents=True)
    run("cp", "-r", next(TOFU.glob("plugins/*/*/restapi")), mirror)
    token = agentctl("token", "create", "tofu", "--role", "operator", "--resource", "myweb")
    environment = {"HOME": str(tmp_path), "TF_VAR_api": f"http://127.0.0.1:{PORT}",
                   "TF_VAR_token": token.stdout.strip()}

    def tofu(command, *options, expect=0):
        return run(TOFU / "bin" / "tofu", command, "-no-color", "-input=false", *options,
                   cwd=tmp_path, env=environment, expect=expect)
    tofu("init", f"-plugin-dir={tmp_path / 'plugins'}")
    return tofu


def test_opentofu_creates_changes_and_destroys_a_resource(agentctl, tofu, tmp_path):
    def apply(text):
        (tmp_path / "web.yaml").write_text(text, encoding="utf-8")
        tofu("apply", "-auto-approve")
        tofu("plan", "-detailed-exitcode")  # The status 0 means that the plan is empty.

    web = (REPOSITORY / "manifests" / "examples" / "web.yaml").read_text(encoding="utf-8")
    web = web.replace("running", "stopped") + "    database_password: correct-horse\n"
    apply(web)
    assert "160 MiB" in agentctl("get", "myweb").stdout
    apply(web.replace("160 MiB", "192 MiB"))
    assert "192 MiB" in agentctl("get", "myweb").stdout

    agentctl("scale", "myweb", "server=1", "--no-wait")
    tofu("plan", "-detailed-exitcode")
    (tmp_path / "other.yaml").write_text(web.replace("160 MiB", "256 MiB"), encoding="utf-8")
    agentctl("apply", "--no-wait", tmp_path / "other.yaml")
    tofu("plan", "-detailed-exitcode", expect=2)
    apply(web.replace("160 MiB", "192 MiB"))
    assert "192 MiB" in agentctl("get", "myweb").stdout

    tofu("apply", "-auto-approve", "-replace=restapi_object.myweb")
    tofu("plan", "-detailed-exitcode")
    tofu("destroy", "-auto-approve")
    wait_until(lambda: not json.loads(agentctl("--output", "json", "status").stdout)["resources"],
               30, "the resource is gone")

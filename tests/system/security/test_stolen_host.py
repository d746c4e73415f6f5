"""`host remove --compromised` on a cluster from `cluster init`."""

import pytest

from harness import backups, samples
from harness.cluster import CommandFailed
from harness.joined import JoinedCluster
from harness.security import ask


def log_in(cluster, host):
    code = cluster.agentctl(host, "ui").split("/#code=")[1].split()[0]
    return ask(host, None, "/v1/login", {"code": code})[1]["token"]


def test_the_removal_of_a_stolen_host_ends_all_access():
    with JoinedCluster() as cluster:
        cluster.add_mini_image().form()
        first, second, stolen = cluster.hosts
        backups.add_repository(cluster, "nas", cluster.directory / "nas")
        samples.apply(cluster, first, "web: {shop: {ensure: stopped, database_password: hunter2hunter2, " + ", ".join(
            f"{role}: {{ip: 10.77.9.{number}, image: mini.qcow2}}"
            for number, role in enumerate(("balancer", "server", "database"), 1)) + "}}")
        tokens = [cluster.agentctl(first, "token", "create", name, "--role", "admin").strip() for name in ("a", "b")]
        invitation = cluster.agentctl(first, "host", "invite").strip()
        logins = [(host, log_in(cluster, host)) for host in (first, second)]
        for target in "/v1/cluster/recover", "/v1/host/reload-key", "/v1/host/cancel-migrations":
            for credential in tokens[0], logins[0][1]:  # A host that is cut off would not know of their revocation.
                status, answer = ask(first, credential, target, {})
                assert status == 403 and "control socket" in answer["error"], answer
        samples.apply(cluster, first, "generic: {lone: {ensure: running, vm_mem: 128 MiB, vm: {"
                      "ip: 10.77.9.9, image: mini.qcow2, stateful: true, disk_mode: local, pool: [node3]}}}")
        stolen.power_cut()
        cluster.wait_until(lambda: cluster.status(first)["hosts"][2]["state"] == "lost", 60, "the host is lost")
        assert "not confirmed by node3" in cluster.agentctl(first, "token", "revoke", "b")
        samples.expect_failure(cluster, first, "host", "remove", "node33", "--compromised")
        credentials = logins + [(host, tokens[0]) for host in (first, second)]
        assert [ask(*arguments)[0] for arguments in credentials] == [200] * 4

        refusal = samples.expect_failure(cluster, first, "host", "remove", "node3", "--compromised").errors
        output = cluster.agentctl(first, *refusal.rpartition("run: agentctl")[2].split())
        assert [ask(*arguments)[0] for arguments in credentials] == [401] * 4
        assert "repository nas" in output and "database_password of shop" in output, output
        assert "hunter2" not in output and "not confirmed" not in output
        assert ask(second, log_in(cluster, second))[0] == 200
        stolen.power_on()
        stolen.start_libvirtd()
        stolen.run("sh", "-c", "rm -r /etc/cierzo/agentd.yaml /etc/cierzo/*.key /var/lib/cierzo/state.db*")
        with pytest.raises(CommandFailed, match="token"):
            cluster.agentctl(stolen, "host", "join", "--no-start", invitation, seconds=120)

"""Makes the backup of docs/getting-started.md, and follows docs/guides/dead-host.md after a power cut."""

import re

from harness import backups, samples
from harness.guides import read_commands
from harness.joined import JoinedCluster
from harness.root_shell import run_as_root


def test_a_vm_whose_only_disk_is_on_a_dead_host_returns_from_its_backup():
    with backups.nas() as nas, JoinedCluster() as cluster:
        wiki = backups.Store(cluster.add_mini_image().form(), "wiki").apply("10.77.7.1", disk_mode="local")
        wiki.write("saved")
        dead = cluster.host(wiki.row()["host"])
        survivor = next(host for host in cluster.hosts if host is not dead)
        names = {"node2": dead.name, "myweb-database-1": "wiki-vm-1", "/mnt/nas/backups": str(nas / "backups")}

        def follow(page, heading):
            # Without a terminal, nobody could answer the confirmation.
            script = re.sub(r"(?m)^agentctl (host confirm-lost|host remove|backup restore) \S+$", r"\g<0> --yes",
                            read_commands(page, heading, names)[0])
            return run_as_root(cluster, survivor, script)

        def host_states():
            return {row["name"]: row["state"] for row in cluster.status(survivor).get("hosts", [])}

        follow("../getting-started", "Back up the VM")
        wiki.write("unsaved")
        cluster.agentctl(survivor, "set", "wiki", "protected=true", "backup.time_zone=Europe/Madrid")
        assert "time_zone: Europe/Madrid" in cluster.agentctl(survivor, "get", "wiki")
        dead.power_cut()
        cluster.wait_until(lambda: host_states().get(dead.name) == "lost", 30, f"{dead.name} is lost")

        follow("dead-host", "1. See what is down")
        follow("dead-host", "3. Confirm the loss")
        refused = samples.expect_failure(cluster, survivor, "host", "remove", dead.name, "--yes")
        assert "may have the only disks" in refused.errors and not wiki.hosts()
        for advice in (refused.errors, wiki.row()["reason"]):
            assert advice.index("agentctl backup restore wiki-vm-1") < advice.index("agentctl disk abandon")
        cluster.agentctl(survivor, "set", "wiki", "protected=false")
        follow("dead-host", "Restore a backup")
        assert wiki.read() == "saved"
        follow("dead-host", "The host is gone for good")
        assert dead.name not in host_states()
        # The other findings depend on the test computer, and may make the command fail.
        assert "if either of the 2 voters fails" in run_as_root(cluster, survivor, "agentctl doctor || true")


def test_a_verification_is_repeated_after_the_loss_of_its_host_and_a_protected_resource_is_copied():
    with JoinedCluster() as cluster:
        wiki = backups.Store(cluster.add_mini_image().form(), "wiki").apply("10.77.7.1")
        wiki.write("saved")
        wiki.wait_until_in_sync()
        backups.add_repository(cluster, "nas", str(cluster.directory / "nas"))
        backups.create(cluster, "wiki")
        cluster.agentctl(cluster.leader(), "set", "wiki", "protected=true")
        interrupted = backups.backup(cluster, "verify", "wiki", "--no-wait")["job"]["id"]
        dead = cluster.wait_until(
            lambda: next((host for host in cluster.hosts if "verify." in host.virsh("list", "--name")), None),
            backups.SECONDS, "the test VM runs")
        dead.power_cut()
        assert backups.ended(cluster, interrupted)["state"] == "failed"
        assert backups.backup(cluster, "verify", "wiki")["job"]["state"] == "succeeded"

        backups.backup(cluster, "restore", "wiki", "--as", "copy", "--first-address", "10.77.7.2", "--yes")
        assert backups.Store(cluster, "copy").read() == "saved"

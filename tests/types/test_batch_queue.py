"""A batch cluster's queue through a new image and a crash of its head."""

import re

import pytest

from harness import samples, thesis
from harness.batch_user import BatchUser
from harness.cluster import IMAGES, CommandFailed
from harness.guides import Guide
from harness.joined import JoinedCluster

SECONDS = 300
# The commands that submit a job which stays queued, and that list the queue.
COMMANDS = {
    "slurm": ("sbatch --hold --wrap true", "squeue --noheader --format %i"),
    "sge": ("echo true | qsub -h", "qstat | tail -n +3"),
    "torque": ("echo 'sleep 900' | /usr/local/sbin/qsub",
               "/usr/local/sbin/qstat | grep '^[0-9]'")}

# Slurm saves nothing for 5 s after it has saved its queue.
SUBMIT_AFTER_A_SAVE = """
saved() { stat -c %y /var/lib/slurm/slurmctld/job_state 2>/dev/null; }
submit() { su alice -c 'cd; sbatch --hold --wrap true'; }
before=$(saved)
submit
while [ "$(saved)" = "$before" ]; do sleep 0.1; done
submit; submit
kill -STOP $(pidof slurmctld)
"""


@pytest.fixture(name="guide")
def guide_with_one_node():
    with JoinedCluster(hosts=1) as cluster:
        guide = Guide(cluster.form(), "batch-clusters")
        guide.manifest.write_text(guide.manifest.read_text().replace(
            "10.77.3.11-10.77.3.12", "10.77.3.11"))
        yield guide


def agentctl(guide, *words):
    return guide.cluster.agentctl(guide.cluster.leader(), *words,
                                  seconds=SECONDS)


def on_head(guide, command):
    return agentctl(guide, "exec", "hpc-head-1", "--", "sh", "-c", command)


def start(guide, kind, image):
    """Starts the guide's batch cluster, and returns its user."""
    alice = BatchUser(guide.directory, "alice")
    agentctl(guide, "image", "import", "--sidecar", image)
    guide.change("slurm", kind)
    return alice


def submit(alice, kind):
    return int(re.search(r"\d+", alice.run(COMMANDS[kind][0]))[0])


def queued(alice, kind):
    listing = alice.run(COMMANDS[kind][1])
    return sorted(map(int, re.findall(r"(?m)^ *(\d+)", listing)))


@pytest.mark.parametrize("kind", COMMANDS)
def test_the_advice_of_the_refusal_keeps_the_queue(guide, kind):
    image = IMAGES / f"{kind}.qcow2"
    if kind == "torque":
        thesis.make_fake_image(kind, image, base_name="batch")
    alice = start(guide, kind, image)
    jobs = [submit(alice, kind) for _ in range(2)]
    agentctl(guide, "image", "import", "--sidecar", "--name", "new.qcow2",
             image)
    old, new = f"10, image: {kind}.qcow2", "10, image: new.qcow2"
    with pytest.raises(CommandFailed, match="empty the batch queue") as error:
        guide.change(old, new, "--yes")
    volumes = re.search("`(volumes: .*)`", str(error.value))[1]
    guide.change(new, f"{old}, {volumes}", "--yes")
    on_head(guide, "touch /data/old-root")
    if kind == "sge":  # The next image gives sgeadmin another ID.
        on_head(guide, "chown 999 /var/spool/gridengine/ "
                       "/var/spool/gridengine/spooldb/*")
    guide.change(old, new, "--yes")
    assert "old-root" not in on_head(guide, "ls /data")
    assert queued(alice, kind) == jobs
    assert submit(alice, kind) > max(jobs)


def test_an_event_names_the_jobs_that_slurm_loses_in_a_crash(guide):
    """The image is a user's, and not one for tests."""
    alice = start(guide, "slurm", IMAGES / "default" / "slurm.qcow2")
    options = on_head(guide, "cat /proc/cmdline")
    assert "mitigations" not in options and "nokaslr" not in options
    assert "ffffffff81000000" not in on_head(
        guide, "grep -m 1 ' _text$' /proc/kallsyms"), "KASLR is off"
    boot = on_head(guide, "cat /proc/sys/kernel/random/boot_id")
    printed = on_head(guide, SUBMIT_AFTER_A_SAVE)
    guide.cluster.leader().virsh("destroy", "hpc-head-1")
    accepted = set(map(int, re.findall(r"\d+", printed)))
    guide.cluster.wait_until(
        lambda: on_head(guide, "cat /proc/sys/kernel/random/boot_id") != boot,
        SECONDS, "the head has booted", poll=2)
    event = guide.cluster.wait_until(
        lambda: re.findall("Slurm has lost.*", agentctl(guide, "events"))[0],
        SECONDS, "the event is there", poll=2)
    samples.wait_for_state(guide.cluster, "hpc", "running", SECONDS)
    named = set(map(int, re.findall(r"(\d+) \(alice\)", event)))
    assert named and named == accepted - set(queued(alice, "slurm"))
    after = submit(alice, "slurm")
    assert after > max(accepted)

    agentctl(guide, "restart", "hpc-head-1")
    assert submit(alice, "slurm") == after + 1
    assert agentctl(guide, "events").count("Slurm has lost") == 1

    # The saved queue gets the version of a release that is too old.
    on_head(guide, "kill $(pidof slurmctld); while pidof slurmctld; do "
            "sleep 0.1; done; printf '\\1' | dd bs=1 seek=21 conv=notrunc "
            "of=/var/lib/slurm/slurmctld/job_state")
    advice = guide.cluster.wait_until(
        lambda: re.findall(
            "To empty it, run: agentctl (exec .* -delete)",
            samples.instances(guide.cluster, "hpc")["hpc-head-1"]["reason"]
        )[0], SECONDS, "the status explains the failure", poll=2)
    agentctl(guide, *advice.split())
    agentctl(guide, "retry", "hpc")
    samples.wait_for_state(guide.cluster, "hpc", "running", SECONDS)
    assert submit(alice, "slurm") > after + 1

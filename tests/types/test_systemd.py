"""The types' scripts on a standard Debian, where systemd runs the services and starts some at boot.
"""

import re

import pytest

from harness.waiting import wait_until
from booted import ADDRESS, Booted, Role

GRID_ENGINE = "export SGE_ROOT=/var/lib/gridengine SGE_CELL=default PATH=/usr/lib/gridengine:$PATH;"


@pytest.fixture(scope="module", name="guest")
def booted():
    """One system for all tests."""
    created = Booted("q-head-1")
    yield created
    created.close()


def output_of(guest, command):
    """Runs a command that must succeed, and returns its output."""
    status, text = guest.shell(command)
    assert status == 0, f"{command}: exit {status}: {text}"
    return text


def serves(role, start, check):
    """Starts a role twice, and checks that the second start restarts no unit."""
    assert role.run(start) == (0, "")
    assert role.run(check) == (0, "")
    units = "systemctl show -p Id,InvocationID --type=service '*'"
    before = output_of(role.guest, units)
    assert role.run(start) == (0, "")
    assert output_of(role.guest, units) == before


def test_existing_redis_data_survives_the_start_script(guest):
    output_of(guest, "systemctl start redis-server && redis-cli set goods 5 && redis-cli save")
    serves(Role(guest, "web", "database"), "database-start", "database-check")
    assert output_of(guest, "REDISCLI_AUTH='a secret of 32 characters, and 1' redis-cli get goods") == "5"


def test_a_web_site_is_served_and_stopped(guest):
    """The system has neither curl nor wget."""
    tiers = {name: Role(guest, "web", name) for name in ("database", "server", "balancer")}
    for name, role in tiers.items():
        serves(role, f"{name}-start", f"{name}-check")
    page = output_of(guest, "busybox wget -q -O - http://127.0.0.1/")
    assert re.search(r"^database: q-head-1, visit \d+$", page, re.MULTILINE), page
    for hangs, port in ((False, 8081), (True, 8082)):
        master = output_of(guest, "cat /run/nginx.pid")
        if hangs:
            output_of(guest, f"kill -STOP {master}")
        changed = Role(guest, "web", "balancer", application_port=str(port))
        assert changed.run("balancer-start") == (0, "")
        assert (output_of(guest, "cat /run/nginx.pid") != master) == hangs, \
            "nginx must be reloaded, and restarted only if it hangs"
        assert "502" in guest.shell("busybox wget -q -O - http://127.0.0.1/ 2>&1")[1]
    for name in ("balancer", "server", "database"):
        for _ in range(2):
            assert tiers[name].run(f"{name}-stop") == (0, "")
        assert tiers[name].run(f"{name}-check")[0] == 1


@pytest.fixture(name="database")
def mariadb(guest):
    """The database role with MariaDB instead of Redis, and quotes in its password."""
    output_of(guest, "systemctl stop redis-server; chmod a-x /usr/bin/redis-server")
    role = Role(guest, "web", "database", database_password="it's \\ \"it\"")
    serves(role, "database-start", "database-check")
    yield role
    output_of(guest, "systemctl stop mariadb; chmod a+x /usr/bin/redis-server")


def test_an_application_can_use_any_table_name(guest, database):
    client = f"MYSQL_PWD='it'\\''s \\ \"it\"' mariadb -N -u web -h {ADDRESS} web -e"
    output_of(guest, f"{client} 'CREATE TABLE visits (url TEXT, at TIMESTAMP, visitor TEXT)'")
    assert database.run("database-check") == (0, "")
    assert database.run("database-start") == (0, "")


def test_a_database_that_answers_slowly_is_healthy(guest, database):
    output_of(guest, "pkill -STOP -x mariadbd && systemd-run sh -c 'sleep 4; pkill -CONT -x mariadbd'")
    assert database.run("database-check") == (0, "")


def test_a_slowly_starting_database_is_not_interrupted(guest, database):
    directory = "/run/systemd/system/mariadb.service.d"
    output_of(guest, f"mkdir -p {directory}; printf '[Service]\\nExecStartPre=sleep 5\\n' >{directory}/slow.conf;"
              "systemctl daemon-reload; systemctl stop mariadb; systemctl start --no-block mariadb")
    begun = output_of(guest, "systemctl show -p InvocationID mariadb")
    assert database.run("database-start") == (0, "")
    assert output_of(guest, "systemctl show -p InvocationID mariadb") == begun
    output_of(guest, f"rm -r {directory}; systemctl daemon-reload")


def survives(node, scripts, daemon, send):
    """Checks that a job survives when its daemon is killed and restarted."""
    start, check, stop = scripts
    guest = node.guest
    output_of(guest, f"su worker -c 'cd /tmp; {send}'")
    job = wait_until(lambda: guest.shell("pgrep -f '^sleep 3000'")[1], 60, "the job runs")
    output_of(guest, f"kill -9 $(pidof {daemon})")
    wait_until(lambda: guest.shell(f"pgrep -x {daemon}")[0] == 1, 30, f"{daemon} has ended")
    assert node.run(check)[0] == 1
    assert node.run(start) == (0, "")
    assert node.run(check) == (0, "")
    assert output_of(guest, "pgrep -f '^sleep 3000'") == job
    for _ in range(2):
        assert node.run(stop) == (0, "")
    output_of(guest, "pkill -f '^sleep 3000'")


def test_grid_engine_jobs_survive_a_restart_of_the_node_daemon(guest):
    head, node = (Role(guest, "sge", name) for name in ("head", "compute"))
    serves(head, "head-start", "check")
    serves(node, "compute-start", "check")
    survives(node, ("compute-start", "check", "stop"), "sge_execd",
             f"{GRID_ENGINE} echo exec sleep 3000 | qsub -o /dev/null -j y")
    assert head.run("stop") == (0, "")


@pytest.fixture(name="grid_node")
def grid_engine_node(guest):
    """A started Grid Engine node, which has a head and no jobs."""
    head, node = (Role(guest, "sge", name) for name in ("head", "compute"))
    assert head.run("head-start") == (0, "")
    assert node.run("compute-start") == (0, "")
    guest.shell(f"{GRID_ENGINE} qdel -f -u worker")  # The jobs of earlier tests.
    wait_until(lambda: re.search(r" 0/0/1 +\d", guest.shell(f"{GRID_ENGINE} qstat -f")[1]), 120, "the node is idle")
    yield node
    assert node.run("stop") == (0, "")
    assert head.run("stop") == (0, "")
    guest.shell("pkill -9 -f '^sleep 3000'; pkill -9 '^sge_(shepherd|execd)'")


def submit_to_grid_engine(guest, options, state):
    """Submits a job that sleeps, and waits until qstat shows it in `state`."""
    output_of(guest, f"su worker -c 'cd /tmp; {GRID_ENGINE} echo exec sleep 3000 | qsub {options} -o /dev/null -j y'")
    wait_until(lambda: f" {state} " in guest.shell(f"{GRID_ENGINE} qstat -u worker")[1], 120,
               f"the job has the state {state}", logs=lambda: guest.shell(f"{GRID_ENGINE} qstat -f -u worker")[1])


def test_a_grid_engine_job_that_has_not_reached_its_node_runs_later(guest, grid_node):
    """The qmaster still sends jobs to a lost node. Such a job has never run, so `-r n` is no reason to delete it."""
    output_of(guest, "kill -STOP $(pidof sge_execd)")
    submit_to_grid_engine(guest, "-r n", "t")
    output_of(guest, "kill -9 $(pidof sge_execd)")
    wait_until(lambda: guest.shell("pgrep -x sge_execd")[0] == 1, 30, "sge_execd has ended")
    assert grid_node.run("compute-start") == (0, "")
    assert " worker " in output_of(guest, f"{GRID_ENGINE} qstat -u worker"), "the job was deleted"
    wait_until(lambda: guest.shell("pgrep -f '^sleep 3000'")[1], 600, "the qmaster has sent the job again")


def test_lost_grid_engine_jobs_are_requeued_by_a_repeated_start(guest, grid_node):
    """On a new disk, systemd starts the daemon before it knows its head. The first start script then fails."""
    submit_to_grid_engine(guest, "-r y", "r")
    wait_until(lambda: guest.shell("pgrep -f '^sleep 3000'")[1], 60, "the job runs")
    output_of(guest, "kill -9 $(pidof sge_execd sge_shepherd); pkill -9 -f '^sleep 3000';"
              "systemctl stop gridengine-exec; rm -r /var/spool/gridengine/execd/*;"
              "echo localhost >/var/lib/gridengine/default/common/act_qmaster; systemctl start gridengine-exec")
    output_of(guest, "chmod a-x /usr/lib/gridengine/qmod")
    status, text = grid_node.run("compute-start")
    output_of(guest, "chmod a+x /usr/lib/gridengine/qmod")
    assert status == 1 and "qmod -rj" in text, text
    assert grid_node.run("compute-start") == (0, "")
    wait_until(lambda: guest.shell("pgrep -f '^sleep 3000'")[1], 120, "the job runs again")


def test_slurm_jobs_survive_a_restart_of_the_node_daemon(guest):
    if len(output_of(guest, "cat /proc/self/cgroup").splitlines()) > 1:
        # Slurm does not support the hybrid cgroup hierarchy of this kernel, so force cgroup v1.
        output_of(guest,
                  "for name in freezer memory cpuset cpuacct; do mkdir -p /run/groups/$name &&"
                  " mount -t cgroup -o $name none /run/groups/$name || exit 1; done; printf "
                  "'CgroupPlugin=cgroup/v1\\nCgroupMountpoint=/run/groups\\n' >/etc/slurm/cgroup.conf")
    head, node = (Role(guest, "slurm", name) for name in ("head", "compute"))
    serves(head, "start", "check")
    serves(node, "start", "check")
    survives(node, ("start", "check", "stop"), "slurmd",
             'printf "#!/bin/sh\\nexec sleep 3000\\n" | sbatch -o /dev/null')
    assert head.run("stop") == (0, "")
    output_of(guest, "rm /var/lib/slurm/cierzo.nodes")
    status, text = node.run("start", CIERZO_NAMES_COMPUTE="", CIERZO_ADDRESSES_COMPUTE="")
    assert status == 1 and "slurmd: fatal: " in text, "the output must have slurmd's error"

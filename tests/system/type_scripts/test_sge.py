"""The sge type's drain, join and leave scripts, with fake Grid Engine clients.

tests/types/test_sge.py uses the real Grid Engine.
"""

import os
import subprocess

import pytest

from harness.type_scripts import default_variables, script_text

QUEUE = """\
queuename                      qtype resv/used/tot. np_load  arch          states
batch@q-compute-1              BIP   0/0/1          0.01     lx-amd64      {states}
"""
JOBS = """\
job-ID  prior   name  user    state submit/start at     queue               slots ja-task-ID
 7      0.5     long  worker  s     11/22/2026 09:39:04 batch@q-compute-1   1
 9      0.5     wide  worker  r     11/22/2026 09:39:04 batch@q-compute-1   1        1
 9      0.5     wide  worker  r     11/22/2026 09:39:04 batch@q-compute-1   1        2
"""
# Like the real qstat, the fake exits silently with status 1 if a node has no queue. `qmod -rj`
# removes only the jobs that can be rerun.
CLIENTS = {
    "qstat": """[ -e "$DIRECTORY/queues" ] || exit 1
case "$*" in
  -f*) cat "$DIRECTORY/queues" ;;
  "-s rs "*) cat "$DIRECTORY/jobs" ;;
  *) exit 2 ;;
esac""",
    "qmod": """echo "qmod $*" >>"$DIRECTORY/calls"
[ "$1" != -f ] || grep -v " $4 " "$DIRECTORY/jobs" >"$DIRECTORY/left"
[ "$1" != -f ] || mv "$DIRECTORY/left" "$DIRECTORY/jobs" """,
    "qdel": """echo "qdel $*" >>"$DIRECTORY/calls"; : >"$DIRECTORY/jobs" """,
    "qconf": """case "$*" in
  "-shgrp @cierzo") printf 'group_name @cierzo\\nhostlist %s\\n' "$(cat "$DIRECTORY/hosts")" ;;
  -sel | -sh) cat "$DIRECTORY/hosts" ;;
  *) echo "qconf $*" >>"$DIRECTORY/calls" ;;
esac"""}


@pytest.fixture(name="run")
def fixture_run(tmp_path):
    """A function that runs a script, and returns its (exit status, output, calls of the clients)."""
    def run(script, states, jobs="", hosts="q-compute-1", **instead):
        """`states` are those of the node's queue, or None without one. `instead` replaces clients.
        """
        for name, text in {**CLIENTS, **instead}.items():
            (tmp_path / name).write_text(f"#!/bin/sh\n{text}\n", encoding="utf-8")
            (tmp_path / name).chmod(0o755)
        if states is not None:
            (tmp_path / "queues").write_text(QUEUE.format(states=states), encoding="utf-8")
        (tmp_path / "jobs").write_text(jobs, encoding="utf-8")
        (tmp_path / "hosts").write_text(f"{hosts}\n", encoding="utf-8")
        calls = tmp_path / "calls"
        calls.write_text("", encoding="utf-8")
        # The script prepends its own PATH, where the test machine has no Grid Engine.
        done = subprocess.run(
            ["/bin/sh", "-c", script_text("sge", script)], cwd="/", timeout=60, text=True, check=False,
            stdout=subprocess.PIPE, env={
                **default_variables("sge"), "CIERZO_ROLE": "head",
                "PATH": f"{tmp_path}:{os.environ['PATH']}", "CIERZO_NAME": "q-compute-1",
                "CIERZO_MEMBER_NAME": "q-compute-1", "DIRECTORY": str(tmp_path)})
        return done.returncode, done.stdout, calls.read_text(encoding="utf-8").splitlines()
    return run


@pytest.fixture(name="drain")
def fixture_drain(run):
    return lambda *values, **named: run("compute-drain", *values, **named)


MARKED = ["qconf -aattr hostgroup hostlist q-compute-1 @cierzo_drained", "qmod -d *@q-compute-1"]


@pytest.mark.parametrize("states", ["", "au"])
def test_drain_marks_and_disables_the_node(drain, states):
    assert drain(states) == (0, "", MARKED)


@pytest.mark.parametrize("states", ["d", "dau"])
def test_drain_does_not_mark_a_node_that_an_administrator_disabled(drain, states):
    assert drain(states) == (0, "", [])


def test_drain_returns_at_once_and_lists_running_and_suspended_jobs(drain):
    assert drain("", JOBS) == (1, "waiting for running jobs: 7 9\n", MARKED)
    assert drain("d", JOBS) == (1, "waiting for running jobs: 7 9\n", [])
    assert drain("d") == (0, "", [])


def test_a_node_without_a_queue_has_no_jobs(drain):
    assert drain(None) == (0, "", [])


@pytest.mark.parametrize("client", ["qstat", "qmod", "qconf"])
def test_drain_fails_if_a_client_fails(drain, client):
    status, output, _ = drain("", **{client: "echo 'unable to reach qmaster'; exit 1"})
    assert status == 1 and "unable to reach qmaster" in output


def test_drain_fails_if_qstat_times_out(drain):
    status, output, calls = drain("", qstat="exit 124")
    assert (status, output, calls) == (1, "qstat -f: \n", [])


GONE = ["qconf -dattr hostgroup hostlist q-compute-1 @cierzo",
        "qconf -dattr hostgroup hostlist q-compute-1 @cierzo_drained",
        "qconf -de q-compute-1", "qconf -dh q-compute-1"]


def test_leave_removes_the_node_from_every_list(run):
    assert run("compute-leave", "d") == (0, "", ["qmod -d *@q-compute-1", *GONE])
    assert run("compute-leave", "d", hosts="q-compute-2") == (0, "", GONE[1:2]), \
        "a second leave must succeed"


def test_leave_reruns_or_deletes_the_jobs_of_the_node(run):
    again = ["qmod -d *@q-compute-1", "qmod -f -rj 7 9"]
    assert run("compute-leave", "", JOBS) == (0, "", [*again, "qdel -f 7", *GONE])


def test_leave_keeps_a_node_whose_jobs_cannot_be_removed(run):
    status, output, calls = run("compute-leave", "", JOBS, qdel="exit 1", qmod="exit 0",
                                sleep="exit 0")
    assert (status, calls) == (1, []) and "still on q-compute-1" in output and "7 9" in output


@pytest.mark.parametrize("client", ["qstat", "qmod", "qconf"])
def test_leave_fails_if_a_client_fails(run, client):
    status, output, calls = run("compute-leave", "",
                                **{client: "echo 'unable to reach qmaster'; exit 1"})
    assert status == 1 and "unable to reach qmaster" in output
    assert not set(calls) & set(GONE)


def test_join_fails_for_a_node_that_the_head_does_not_know(run):
    assert run("compute-join", "") == (0, "", [])
    assert run("compute-join", "", hosts="q-compute-11")[0] == 1

"""What the benchmarks on the bed share: the enclosure, the cluster, hypervisors, figures.

A benchmark measures one or more sets of programs (`--programs DIRECTORY`, repeated) on one cluster with
the same virtual machines, turn by turn, so that what else the machine does meets all of them alike.
The machines live through the change of agents.
"""

import argparse
import datetime
import json
import math
import os
import pathlib
import subprocess
import sys
import threading
import time

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(REPOSITORY / "tests" / "system"))

from harness import enclosure  # noqa: E402  (needs the path above)
from harness.vms import qemu_pids  # noqa: E402,F401  (for the benchmarks)
from harness.cluster import BUILD, IMAGES, Cluster  # noqa: E402

MANIFEST = REPOSITORY / "manifests" / "examples" / "web.yaml"
RESOURCE = "myweb"
UP_SECONDS = 240  # Four guests under emulation, on cores that are busy otherwise.

PLAIN = "plain"  # The name of a type without services, and of a resource of it.
PLAIN_TYPE = """\
type: plain
summary: virtual machines without services
roles:
  server: {count: 1..}
"""


def arguments(description):
    """A parser with what every benchmark takes."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--programs", action="append", type=pathlib.Path, metavar="DIRECTORY",
                        help="a directory with agentd and agentctl (default: build/bin); given again: "
                        "measured beside the first, in turns")
    parser.add_argument("--output", choices=("text", "json"), default="text")
    return parser


def run_enclosed(script, main, parser, prepare=None):
    """Runs `main(options)` inside an enclosure; outside of one builds and starts it there, after
    `prepare(options)`: an enclosure has no network to the world.
    """
    options = parser.parse_args()
    if not enclosure.inside():
        if prepare:
            prepare(options)
        build(options.programs)
        sys.exit(enclosure.run([enclosure.PYTHON, script, *sys.argv[1:]]))
    options.programs = [path.resolve() for path in options.programs or [BUILD / "bin"]]
    main(options)


def build(programs):
    """Images, and the programs of this repository where no others are given."""
    commands = [[str(REPOSITORY / "resources" / "images" / "build"), str(IMAGES)]]
    if not programs:
        commands += [["cmake", "--preset", "dev", "--log-level=WARNING"],
                     ["ninja", "-C", "build", "agentd", "cierzo-guard", "agentctl",
                      "election_simulation"]]
    for command in commands:
        subprocess.run(command, cwd=REPOSITORY, stdout=sys.stderr, check=True)


def plain_resource(directory, count, memory):
    """A type of machines without services, and a manifest of `count`: (directory of types, file)."""
    types = directory / "types"
    (types / PLAIN).mkdir(parents=True, exist_ok=True)
    (types / PLAIN / "type.yaml").write_text(PLAIN_TYPE, encoding="utf-8")
    manifest = directory / f"{PLAIN}.yaml"
    manifest.write_text(f"{PLAIN}:\n  {PLAIN}:\n    ensure: running\n    vm_mem: {memory}\n"
                        f"    server: {{ips: 10.77.2.1-10.77.2.{count}, image: mini.qcow2}}\n",
                        encoding="utf-8")
    return types, manifest


def start_web_cluster(programs):
    """A cluster of three hosts with the web example running."""
    cluster = Cluster(hosts=3, programs=programs)
    try:
        cluster.start_agents()
        cluster.agentctl(cluster.leader(), "apply", MANIFEST, seconds=UP_SECONDS)
        wait_until_running(cluster)
    except BaseException:
        cluster.close()
        raise
    return cluster


def use_programs(cluster, programs):
    """Goes on with other agents; the machines notice nothing."""
    if cluster.programs != programs:
        cluster.programs = programs
        for host in cluster.hosts:
            host.stop("agentd")
        cluster.start_agents()
    wait_until_running(cluster)


def wait_until_running(cluster):
    """Waits until everything runs and is well."""
    def settled():
        rows = [row for resource in cluster.status()["resources"] for row in resource["instances"]]
        return rows and all(row["state"] == "running" and row["health"] == "passing"
                            for row in rows)
    cluster.wait_until(settled, UP_SECONDS, "the cluster runs")


def percentile(values, share):
    """The value below which `share` (0 to 1) of the values lie, nearest rank."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


def seconds_of(text):
    """Seconds since the epoch of an RFC 3339 time, as events have it."""
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def log(text):
    """Progress, on stderr: stdout is the result's."""
    print(text, file=sys.stderr, flush=True)


def environment():
    """What the figures were measured on, in one line."""
    load = " ".join(f"{value:.1f}" for value in os.getloadavg())
    return f"{os.cpu_count()} cores, load average {load}"


def print_result(options, result, lines):
    """Prints the result: an object, or lines for people."""
    if options.output == "json":
        print(json.dumps(result, indent=1))
    else:
        print("\n".join(lines))


class Sections:
    """What a benchmark measures, part by part, within `--minutes` in all. What fails or hangs costs its
    own figures alone: there is a result in the end, which says what is lacking and why.
    """

    def __init__(self, options, lines):
        """`lines(result)`: for people."""
        self.result = {"environment": [environment()]}
        self.failed = False
        self._options, self._lines = options, lines
        self._end = time.monotonic() + 60 * options.minutes
        self._current, self._printed, self._print_lock = "the cluster", False, threading.Lock()
        self._timer = threading.Timer(60 * options.minutes, self._time_out)
        self._timer.daemon = True
        self._timer.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Prints the result, whatever came between."""
        self._timer.cancel()
        with self._print_lock:
            if self._printed:
                return
            self._printed = True
            self.result["environment"].append(environment())
            print_result(self._options, self.result, self._lines(self.result))
            sys.stdout.flush()

    def left(self):
        """Seconds."""
        return self._end - time.monotonic()

    def run(self, name, measure):
        """Keeps what `measure` returns, an object, or why there is nothing."""
        self._current = name
        log(f"== {name}; {self.left() / 60:.0f} min are left")
        try:
            self.result[name] = measure()
            log(f"   {self.result[name]}")
        except Exception as error:  # Whatever it is, the other parts can do without this one.
            log(f"   failed: {error}")
            self._record_problem(name, str(error).partition("\n")[0])

    def _record_problem(self, name, why):
        self.result[name], self.failed = {"problem": why}, True

    def _time_out(self):
        """Ends all of it: where something hangs nothing else would. With us the enclosure goes."""
        if self._current not in self.result:
            self._record_problem(self._current, f"was not done after {self._options.minutes:g} min in all")
        log(f"   {self._current}: the time is up")
        self.__exit__()
        os._exit(int(self.failed))


def minutes(parser, default):
    """Adds --minutes to a command line, for `Parts`."""
    parser.add_argument("--minutes", type=float, default=default,
                        help=f"in which it ends, with what it has measured by then ({default})")

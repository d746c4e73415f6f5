"""Shared code of the benchmarks: the enclosure, the cluster, statistics and output.

With several `--programs DIRECTORY` options, a benchmark alternates between the builds on the same
cluster, so that background load affects them equally. The VMs keep running meanwhile.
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

from harness import enclosure, samples  # noqa: E402  (needs the path above)
from harness.vms import qemu_pids  # noqa: E402,F401  (for the benchmarks)
from harness.cluster import BUILD, IMAGES, Cluster  # noqa: E402

RESOURCE = "myweb"
UP_SECONDS = 240  # Enough for four emulated guests on busy cores.

PLAIN = "plain"  # The name of a type without services, and of its resource.
PLAIN_TYPE = """\
type: plain
summary: VMs without services
roles:
  server: {count: 1..}
"""


def arguments(description):
    """Returns a parser with the options that every benchmark has."""
    parser = argparse.ArgumentParser(description=description)
    parser.add_argument("--programs", action="append", type=pathlib.Path, metavar="DIRECTORY",
                        help="directory with agentd and agentctl; repeat it to compare builds "
                             "(default: build/bin)")
    parser.add_argument("--output", choices=("text", "json"), default="text")
    return parser


def run_enclosed(script, main, parser, prepare=None):
    """Runs `main(options)` inside an enclosure.

    `prepare(options)` and the build run first, outside, because an enclosure has no network.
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
    """Builds the images, and the programs unless `programs` names others."""
    commands = [[str(REPOSITORY / "resources" / "images" / "build"), "--for-tests", str(IMAGES)]]
    if not programs:
        commands += [["cmake", "--preset", "dev", "--log-level=WARNING"],
                     ["ninja", "-C", "build", "agentd", "cierzo-guard", "agentctl",
                      "election_simulation"]]
    for command in commands:
        subprocess.run(command, cwd=REPOSITORY, stdout=sys.stderr, check=True)


def plain_resource(directory, count, memory, shutdown_timeout="5m"):
    """Writes a type without services and a manifest of `count` VMs. Returns both paths."""
    types = directory / "types"
    (types / PLAIN).mkdir(parents=True, exist_ok=True)
    (types / PLAIN / "type.yaml").write_text(PLAIN_TYPE, encoding="utf-8")
    manifest = directory / f"{PLAIN}.yaml"
    manifest.write_text(f"{PLAIN}:\n  {PLAIN}:\n    ensure: running\n    vm_mem: {memory}\n"
                        f"    server: {{ips: 10.77.2.1-10.77.2.{count}, image: mini.qcow2, "
                        f"shutdown_timeout: {shutdown_timeout}}}\n",
                        encoding="utf-8")
    return types, manifest


def start_web_cluster(programs):
    """Returns a cluster of three hosts that runs the web example, without standbys."""
    cluster = Cluster(hosts=3, programs=programs)
    try:
        cluster.start_agents()
        samples.apply(cluster, cluster.leader(), samples.small_web_example(), seconds=UP_SECONDS)
        wait_until_running(cluster)
    except BaseException:
        cluster.close()
        raise
    return cluster


def use_programs(cluster, programs):
    """Restarts the agents from another build. The VMs keep running."""
    if cluster.programs != programs:
        cluster.programs = programs
        for host in cluster.hosts:
            host.stop("agentd")
        cluster.start_agents()
    wait_until_running(cluster)


def wait_until_running(cluster):
    """Waits until every instance is running and healthy."""
    def settled():
        rows = [row for resource in cluster.status()["resources"] for row in resource["instances"]]
        return rows and all(row["state"] == "running" and row["health"] == "passing"
                            for row in rows)
    cluster.wait_until(settled, UP_SECONDS, "every instance is running and healthy")


def percentile(values, share):
    """Returns a percentile (`share` from 0 to 1) of the values, by nearest rank."""
    ordered = sorted(values)
    return ordered[max(0, math.ceil(share * len(ordered)) - 1)]


def seconds_of(text):
    """Converts an event's RFC 3339 time to seconds since the epoch."""
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


def log(text):
    """Prints progress on stderr, because stdout has the result."""
    print(text, file=sys.stderr, flush=True)


def environment():
    """Describes the test machine and its load in one line."""
    load = " ".join(f"{value:.1f}" for value in os.getloadavg())
    return f"{os.cpu_count()} cores, load average {load}"


def print_result(options, result, lines):
    """Prints `result` as JSON, or `lines` as text."""
    if options.output == "json":
        print(json.dumps(result, indent=1))
    else:
        print("\n".join(lines))


class Sections:
    """Runs the sections of a benchmark within a total of `--minutes`.

    A result is always printed. A section that fails or hangs has a `problem` instead of figures.
    """

    def __init__(self, options, lines):
        """`lines(result)` formats the text output."""
        self.result = {"environment": [environment()]}
        self.failed = False
        self._options, self._lines = options, lines
        self._end = time.monotonic() + 60 * options.minutes
        self._current, self._printed, self._print_lock = "setup", False, threading.Lock()
        self._timer = threading.Timer(60 * options.minutes, self._time_out)
        self._timer.daemon = True
        self._timer.start()

    def __enter__(self):
        return self

    def __exit__(self, *_):
        """Prints the result once, even after an exception."""
        self._timer.cancel()
        with self._print_lock:
            if self._printed:
                return
            self._printed = True
            self.result["environment"].append(environment())
            print_result(self._options, self.result, self._lines(self.result))
            sys.stdout.flush()

    def left(self):
        """Returns the remaining seconds."""
        return self._end - time.monotonic()

    def run(self, name, measure):
        """Records the object that `measure` returns, or its error."""
        self._current = name
        log(f"== {name} ({self.left() / 60:.0f} min left)")
        try:
            self.result[name] = measure()
            log(f"   {self.result[name]}")
        except Exception as error:  # The other sections can still run.
            log(f"   failed: {str(error) or repr(error)}")
            self._record_problem(name, str(error).partition("\n")[0] or repr(error))

    def _record_problem(self, name, why):
        self.result[name], self.failed = {"problem": why}, True

    def _time_out(self):
        """Prints the result and exits, even if a section hangs. The enclosure ends with the
        process.
        """
        if self._current not in self.result:
            self._record_problem(self._current,
                                 f"the time limit of {self._options.minutes:g} min was reached")
        log(f"   {self._current}: timed out")
        self.__exit__()
        os._exit(int(self.failed))


def minutes(parser, default):
    """Adds the option --minutes, for `Sections`."""
    parser.add_argument("--minutes", type=float, default=default,
                        help="time limit; a partial result is printed when it is reached "
                             f"(default: {default})")

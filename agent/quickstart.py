"""The quickstart demo. agent/quickstart starts it and has the usage text.

It builds the programs and images, then runs itself again in an enclosure (see
tests/system/harness/enclosure.py), which no process, namespace, mount or address can outlive. The
hosts are those of the system tests.
"""

import argparse
import datetime
import json
import os
import pathlib
import re
import shlex
import socket
import subprocess
import sys
import tempfile
import threading
import time
import urllib.error
import urllib.request

REPOSITORY = pathlib.Path(__file__).resolve().parents[1]
sys.path.insert(0, str(REPOSITORY / "tests" / "system"))

from harness import enclosure  # noqa: E402  (needs the path above)
from harness.cluster import BUILD, IMAGES, CommandFailed, Cluster  # noqa: E402
from harness.crowd import Crowd  # noqa: E402
from harness.port_forward import PortForward  # noqa: E402
from harness.writers import Visitors  # noqa: E402
from quickstart_batch import show_batch_cluster  # noqa: E402

QUICK_BUILD = "build/quick"
HOSTS = 3
MANIFEST = "manifests/examples/web.yaml"
RESOURCE = "myweb"
DATABASE = "myweb-database-1"
PAGE = "http://10.77.1.10/"  # The balancer's address in the manifest.
UP_SECONDS = 180  # Enough to boot and configure six emulated VMs on two slow cores.
RECOVERY_SECONDS = 180
PROGRESS_SECONDS = 15  # The shortest time between two lines about the build.
VISITS_BEFORE = 5  # Visits just before the power cut, which the database must not forget.
ROUTINE_REASONS = ("action_planned", "action_in_progress", "guest_booting")  # These repeat the state.


class Reporter:
    """Prints progress lines, each with the seconds since the demo started."""

    def __init__(self, stream):
        self.stream = stream
        self._color = stream.isatty() and "NO_COLOR" not in os.environ
        self._start = time.monotonic()

    def _colorize(self, code, text):
        return f"\033[{code}m{text}\033[0m" if self._color else text

    def heading(self, text):
        """Prints the title of the next step."""
        print(f"\n{self._colorize('1', text)}", file=self.stream, flush=True)

    def info(self, text, mark="   "):
        """Prints a progress line."""
        seconds = f"{time.monotonic() - self._start:7.1f} s"
        print(f"{self._colorize('2', seconds)} {mark} {text}", file=self.stream, flush=True)

    def success(self, text):
        """Prints a line marked "ok"."""
        self.info(text, self._colorize("32", "ok "))

    def failure(self, text):
        """Prints a line marked "ERR"."""
        self.info(text, self._colorize("31", "ERR"))

    def show(self, text):
        """Prints the output of a command or a web page verbatim."""
        for line in text.rstrip("\n").splitlines():
            print(f"            | {line}", file=self.stream, flush=True)


# Outside the enclosure: steps that need the network and whose results are kept.

def report_build(lines, reporter, clock=time.monotonic):
    """Turns ninja's status lines into an estimate of the remaining time, and shows all others."""
    start = reported = clock()
    for line in lines:
        status = re.match(r"\[(\d+)/(\d+)\] ", line)
        if not status:
            reporter.show(line)
        elif clock() - reported >= PROGRESS_SECONDS:
            reported = clock()
            done, total = map(int, status.groups())
            text = f"built {done} of {total}"
            if done >= total / 4:  # The first steps only generate sources, and are much faster.
                minutes = (reported - start) * (total - done) / done / 60
                text += f"; about {max(1, round(minutes))} min left"
            reporter.info(text)


def prepare(reporter, *, for_vms=True, image="web"):
    """Builds the programs. For VMs, it meanwhile builds the images, and probes KVM and QEMU."""
    reporter.heading(f"Building the programs{' and guest images' if for_vms else ''}, unless they are up to date")

    def run(*command):
        subprocess.run(command, cwd=REPOSITORY, stdout=reporter.stream, stdin=subprocess.DEVNULL,
                       check=True)
    # A current configuration stays, because tests/run may have added the tests to it.
    configured = REPOSITORY / QUICK_BUILD / "build.ninja"
    if not configured.exists() or configured.stat().st_mtime < (REPOSITORY / "CMakePresets.json").stat().st_mtime:
        run("cmake", "--fresh", "--preset", "quickstart", "--log-level=WARNING")
    # Without nice, the compilers could delay the probe's guest until KVM is taken for broken.
    with subprocess.Popen(["nice", "ninja", "-C", QUICK_BUILD, "agentd", "cierzo-guard", "agentctl"],
                          cwd=REPOSITORY, env={**os.environ, "NINJA_STATUS": "[%f/%t] "},
                          stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                          errors="replace") as ninja:
        progress = threading.Thread(target=report_build, args=(ninja.stdout, reporter))
        progress.start()
        try:
            if for_vms:
                run(str(REPOSITORY / "resources" / "images" / "build"), "--for-tests", str(IMAGES), "mini", image)
                probe = [enclosure.PYTHON, __file__, "--once", "--probe"]
                if status := enclosure.run(probe):
                    raise subprocess.CalledProcessError(status, probe)
            if status := ninja.wait():
                raise subprocess.CalledProcessError(status, ninja.args)
        finally:
            ninja.terminate()
            progress.join()
    reporter.success(f"the programs are in {QUICK_BUILD}/bin; they are not optimized, so do not install them")


def enter_enclosure(command):
    """Runs `command --inside FD...` in an enclosure, and returns its exit status.

    The descriptors listen on this computer's loopback address, one for each host. The user's
    browser has no other way into the enclosure's network.
    """
    listeners = [socket.create_server(("127.0.0.1", 0)) for _ in range(HOSTS)]
    descriptors = [listener.fileno() for listener in listeners]
    return enclosure.run([*command, "--inside", *map(str, descriptors)], descriptors=descriptors)


# Inside the enclosure.

class WebConsoles:
    """Connects the listeners of enter_enclosure() to the hosts' web consoles."""

    def __init__(self, cluster, descriptors):
        self._cluster = cluster
        self._ports = {host.name: PortForward(host, listener=socket.socket(fileno=one)).port
                       for host, one in zip(cluster.hosts, descriptors)}

    def print_link(self, host, *options):
        """Prints a one-time link that works on this computer. `options` are for `agentctl ui`."""
        port = self._ports[host.name]
        link = self._cluster.agentctl(host, "ui", "--url", f"http://127.0.0.1:{port}", *options)
        print(f"Web console of {host.name}: {link.strip()}\n"
              "The link works once, within 5 minutes. For a new one, type: ui\n"
              "If your browser is on another computer, first run there: "
              f"ssh -L {port}:127.0.0.1:{port} {socket.gethostname()}", flush=True)


def fetch():
    """Returns the web page from the load balancer. Raises OSError if it is unavailable."""
    with urllib.request.urlopen(PAGE, timeout=2) as answer:
        return answer.read().decode()


def served():
    """Returns the web page if all three tiers contributed to it, otherwise None."""
    try:
        page = fetch()
    except (OSError, urllib.error.URLError):
        return None
    complete = all(word in page for word in ("balancer: ", "server: ", "visit "))
    return page if complete else None


def visit_count(page):
    """The value of the database's visit counter on a served page."""
    return int(re.search(r"visit (\d+)", page)[1])


def instances(status):
    """Returns the instances of the demo resource by name."""
    for resource in status.get("resources", []):
        if resource["name"] == RESOURCE:
            return {instance["name"]: instance for instance in resource["instances"]}
    return {}


def resource_state(status):
    """Returns the state of the demo resource, or None if it does not exist yet."""
    return next((resource["state"] for resource in status.get("resources", [])
                 if resource["name"] == RESOURCE), None)


def seconds_of(text):
    """Converts the RFC 3339 time of an event to seconds since the epoch."""
    return datetime.datetime.fromisoformat(text.replace("Z", "+00:00")).timestamp()


class Demo:
    """The steps of the demo, in order. --output json prints `result`."""

    def __init__(self, cluster, reporter):
        self.cluster, self.reporter = cluster, reporter
        self.result = {"served": False}
        self._reported = {}  # The last printed state and host of each instance.

    def _follow(self, status):
        """Prints one line for each instance whose state or host has changed."""
        for name, instance in instances(status).items():
            now = (instance["state"], instance["host"])
            if now == self._reported.get(name):
                continue
            self._reported[name] = now
            where = f" on {instance['host']}" if instance["host"] else ""
            notable = instance["reason"] and instance["reason_code"] not in ROUTINE_REASONS
            why = f": {instance['reason']}" if notable else ""
            self.reporter.info(f"{name}: {instance['state']}{where}{why}")

    def _running(self):
        """Prints the progress. Returns the status once the resource is running."""
        status = self.cluster.status()
        self._follow(status)
        return resource_state(status) == "running" and status

    def _standbys(self):
        """Maps the instances that have standbys to the hosts of those, once all are ready."""
        standbys = {name: row["standby"] for name, row in instances(self.cluster.status()).items()
                    if row.get("standby")}
        return (all(standby["state"] == "ready" for standby in standbys.values())
                and {name: standby["host"] for name, standby in standbys.items()})

    def _status_table(self):
        leader = self.cluster.leader()
        self.reporter.info(f"$ agentctl status                    (on {leader.name})")
        self.reporter.show(self.cluster.agentctl(leader, "status"))

    def bring_up(self):
        """Starts the agents and waits until all three hosts are online."""
        how = {"kvm": "KVM", "qemu": "QEMU emulation, because KVM is not usable here"}
        self.reporter.heading("Starting a cluster of three hosts: node1, node2, node3")
        self.reporter.success("each host has its own network, mounts, processes and libvirtd; "
                              f"VMs run under {how[self.cluster.virtualization]}")
        self.cluster.start_agents()
        self.reporter.info("started agentd on each host; waiting for the leader election")
        self.reporter.success(f"{self.cluster.leader().name} is the leader")
        # The VMs are spread over several hosts only if those hosts are online at apply time.
        self.cluster.wait_until(
            lambda: {host["state"] for host in self.cluster.status()["hosts"]} == {"online"}, 30,
            "all hosts are online")

    def apply(self):
        """Applies the manifest and waits until the web page is served."""
        self.reporter.heading(f"Applying {MANIFEST}: a load balancer, two web servers and a database")
        self.reporter.show((REPOSITORY / MANIFEST).read_text(encoding="utf-8"))
        applied_at = time.monotonic()
        self.cluster.agentctl(self.cluster.leader(), "apply", "--no-wait", MANIFEST)
        self.reporter.info("a quorum has stored the manifest; the leader is starting the VMs")
        self.cluster.wait_until(self._running, UP_SECONDS, f"{RESOURCE} runs", poll=0.3)
        page = self.cluster.wait_until(served, 30, "the page is served", poll=0.2)
        self.result["served"] = True
        self.result["first_served_s"] = round(time.monotonic() - applied_at, 3)
        self.reporter.success(f"{PAGE} is up {self.result['first_served_s']:.1f} s after apply, "
                              "with a response from all three tiers:")
        self.reporter.show(page)
        self._status_table()
        self.reporter.info("The servers and the balancer keep no data, so an empty disk does them no harm.")
        self.reporter.info("The VMs prefer node1, because it comes first in the manifest's pool.")

    def move_leadership_to_the_database_host(self):
        """Makes sure that the leader runs the database, and that it can fail over at once."""
        def in_sync():
            disk = instances(self.cluster.status())[DATABASE]["replication"]
            return disk and disk["state"] == "in_sync" and disk
        disk = self.cluster.wait_until(in_sync, 60, "the database's replica is in sync")
        self.result["database_host"], self.result["replica_host"] = disk["primary"], disk["replica"]
        standbys = self.cluster.wait_until(self._standbys, UP_SECONDS, "the standbys are ready")
        self.reporter.heading("Choosing the worst host to fail: the leader, with the database")
        self.reporter.info(f"The database is stateful, so its disk on {disk['primary']} is "
                           f"replicated to {disk['replica']}.")
        self.reporter.info("A write is acknowledged only when both hosts have stored it.")
        for name, host in standbys.items():
            self.reporter.info(f"{name} has a standby on {host}: a booted VM without its address "
                               "or its data.")
        leader = self.cluster.leader()
        if leader.name != disk["primary"]:
            self.reporter.info(f"$ agentctl leader handover {disk['primary']}")
            self.reporter.show(self.cluster.agentctl(leader, "leader", "handover", disk["primary"]))
        self.cluster.wait_until(lambda: resource_state(self.cluster.status()) == "running", 30,
                                f"the leader reports {RESOURCE} as running")

    def _wait_for_visit(self, visits):
        """Prints the progress until a visitor gets the page, and returns that monotonic time.

        A single client would add its own timeouts and TCP's backoff to the outage.
        """
        with Visitors(self.cluster) as visitors:
            def visited():
                self._follow(self.cluster.status())
                return visitors.acknowledged.copy()
            times = self.cluster.wait_until(visited, RECOVERY_SECONDS, "the page is served", poll=0.3)
        self.reporter.success("the page is served")
        visits.extend(sorted(visitors.counts))  # These visits could otherwise hide lost ones.
        return min(times.values())

    def power_off_leader(self):
        """Powers off the leader's host and measures the failover."""
        visits = [visit_count(self.cluster.wait_until(served, 30, "the page is served", poll=0.2))
                  for _ in range(VISITS_BEFORE)]
        before = self.cluster.status()
        leader = self.cluster.host(before["leader"]["name"])
        lost = sorted(name for name, instance in instances(before).items()
                      if instance["host"] == leader.name)
        self.result["leader_before"] = leader.name
        self.reporter.heading(f"Cutting the power of {leader.name}, which is the leader and runs "
                              f"{', '.join(lost) or 'no VM'}")
        cut_time = time.time()  # Taken before the power cut, so no duration is understated.
        cut_at = leader.power_cut()
        self.reporter.info(f"{leader.name}: link is down and all processes are killed")

        def successor():
            now = self.cluster.status().get("leader")
            return now and now["name"] != leader.name and now["name"]
        after = self.cluster.wait_until(successor, 30, "another host is the leader", poll=0.02)
        self.result["leader_after"] = after
        self.reporter.success(f"{after} is the new leader")
        self.reporter.info(f"{leader.name} may only be cut off, so its VMs are unknown until it must have paused them.")
        self.reporter.info("Then the standbys take over. The other VMs first wait a few seconds for their host to return.")

        first_success = self._wait_for_visit(visits)

        def recovered():
            nonlocal first_success
            page = served()
            now = time.monotonic()
            if page is not None:
                visits.append(visit_count(page))
            if page is None:
                first_success = None
            elif first_success is None:
                first_success = now
                self.reporter.success("the page is served")
            status = self.cluster.status()
            self._follow(status)
            moved = instances(status)
            replaced = all(moved[name]["state"] == "running" and moved[name]["host"] != leader.name
                           for name in lost)
            return page if replaced and resource_state(status) == "running" else None
        page = self.cluster.wait_until(recovered, RECOVERY_SECONDS, f"{RESOURCE} runs again", poll=0.2)
        self._measure(cut_time, lost, first_success - cut_at)
        self.reporter.success("all VMs run again, and the page is:")
        self.reporter.show(page)
        self._check_visits(visits)
        self.result["database_host_after"] = instances(self.cluster.status())[DATABASE]["host"]
        self._status_table()
        self.reporter.info(f"{leader.name} is still off, so the status reports it, and that no further host may fail.")
        self.reporter.success(f"after the power cut, the cluster had a leader in {self.result['leaderless_ms'] / 1000:.1f} s "
                              f"and served the page in {self.result['served_again_s']:.1f} s")

    def _check_visits(self, visits):
        """Fails unless the visit counter rose with every page, from before the power cut until now."""
        before = visits[VISITS_BEFORE - 1]
        self.result["visits_before"], self.result["visits_after"] = before, visits[-1]
        for earlier, later in zip(visits, visits[1:]):
            if later <= earlier:
                raise RuntimeError(f"the visit counter went back from {earlier} to {later}")
        self.reporter.success(f"no data was lost: the visit counter rose from {before} to {visits[-1]}")

    def _measure(self, cut_time, lost, served_again):
        """Computes the timings from the event log, which is more exact than polling."""
        events = [event for event in self.cluster.events(self.cluster.leader())
                  if seconds_of(event["occurred_at"]) >= cut_time]

        def first(kind, subject, words=""):
            """Returns the seconds from the power cut to the first matching event."""
            return next(seconds_of(event["occurred_at"]) for event in events
                        if event["kind"] == kind and event["subject"] == subject
                        and words in event["message"]) - cut_time
        # The loss of the leader is an event of the same kind, with another message.
        self.result["leaderless_ms"] = round(
            1000 * first("leader", self.result["leader_after"], " leads"))
        self.result["replaced"] = lost
        self.result["replace_issued_ms"] = round(
            1000 * max((first("start", name) for name in lost), default=0))
        self.result["served_again_s"] = round(served_again, 3)


COMMANDS = """\
  page                      fetch the web page through the load balancer
  ui    ui node2            print a link to the web console, of any host or of node2
  cut node2                 cut the power of a host
  boot node2                power the host on again
  isolate node3             disconnect a host from the network; its guard pauses its VMs
  connect node3             reconnect the host
  on node3 agentctl status  run a command on a host
  exit                      stop and remove the cluster (also Ctrl-D or Ctrl-C)
Other commands are passed to agentctl, for example:
  status    host list    events    plan    type list
  stop myweb    start myweb    apply manifests/examples/web.yaml
  host drain node2    host undrain node2    disk list
  scale myweb server=1    exec myweb-balancer-1 -- killall nginx
The demo's guests run from memory. Only their /data directory is on a disk."""


def run_prompt(cluster, reporter, consoles):
    """Reads and runs commands until the end of the input."""
    import readline  # noqa: F401  pylint: disable=unused-import,import-outside-toplevel  (history)
    reporter.heading("The cluster is still running. Try these commands:")
    print(COMMANDS, end="\n\n")
    consoles.print_link(cluster.leader())
    isolated = set()
    while True:
        try:
            line = input("cierzo> ")
        except (EOFError, KeyboardInterrupt):
            print()
            return
        try:
            words = shlex.split(line)
            if words[:1] == ["agentctl"]:  # Hints can be pasted as they are.
                del words[0]
            if words == ["exit"]:
                return
            if words:
                run_prompt_command(cluster, words, isolated, consoles)
        except KeyboardInterrupt:
            print()  # Ctrl-C ends only the current command.
        except urllib.error.URLError as error:
            print(f"the page is unavailable: {error.reason}; try: status")
        except (CommandFailed, RuntimeError, OSError, LookupError, ValueError) as error:
            print(error)
        except StopIteration:
            print("unknown host; use node1, node2 or node3")


def run_prompt_command(cluster, words, isolated, consoles):
    """Runs one command of the prompt. `isolated` has the names of the disconnected hosts."""
    command, rest = words[0], words[1:]
    names_host = command in ("isolate", "connect", "on", "ui") and rest and rest[0][:1] != "-"
    if command == "page":
        print(fetch(), end="")
    elif command == "cut" and len(rest) == 1:
        host = cluster.host(rest[0])
        if host.powered:
            host.power_cut()
        isolated.discard(host.name)  # It boots with a new link.
        print(f"{host.name} is powered off")
    elif command == "boot" and len(rest) == 1:
        host = cluster.host(rest[0])
        if not host.powered:
            cluster.boot(host)
            cluster.wait_until(lambda: cluster.status(host), 30, f"the agent of {host.name} answers")
        print(f"{host.name} is up")
    elif names_host and not cluster.host(rest[0]).powered:
        print(f"{rest[0]} is powered off; try: boot {rest[0]}")
    elif command == "isolate" and len(rest) == 1:
        host = cluster.host(rest[0])
        cluster.switch.link(host.number, up=False)
        isolated.add(host.name)
        print(f"{host.name} is disconnected. libvirt does not report VMs that the guard has paused, "
              f"but ps shows them in state T:\n  on {host.name} ps -o state,comm -C qemu-system-x86")
    elif command == "connect" and len(rest) == 1:
        host = cluster.host(rest[0])
        cluster.switch.link(host.number, up=True)
        isolated.discard(host.name)
        print(f"{host.name} is connected")
    elif command == "on" and rest[1:2] == ["agentctl"]:
        subprocess.run(cluster.agentctl_command(cluster.host(rest[0]), *rest[2:]), check=False)
    elif command == "on" and len(rest) >= 2:
        subprocess.run([*cluster.host(rest[0]).enter, *rest[1:]], check=False)
    elif command == "ui" and names_host:
        consoles.print_link(cluster.host(rest[0]), *rest[1:])
    elif words == ["help"]:
        print(COMMANDS)
    else:
        powered = [host for host in cluster.hosts if host.powered]
        if not powered:
            print("all hosts are powered off; try: boot node1")
            return
        target = min(powered, key=lambda host: host.name in isolated)
        if command == "ui":
            consoles.print_link(target, *rest)
        else:
            subprocess.run(cluster.agentctl_command(target, *words), check=False)


def run_demo(options, reporter):
    """Runs the whole demo inside the enclosure. Returns the exit status."""
    demo = None
    try:
        with Cluster(hosts=HOSTS, failover_delay=None) as cluster:
            demo = Demo(cluster, reporter)
            try:
                demo.bring_up()
                if options.demo == "batch":
                    demo.result |= show_batch_cluster(cluster, reporter)
                else:
                    demo.apply()
                    demo.move_leadership_to_the_database_host()
                    demo.power_off_leader()
            except Exception:
                cluster.save_logs(BUILD / "logs" / "quickstart")
                reporter.failure("the hosts' logs are in build/logs/quickstart")
                raise
            reporter.heading("The demo succeeded.")
            if not options.once:
                run_prompt(cluster, reporter, WebConsoles(cluster, options.inside))
        reporter.success("the cluster is removed")
        return 0
    except KeyboardInterrupt:
        reporter.info("interrupted; the cluster is removed")
        return 130
    except Exception as error:  # pylint: disable=broad-except  (every failure is reported)
        reporter.failure(f"{error}")
        if demo is not None:
            demo.result["error"] = str(error).partition("\n---")[0]  # Without the logs.
        return 1
    finally:
        if options.output == "json" and demo is not None:
            print(json.dumps(demo.result), flush=True)


# Without an enclosure, where VMs cannot run.

def show_simulated_failover(crowd, reporter):
    """Deploys a VM on each host, and stops the leader. Returns the results for --output json."""
    reporter.heading("Starting three real agents on libvirt's test driver, which only simulates VMs")
    crowd.provide_image(crowd.hosts)
    crowd.start()
    crowd.deploy(HOSTS)
    leader = crowd.leader()
    reporter.success(f"{leader.name} is the leader")
    reporter.show(crowd.agentctl("status"))

    lost = sorted(name for name, host in crowd.placement().items() if host == leader.name)
    reporter.heading(f"Killing {leader.name}, which is the leader and runs {', '.join(lost)}")
    leader.kill()
    crowd.wait_until(lambda: crowd.leader() is not leader, "another host is the leader")
    successor = crowd.leader()
    reporter.success(f"{successor.name} is the new leader; it waits until {leader.name} must have fenced itself")
    crowd.wait_until(lambda: sum(host != leader.name for host in crowd.placement().values()) == HOSTS,
                     "all VMs run on the other hosts")
    reporter.success("all VMs run on the other hosts")
    reporter.show(crowd.agentctl("status"))
    return {"leader_before": leader.name, "leader_after": successor.name, "replaced": lost}


def run_demo_without_vms(options, reporter):
    """Runs the part of the demo that needs no privileges. Returns the exit status."""
    result = {"served": False, "obstacles": options.obstacles.splitlines()}
    try:
        with (tempfile.TemporaryDirectory(prefix="cierzo-") as directory,
              Crowd(HOSTS, voters=HOSTS, directory=pathlib.Path(directory)) as crowd):
            result |= show_simulated_failover(crowd, reporter)
    except KeyboardInterrupt:
        return 130
    except Exception as error:  # pylint: disable=broad-except  (every failure is reported)
        reporter.failure(f"{error}")
        result["error"] = str(error)
        return 1
    finally:
        if options.output == "json":
            print(json.dumps(result), flush=True)
    reporter.heading("The election and the failover succeeded. NOT RUN: real VMs, the web site, Slurm, disk "
                     "replication and the web console, because:")
    reporter.show(options.obstacles)
    return 0


def main():
    """Builds and enters the enclosure, or runs the demo if already inside. Returns the exit status."""
    parser = argparse.ArgumentParser(prog="agent/quickstart")
    parser.add_argument("--once", action="store_true")
    parser.add_argument("--demo", choices=["web", "batch"], default="web")
    parser.add_argument("--output", choices=["text", "json"], default="text")
    parser.add_argument("--inside", type=int, nargs=HOSTS, help=argparse.SUPPRESS)
    parser.add_argument("--probe", action="store_true", help=argparse.SUPPRESS)
    parser.add_argument("--obstacles", default="", help=argparse.SUPPRESS)  # From tests/preflight.
    options = parser.parse_args()
    options.once |= options.demo == "batch"  # That demo ends by stopping its resource.
    if options.probe:
        Cluster(hosts=1).close()  # The results of its probes stay in build/cache.
        return 0
    if options.output == "json" and not options.once:
        parser.error("--output json requires --once")
    reporter = Reporter(sys.stderr if options.output == "json" else sys.stdout)
    if not sys.stdin.isatty() and not options.once:
        options.once = True
        reporter.info("standard input is not a terminal, so --once is implied")
    if options.inside:
        return run_demo(options, reporter)
    try:
        prepare(reporter, for_vms=not options.obstacles, image="slurm" if options.demo == "batch" else "web")
    except subprocess.CalledProcessError as error:
        print(f"quickstart failed: {' '.join(error.cmd)} exited with status {error.returncode}",
              file=sys.stderr)
        return 2
    except KeyboardInterrupt:
        return 130
    if options.obstacles:
        return run_demo_without_vms(options, reporter)
    return enter_enclosure([enclosure.PYTHON, __file__, *sys.argv[1:]])


if __name__ == "__main__":
    sys.exit(main())

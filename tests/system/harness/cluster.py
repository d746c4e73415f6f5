"""A cluster of hosts on one switch, each with a libvirtd, an agent, keys and a configuration.

    with Cluster(hosts=3) as cluster:
        cluster.start_agents()
        cluster.wait_until_online()
        cluster.agentctl(cluster.host(1), "apply", "manifests/examples/web.yaml")

A cluster must run inside an enclosure, and writes to the enclosure's scratch directory. Images,
QEMU's capabilities and the result of the KVM probe are cached in build/.
"""

import contextlib
import json
import os
import shutil
import signal
import subprocess

from . import enclosure, kernel, virtualization
from .host import Host
from .loop_disk import LoopDisk
from .network import Network, Switch, run
from .waiting import SLOWDOWN, wait_until

REPOSITORY = enclosure.REPOSITORY
BUILD = REPOSITORY / "build"
PROGRAMS = BUILD / os.environ.get("CIERZO_PROGRAMS", "bin")  # The quickstart and tests/run set it.
# A restarted agent must be back within the host lease, also if a sanitizer slows it down.
TIMING = ("profile: default" if SLOWDOWN == 1
          else f"leader_lease: {500 * SLOWDOWN}ms, host_lease: {2 * SLOWDOWN}s")
PREVIOUS = BUILD / "previous"  # The old build that tests/upgrade/previous provides.
IMAGES = BUILD / "images"
CACHE = BUILD / "cache"
AGENT_PORT = 7400
SOCKET = "/run/cierzo/agent.sock"
NO_LEADER = 4  # agentctl's exit status when there is no leader.
SHUTDOWN_SECONDS = 180  # The limit for a host to hand its VMs over.


def outcomes(rows):
    """Maps each name in agentctl's JSON list of changes to its outcome."""
    return {row["name"]: row["change"] for row in rows}


def agent_addresses(addresses):
    """The YAML of one or several addresses with the agent's port."""
    full = [f"{address}:{AGENT_PORT}" for address in addresses]
    return json.dumps(full if len(full) > 1 else full[0])


class CommandFailed(RuntimeError):
    """agentctl exited with a nonzero `status`. `output` is its stdout and `errors` its stderr."""

    def __init__(self, arguments, done):
        words = " ".join(str(argument) for argument in arguments)
        super().__init__(f"agentctl {words}: exit {done.returncode}\n{done.stdout}{done.stderr}")
        self.status, self.output, self.errors = done.returncode, done.stdout, done.stderr


class Cluster:
    """A number of powered hosts whose libvirtd runs. The agents are not started.

    programs    the directory with agentd, agentctl and cierzo-guard
    types       directories with types, in addition to the built-in ones
    network     the addresses of hosts and VMs
    memory      the capacity of each host for VMs
    cpus        the number of vCPUs that each host offers
    own         additional private directories of each host; see Host
    timing      the content of `timing` in agentd.yaml
    failover_delay  its value under pytest. None keeps the default, as all other programs do
    voters      the number of voters, counted from node1 (default: all hosts)
    settings    additional lines of agentd.yaml
    policy      maps keys to values for `agentctl cluster set`, which start_agents runs once
    fences      maps a host's number to its `fence` setting, in YAML
    outside     the numbers of hosts that the other hosts' configurations omit
    witnesses   the numbers of the witnesses
    disk_space  gives each host's VM disks a tmpfs of this size, such as "512M"
    loop_disks  gives each host's VM disks a file system that can hang: ext4, or "xfs". See hardware.py
    loop_state  with loop_disks, gives the rest of the state directory one too; see Host.power_loss
    state_disks "ext4" or "xfs" for each host, which gets 1 GiB of it for its state and disks
    links       the number of cluster links, 1 or 2. The configuration lists `listed_links` of them
    accelerator the setting `virtualization` (default: KVM if it boots a guest, or else emulation)
    probed      False starts each libvirtd without its cache of QEMU's capabilities
    """

    def __init__(self, hosts=3, programs=PROGRAMS, images=IMAGES, types=(),
                 network=Network(), memory="2 GiB", own=None, timing=TIMING,
                 voters=None, settings="", fences=None, outside=(), witnesses=(),
                 disk_space=None, links=1, cpus=8, accelerator=None, probed=True,
                 failover_delay="0s", loop_disks=False, state_disks=(), loop_state=False,
                 policy=None):
        self.programs = programs
        self.types = [REPOSITORY / "resources" / "types", *types]
        self.network = network
        self.memory, self.cpus = memory, cpus
        self.timing = timing
        if failover_delay and "PYTEST_CURRENT_TEST" in os.environ:
            self.timing += f", failover_delay: {failover_delay}"
        self.voters = voters or hosts
        self.settings = settings
        self._unset_policy = dict(policy or {})
        self.fences = fences or {}
        self.outside, self.witnesses = set(outside), set(witnesses)
        self.images = images
        if not (images / "mini.qcow2").exists():  # An enclosure has no network to build them with.
            raise RuntimeError(f"no images: run resources/images/build --for-tests {images} first")
        self.virtualization = accelerator or virtualization.probe(images,
                                                                  CACHE / "virtualization.json")
        self.directory = enclosure.scratch() / "hosts"
        self.directory.mkdir()
        self.switch = Switch(network, links)
        self.listed_links = links
        if not kernel.has_kernel():
            own = {**(own or {}), **kernel.kernel_mounts(IMAGES, CACHE)}
        self.hosts = [Host(number, self.directory / f"node{number}", self.switch, own)
                      for number in range(1, hosts + 1)]
        self._keys = {}
        self.previous = set()  # The names of hosts that run the old build in PREVIOUS.
        self.has_run_previous = False  # Its responses can differ from those of this build.
        self.restarting = set()  # The hosts whose new agents wait_until_online() has yet to ask.
        self._mounts = []
        try:
            for host in self.hosts:
                disks = host.directory / "cierzo" / "state" / "disks"
                if loop_state:
                    (host.directory / "state-drive").mkdir()
                    host.file_systems.append(LoopDisk(host.directory / "state-drive", disks.parent))
                if loop_disks:
                    host.loop_disk = LoopDisk(host.directory, disks,
                                              "xfs" if loop_disks == "xfs" else "ext4")
                elif state_disks:
                    host.loop_disk = LoopDisk(host.directory, disks.parent,
                                              state_disks[host.number - 1], "1G")
                elif disk_space:
                    disks.mkdir(parents=True)
                    run("mount", "-t", "tmpfs", "-o", f"size={disk_space}", "tmpfs", str(disks))
                    self._mounts.append(disks)
                host.file_systems += filter(None, [host.loop_disk])
                host.power_on()
                if probed:
                    host.share_capabilities(CACHE / "emulators")
                host.start_libvirtd(wait=False)
            for host in self.hosts:
                host.wait_for_libvirtd()
        except BaseException:
            self.close()
            raise

    def __enter__(self):
        return self

    def __exit__(self, failure=None, *_):
        try:
            # The hook in fixtures.py comes too late for a cluster that a test makes itself.
            if failure and (test := os.environ.get("PYTEST_CURRENT_TEST")):
                self.save_logs(BUILD / "logs" / test.rpartition("::")[2].rpartition(" ")[0])
            undescribed = [line for log in self.directory.glob("*/log/agentd*.log")
                           for line in log.read_bytes().splitlines()
                           if b"differs from the OpenAPI document" in line]
        finally:
            self.close()
        assert self.has_run_previous or not undescribed, undescribed

    def close(self):
        """Powers off all hosts, and removes the switch and the hosts' disks."""
        for host in self.hosts:
            if host.powered:
                host.power_cut()
            for disk in reversed(host.file_systems):
                disk.close()
        self.switch.close()
        while self._mounts:
            run("umount", "--lazy", str(self._mounts.pop()))
        shutil.rmtree(self.directory, ignore_errors=True)

    def host(self, which):
        """Returns the host with this number or name."""
        return next(host for host in self.hosts if which in (host.number, host.name))

    # Agents

    def programs_of(self, host):
        """The directory of the programs that are installed on this host."""
        return PREVIOUS / "build" / "bin" if host.name in self.previous else self.programs

    def configuration(self, host):
        """The text of a host's agentd.yaml."""
        types = list(self.types)
        if host.name in self.previous:
            types[0] = PREVIOUS / "resources" / "types"
        members = "\n".join(
            f"  - {{id: {other.number}, name: {other.name}, "
            f"voter: {str(other.number <= self.voters).lower()},\n"
            f"     witness: {str(other.number in self.witnesses).lower()},\n"
            f'     address: {agent_addresses(other.addresses[:self.listed_links])},'
            f' key: "{self.key(other)}"'
            + (f",\n     fence: {self.fences[other.number]}" if other.number in self.fences else "")
            + "}"
            for other in self.hosts if other is host or other.number not in self.outside)
        # Retained disks must not depend on the free space of the test machine. An agentd from
        # another build may be too old for the setting, and would reject it.
        use_default = self.programs_of(host) == PROGRAMS and "retention:" not in self.settings
        retention = "retention: {min_free: 0}" if use_default else ""
        return f"""\
host: {{id: {host.number}, name: {host.name}}}
listen: {agent_addresses(host.addresses)}
hosts:
{members}
secret_key_file: {host.directory}/cierzo/secret.key
hypervisor: qemu:///system
virtualization: {self.virtualization}
images: {self.images}
networks:
  - {{name: cluster, cidr: {self.network.cidr}, bridge: br0,
     gateway: {self.network.control}}}
capacity: {{memory: {self.memory}, cpus: {self.cpus}}}
state: {host.directory}/cierzo/state
socket: {SOCKET}
timing: {{{self.timing}}}
types: [{", ".join(str(directory) for directory in types)}]
{retention}
{self.settings}
"""

    def replace_hardware(self, host):
        """Erases the state and the key of a host, as on a new server. Its agent must be stopped."""
        shutil.rmtree(host.directory / "cierzo")
        (host.directory / "cierzo").mkdir()
        del self._keys[host.name]

    def key(self, host):
        """Returns the host's public key. The first call generates the key pair."""
        if host.name not in self._keys:
            secret = host.directory / "cierzo" / "secret.key"
            self._keys[host.name] = run(str(self.programs / "agentctl"), "keygen",
                                        str(secret)).strip()
        return self._keys[host.name]

    def start_agent(self, host):
        """Starts a host's agent. The state of an earlier run is kept."""
        file = host.directory / "cierzo" / "agentd.yaml"
        file.write_text(self.configuration(host), encoding="utf-8")
        (host.directory / "cierzo" / "state").mkdir(exist_ok=True)
        self.has_run_previous |= host.name in self.previous
        self.start_guard(host)
        host.start("agentd", *host.clock, self.programs_of(host) / "agentd", "--config", file)

    def start_guard(self, host):
        """Starts a host's guard unless it is running. Like systemd, callers do so before the agent.
        """
        if "guard" not in host.daemons or host.daemons["guard"].ended():
            host.start("guard", *host.clock, self.programs_of(host) / "cierzo-guard")

    def start_agents(self):
        """Starts the agents of all hosts that have power and no agent."""
        for host in self.hosts:
            if host.powered and "agentd" not in host.daemons:
                self.start_agent(host)
        self.set_initial_policy()

    def set_initial_policy(self):
        """Waits for a leader and stores the `policy`, unless it is empty or has been stored."""
        if self._unset_policy:
            self.agentctl(self.leader(), "cluster", "set", "--yes",
                          *(f"{key}={value}" for key, value in self._unset_policy.items()))
            self._unset_policy = {}

    def boot(self, host):
        """Powers a host on, and starts its libvirtd, guard and agent."""
        host.power_on()
        host.start_libvirtd()
        self.start_agent(host)

    def shut_down(self, host, *options):
        """Shuts a host down as systemd does on `poweroff`, and returns agentctl's output.

        `options` are those of `agentctl host handover`. If that command fails, the host still goes
        off, and CommandFailed is raised afterward.
        """
        try:
            return self.agentctl(host, "host", "handover", *options, seconds=SHUTDOWN_SECONDS)
        finally:
            for name in ("agentd", "guard", "libvirtd"):
                if name in host.daemons:
                    host.stop(name)
            host.power_cut()

    def restart_agent(self, host, number=signal.SIGTERM):
        """Stops the agent with a signal (SIGKILL simulates a crash) and starts it again."""
        host.stop("agentd", number)
        self.start_agent(host)
        self.restarting.add(host)

    def restart_ended_agents(self):
        """Restarts the agents that have exited, as systemd would. A guard kills a hung agent."""
        for host in self.hosts:
            if "agentd" in host.daemons and host.daemons["agentd"].ended():
                self.start_agent(host)

    # Queries

    def agentctl_command(self, host, *arguments):
        """Returns the command line that runs agentctl on a host."""
        types = [word for directory in self.types[1:] for word in ("--types", directory)]
        return [*host.enter, str(self.programs_of(host) / "agentctl"), "--socket", SOCKET,
                *[str(argument) for argument in (*types, *arguments)]]

    def agentctl(self, host, *arguments, seconds=60):
        """Runs agentctl on a host and returns its stdout. Raises CommandFailed on failure."""
        command = self.agentctl_command(host, *arguments)
        done = subprocess.run(command, capture_output=True, text=True, timeout=seconds * SLOWDOWN,
                              check=False)
        if done.returncode != 0:
            raise CommandFailed(arguments, done)
        return done.stdout

    def status(self, host=None):
        """Returns the JSON of `agentctl status`, from `host` or from the first host that answers.

        Without a leader the result is that host's local view, which has no `leader`.
        """
        error = None
        for candidate in [host] if host else self.hosts:
            if candidate.powered and (host or "agentd" in candidate.daemons):
                try:
                    return json.loads(self.agentctl(candidate, "--output", "json", "status",
                                                    seconds=10))
                except CommandFailed as caught:
                    if caught.status == NO_LEADER:
                        return json.loads(caught.output)
                    error = caught
                except (subprocess.TimeoutExpired, ValueError) as caught:
                    error = caught
        raise RuntimeError(f"no agent answers: {error}")

    def leader(self):
        """Waits until there is a leader, and returns its host."""
        def named():
            leader = self.status().get("leader") or {}
            return leader.get("name") and self.host(leader["name"])
        return self.wait_until(named, 30, "a leader is elected")

    def make_leader(self, host):
        """Hands the leadership over to a host, unless it has it."""
        if (leader := self.leader()) is not host:
            self.agentctl(leader, "leader", "handover", host.name)
        self.wait_until(lambda: self.leader() is host, 30, f"{host.name} is the leader")

    def wait_until_online(self):
        """Waits until a leader reports every host as online.

        A restarted agent is asked itself, because the leader may not have missed the old one yet.
        """
        def online(asked):
            status = self.status(asked)
            return not status["local_view"] and all(row["state"] == "online"
                                                    for row in status["hosts"])
        self.wait_until(lambda: all(map(online, self.restarting or [None])), 60, "all hosts are online")
        self.restarting.clear()

    def events(self, host):
        """`agentctl events` as a list of objects, oldest first."""
        text = self.agentctl(host, "--output", "json", "events")
        return [json.loads(line) for line in text.splitlines() if line.strip()]

    def wait_until(self, condition, seconds, what, poll=0.1):
        """Calls waiting.wait_until. A timeout includes the status and the logs of every host."""
        return wait_until(condition, seconds, what, poll=poll,
                          logs=lambda: f"{self.status_text()}\n{self.log_tail()}")

    def status_text(self):
        """The output of `agentctl status` on the first host that gets it from a leader."""
        for host in self.hosts:
            if host.powered and "agentd" in host.daemons:
                with contextlib.suppress(CommandFailed, subprocess.TimeoutExpired):
                    return self.agentctl(host, "status", seconds=2)
        return "no host gets a status from a leader"

    def log_tail(self):
        """The last lines of every log of every host. Those of hosts without power come last."""
        hosts = sorted(self.hosts, key=lambda host: not host.powered)
        return "\n".join(text for text in (host.log_tail() for host in hosts) if text)

    def save_views(self, directory):
        """Adds every host's status and events to a directory that `save_logs` has filled."""
        for host in self.hosts:
            for subcommand in ("status", "events") if host.powered else ():
                with open(directory / host.name / f"{subcommand}.txt", "wb") as file, \
                        contextlib.suppress(subprocess.TimeoutExpired):
                    subprocess.run(self.agentctl_command(host, subcommand), stdout=file,
                                   stderr=file, timeout=5, check=False)

    def save_logs(self, directory):
        """Saves every host's logs, consoles, configuration and VM states in `directory`."""
        for host in self.hosts:
            target = directory / host.name
            shutil.rmtree(target, ignore_errors=True)
            shutil.copytree(host.directory / "log", target, ignore_dangling_symlinks=True)
            consoles = host.directory / "cierzo" / "state" / "console"
            if consoles.exists():
                shutil.copytree(consoles, target / "console", dirs_exist_ok=True)
            configuration = host.directory / "cierzo" / "agentd.yaml"
            if os.path.exists(configuration):
                shutil.copy(configuration, target)
            if "libvirtd" in host.daemons:
                (target / "vms.txt").write_text(host.describe_vms(), encoding="utf-8")

"""Formats the JSON result of each benchmark as lines of Markdown, for `report`.

A number in a result is that of one run, or a report_figures.Figure.
"""

import operator

from report_figures import merge, remark, values_of, verdict


def table(head, rows):
    """Returns the lines of a table. None is shown as a dash."""
    def line(cells):
        return "| " + " | ".join("–" if cell is None else str(cell) for cell in cells) + " |"
    return [line(head), "|" + "---|" * len(head), *map(line, rows)]


def unit(value, name, digits=None):
    """A value with its unit, or None."""
    if value is None:
        return None
    number = f"{value:,.{digits}f}" if digits is not None else f"{value:,}"
    return f"{number} {name}" if name else number


def goals(result, rows):
    """Returns a table. A row has a key, its label, its unit, its digits and its upper limit."""
    return table(["", "measured", "goal"],
                 [[what, unit(result[key], name, digits), verdict(result[key], limit)]
                  for key, what, name, digits, limit in rows])


def peers(result):
    """Formats the comparison with Pacemaker and etcd."""
    start, vms, idle, asked = (result.get(name, {}) for name in ("start", "vms", "idle", "status"))
    names = ("cierzo", "pacemaker", "etcd")

    def costs(key, name, digits):
        return [unit(idle.get(product, {}).get(key), name, digits) for product in names]
    rows = [
        ["startup of three hosts, until a leader is elected",
         *(unit(start.get(name + "_s"), "s", 2) for name in names)],
        ["memory added to a host with libvirtd", *costs("added_mb", "MB", 1)],
        ["memory per host (PSS, program text shared by three hosts)", *costs("pss_mb", "MB", 1)],
        ["idle CPU per host, of one core", *costs("cpu_percent", "%", 2)],
        [f"start of {vms.get('vms', 'several')} VMs",
         unit(vms.get("cierzo_s"), "s", 2), unit(vms.get("pacemaker_s"), "s", 2), None],
        ["`agentctl status`, `crm_mon -1`", unit(asked.get("agentctl_status_ms"), "ms", 1),
         unit(asked.get("crm_mon_ms"), "ms", 1), None]]
    text = []
    if "loop_s" in vms:
        text.append(f"Starting the same {vms['vms']} VMs directly with libvirt, in parallel and "
                    f"with prepared disks, takes {vms['loop_s']:.2f} s.")
    if "libvirtd" in idle:
        text.append("In the idle measurement each host runs one VM of Cierzo and one of "
                    "Pacemaker. Their shared libvirtd uses another "
                    f"{idle['libvirtd']['cpu_percent']:.2f} % of a core.")
    return [*table(["", "Cierzo: agent, guard", "Pacemaker, Corosync", "etcd"], rows), "",
            " ".join(text)]


def standby(result):
    """Formats the outages with and without a standby, and the speed of a live migration."""
    def seconds(section):
        return unit(result.get(section, {}).get("seconds"), "s", 1)

    def speed(side):
        return unit(result.get("migration", {}).get(side, {}).get("mib_per_second"), "MiB/s", 0)

    def ratio(name, limit, at_least=False):
        return result[name] and f"{result[name]:.2f}", verdict(result[name], limit, at_least)
    rows = [["`web` example, against a failover without a standby", seconds("web"),
             seconds("web_cold"), *ratio("standby_ratio", 0.45)],
            ["Debian with PostgreSQL, against a failover without a standby", seconds("debian"),
             seconds("debian_cold"), *ratio("debian_ratio", 0.2)],
            ["live migration, against plain libvirt with TLS", speed("cierzo"),
             speed("libvirt_tls"), *ratio("migration_ratio", 0.8, at_least=True)],
            ["acknowledged writes that were lost", result["lost_writes"], None, None,
             verdict(result["lost_writes"], 0)]]
    return table(["", "Cierzo", "baseline", "ratio", "goal"], rows)


def migration(result):
    """Formats the speed of a live migration."""
    speeds = [unit(result["migration"][side]["mib_per_second"], "MiB/s", 0)
              for side in ("cierzo", "libvirt_tls")]
    ratio = result["migration_ratio"]
    return table(["Cierzo", "plain libvirt with TLS", "ratio", "goal"],
                 [[*speeds, f"{ratio:.2f}", verdict(ratio, 0.8, at_least=True)]])


def takeover(result):
    """Formats the outage of the web example against Pacemaker's, and the phases of both."""
    def figures(section):
        return result.get(section) or {}

    def total(section):
        each = figures(section).get("each_s")
        return each and f"{figures(section)['seconds']:.2f} ({min(each):.2f} to {max(each):.2f}) s"

    def phase(section, *names):
        times = [figures(section).get("phases_s", {}).get(name) for name in names]
        return None if None in times else " + ".join(f"{time:.2f}" for time in times) + " s"

    def ratio(name, limit):
        return result[name] and f"{result[name]:.2f}, {verdict(result[name], limit)}"
    phases = (("lease", "until the host is lost", ("token", "membership")),
              ("promotion", "until the start is ordered", ("order",)),
              ("takeover", "takeover, until the guest answers", None),
              ("configuration", "volume and address", None),
              ("start", "`start`, until Redis takes a write", None),
              ("client", "until a write passes all tiers", None))
    rows = [[title, phase("web", name), phase("web_fast", name),
             theirs and phase("pacemaker", *theirs)] for name, title, theirs in phases]
    return table(["", "Cierzo, default", "Cierzo, `fast`", "Pacemaker"], [
        *rows, ["total", *map(total, ("web", "web_fast", "pacemaker"))],
        ["ratio to Pacemaker", ratio("pacemaker_ratio", 0.5), ratio("fast_pacemaker_ratio", 0.35),
         None],
        ["acknowledged writes that were lost", figures("web").get("lost_writes"),
         figures("web_fast").get("lost_writes"), None]])


def harm(result):
    """Formats the outages of the database and of its twin, and the totals with their limits."""
    def cells(row):
        if "outage_s" not in row:
            return [None, None, None, "not measured"]
        remarks = [remark("rebooted", row["rebooted"]),
                   row["degraded"] and "a host was marked as degraded",
                   row.get("one_copy_s") and f"one copy for {unit(row['one_copy_s'], 's', 0)}",
                   remark("the database stayed slow", row.get("recovered"), operator.not_),
                   remark("the twin stayed slow", row.get("twin_recovered"), operator.not_),
                   *(f"**missed** `{key}`" for key in row["exceeded"])]
        return [unit(row["outage_s"], "s", 1), unit(row["twin_outage_s"], "s", 1),
                unit(row.get("degraded_recovery_s"), "s", 1), "; ".join(filter(None, remarks))]
    return [*table(["fault and host", "outage with Cierzo", "outage of the twin",
                    "back at 80 % of the writes", "remarks"],
                   [[f"`{name}`", *cells(result.get(name, {}))] for name in result["rows"]]), "",
            *harm_totals(result)]


def harm_totals(result):
    """Formats the totals of all faults with their limits."""
    totals = {"needless_reboots": "needless reboots",
              "glitch_extra_s": "largest outage in a glitch beyond the twin's, in seconds",
              "degraded_recovery_s": "longest time until 80 % of the writes are back, in seconds",
              "slow_replica_wait_s": "a client's waits for a slow replica of 4 GiB, in seconds",
              "false_degraded": "hosts marked as degraded under load without a fault",
              "lost_writes": "acknowledged writes that were lost"}
    return table(["", "measured", "goal"],
                 [[totals[key], result[key], verdict(result[key], values_of(limit)[0])]
                  for key, limit in result["limits"].items() if result.get(key) is not None])


def recovery(result):
    """Formats the predicted and the measured outages."""
    def cells(section):
        cuts, error = section.get("cuts", ()), section.get("prediction_error")
        return [*(unit(merge([cut[key] for cut in cuts], len(cuts)), "s", 1)
                  for key in ("outage_s", "predicted_s")),
                error and f"{error:.2f}", verdict(error, 0.25)]
    titles = {"web": "`web` example, with standbys", "web_cold": "the same without standbys",
              "debian": "Debian with PostgreSQL, without a standby"}
    return table(["", "outage", "predicted", "error", "goal"],
                 [[title, *cells(result.get(name, {}))] for name, title in titles.items()])


FAILOVER = (  # A row's label, and the (section, name) of each column's result.
    ("a host loses power, until its VM's start is issued elsewhere",
     ("default", "plain"), ("fast", "plain"), ("pacemaker", "default"), None),
    ("the same for the leader's host",
     ("default", "leader"), ("fast", "leader"), None, None),
    ("the leader's host loses power, until a new leader is elected",
     ("default", "leaderless"), ("fast", "leaderless"), None, ("etcd", "100_500")),
    ("the leader's agent crashes and restarts, until a leader is elected",
     ("default", "restart"), ("fast", "restart"), None, None))


def failover(result):
    """Formats the failover times."""
    def cell(section, name):
        return unit((result.get(section) or {}).get(name + "_p50_ms"), "ms", 0) or "not measured"
    return table(["", "Cierzo, default", "Cierzo, `fast`", "Pacemaker, defaults", "etcd, 100/500"],
                 [[what, *(place and cell(*place) for place in places)]
                  for what, *places in FAILOVER])


def first_page(result):
    """Formats the deployment time of the web example."""
    return table(
        ["", "baseline", "`agentctl apply`", "ratio", "goal"],
        [[f"image {what}", unit(row["by_hand_s"], "s", 1), unit(row["apply_s"], "s", 1),
          f"{row['ratio']:.2f}", verdict(row["ratio"], 1.1)] for what, row in (
              ("not in the page cache", result["first page"]["cold"]),
              ("in the page cache", result["first page"]["warm"]))])


def web(result):
    """Formats the availability of the web example."""
    took = {"restarted_s": "restarted after", "out_s": "removed from the balancer after",
            "serves_s": "serving again after", "seconds": "done after"}
    return table(["event", "recovery", "requests", "failed", "goal", "slowest"], [
        [phase,
         ", ".join(f"{words} {row[key]:.1f} s" for key, words in took.items() if row.get(key)),
         f"{row['pages']:,}", row["failed"],
         verdict(row["failed"], None if "killed" in phase else 0), unit(row["slowest_s"], "s", 1)]
        for phase, row in result.items() if "pages" in row])


def cluster(result):
    """Formats the leader's load in the simulated cluster."""
    rows = [["messages sent / received",
             f"{result['sent_per_s']:,} / {result['received_per_s']:,}"],
            ["KiB sent / received",
             f"{result['sent_kib_per_s']:,} / {result['received_kib_per_s']:,}"],
            ["CPU for planning", unit(result["cpu_decide_ms_per_s"], "ms")],
            ["CPU for the wire format", unit(result["cpu_wire_ms_per_s"], "ms")]]
    return table([f"the leader of {result['hosts']:,} hosts with {result['instances']:,} VMs, "
                  f"{result['voters']} voters", "per second"], rows)


def scale(result):
    """Formats the comparison of the clusters, and the evidence for the large one's faults."""
    return [*scale_totals(result), *silent_agents(result["large"]["silences"]),
            *expired_leases(result["large"]["expiries"])]


def scale_totals(result):
    """Formats the comparison of a large cluster with a small one."""
    both = result["small"], result["large"]
    rows = [("online_s", "start of all agents, until all hosts are online", "s", 1),
            ("deployed_s", "`agentctl apply`, until all VMs run", "s", 1),
            ("status_s", "`agentctl status`", "s", 2),
            ("non_voter_peers", "an idle non-voter is connected to", "hosts", 0),
            ("non_voter_cpu_percent", "idle CPU of a non-voter, of one core", "%", 2),
            ("voter_cpu_percent", "idle CPU of a voter", "%", 2),
            ("leader_cpu_percent", "idle CPU of the leader", "%", 2),
            ("failover_s", "a non-voter fails, until its failover is ordered", "s", 2),
            ("leader_failover_s", "the same for the leader", "s", 2)]
    return [*table(["", *(f"{run['hosts']} hosts, {run['vms']:,} VMs" for run in both)],
                   [[what, *(unit(run[key], name, digits) for run in both)]
                    for key, what, name, digits in rows]), "",
            f"Both clusters have {both[0]['voters']} voters. The goals are for the large one.", "",
            *goals(result, [
                ("idle_ratio", "idle CPU of a non-voter, over the small cluster", "times", 2, 1.5),
                ("failover_ratio", "time of a failover, over the small cluster", "times", 2, 1.5),
                ("elections", "spurious elections", "", 0, 0),
                ("self_fenced_hosts", "hosts with spurious self-fencing", "", 0, 0),
                ("killed_agents", "agents that their guard killed as hung", "", 0, 0),
                ("spared_agents", "starved agents that their guard spared", "times", 0, None)])]


def silent_agents(silences):
    """Formats the guards' figures: each kill, and the ten longest other silences."""
    recovered = sorted((row for row in silences if row["verdict"] == "recovered"),
                       key=operator.itemgetter("silent_ms"), reverse=True)
    keys = ("silent", "cpu_time", "run_queue_delay", "runnable", "behind_runnable_threads",
            "blocked")
    rows = [[row["host"], row["phase"], row["verdict"], *(row.get(f"{key}_ms") for key in keys),
             row["state"]]
            for row in [row for row in silences if row["verdict"] == "killed"] + recovered[:10]]
    return ["", "The killed agents, and the longest silences of spared ones, in milliseconds "
            "(see --help):", "",
            *table(["host", "phase", "outcome", "silent", "CPU time", "run-queue delay", "runnable",
                    "behind runnable threads", "blocked", "state"], rows)] if rows else []


def expired_leases(expiries):
    """Formats the first ten spurious expiries of a host lease."""
    rows = [[row["host"], row["phase"], row["hosts_at_risk"], row.get("agent_silent_ms"),
             *(row.get(thread, {}).get("run_queue_ms") for thread in ("main", "io")),
             row.get("guard_silent_ms"),
             max((voter["agent_silent_ms"] for voter in row.get("voters", {}).values()),
                 default=None)] for row in expiries[:10]]
    return ["", "The last second or so of the first leases that expired, in milliseconds:", "",
            *table(["host", "phase", "hosts at risk", "agent silent", "run-queue delay, main thread",
                    "the same, network thread", "guard silent", "a voter silent"], rows)
            ] if rows else []


def apply(result, limit=1.1):
    """Formats the VM start times."""
    return table(["VMs", "`agentctl apply`", "libvirt loop", "ratio", "goal"],
                 [[count, unit(row["apply_s"], "s", 2), unit(row["loop_s"], "s", 2),
                   f"{row['ratio']:.2f}", verdict(row["ratio"], limit)]
                  for count, row in result["vms"].items()])


def lab(result):
    """Formats the start time of a lab."""
    return apply(result, 1.15)


def pauses(result):
    """Formats the spurious self-fencing of all runs together."""
    rows = [[f"`{profile}`", {"idle": "idle", "busy": "a busy loop on every core"}[name],
             f"{sum(values_of(row['seconds'])) / 60:g} min", sum(values_of(row["elections"])),
             sum(values_of(row["pauses"])), verdict(row["pauses"], 0)]
            for profile, rows in result.items() for name, row in rows.items()]
    return table(["profile", "CPU load", "duration", "elections", "pauses", "goal"], rows)


def data_path(result):
    """Formats the speed of each kind of disk."""
    titles = {"sequential": "1 MiB writes", "random": "4 KiB writes, 16 at once",
              "flushed": "4 KiB writes with a flush", "read": "1 MiB reads"}
    kinds = list(result["loads"]["sequential"])
    rows = [[titles[load], *(f"{disks[kind]['mib_per_s']:.1f}" for kind in kinds)]
            for load, disks in result["loads"].items()]
    totals = (("sequential_ratio", "1 MiB writes, replicated over local", 0.45),
              ("limit_ratio", "the worst load, replicated over the limit", 0.7))
    return [*table(["MiB/s", *kinds], rows), "",
            *table(["", "measured", "goal"],
                   [[what, f"{result[key]:.2f}", verdict(result[key], goal, at_least=True)]
                    for key, what, goal in totals])]


def storage(result):
    """Formats the cost of replicated disks and of RBD."""
    rows = [
        ("flush_ratio", "4 KiB write and flush in the guest, over a local disk", "times", 2, 2),
        ("failover_ratio", "power cut until writes succeed, over a stateless VM", "times", 2, 1.25),
        ("stall_s", "longest write stall when the replica's or another host dies", "s", 1, 3.5),
        ("lost_writes", "acknowledged writes that were lost", "writes", 0, 0)]
    rate = ("resync_mib_per_s", "resync without a rate limit", "MiB/s", 0, None)
    return ["With `disk_mode: replicated`:", "", *goals(result, [*rows, rate]), "",
            "With `disk_mode: rbd`:", "", *goals(result["rbd"], rows)]


def resync(result):
    """Formats the cost of resyncs and snapshots."""
    return goals(result, [
        ("restart_share", "bytes sent for a stop and a start", "times", 3, 0.05),
        ("drain_share", "bytes sent for a drain with two hosts", "times", 3, 0.05),
        ("third_host_share", "the same if a third host needs a full copy", "times", 3, None),
        ("replica_return_share", "bytes sent when the replica's host returns", "times", 3, 0.05),
        ("crash_share", "bytes sent after a power cut of the VM's host", "times", 3, 0.05),
        ("single_copy_share", "time with one current copy in a drain", "times", 3, 0.1),
        ("snapshot_stall_s", "longest write stall during a snapshot", "s", 2, 1)])


def large(result):
    """Formats the figures of a large disk and of patching."""
    return goals(result, [
        ("large_snapshot_stall_s", "longest write stall during a snapshot", "s", 1, 3),
        ("large_single_copy_s", "time with one current copy after a migration", "s", 1, 10),
        ("large_failover_ratio", "power cut until writes succeed, over a small disk",
         "times", 2, 1.3),
        ("patch_share", "bytes sent while three hosts reboot in turn, over the disk's data",
         "times", 3, 0.1)])


def layouts(result):
    """Formats the comparison of qcow2 layouts."""
    rows = [[name, unit(figures["snapshot_s"], "s", 1),
             *(unit(figures[state][load], "times", 1)
               for state in ("after_snapshot", "fresh") for load in ("depth_16", "flushed")),
             "kept" if all(values_of(figures["keeps_zero_writes"])) else "**lost**"]
            for name, figures in result["layouts"].items()]
    return [*table(["clusters", "snapshot of 2 TiB", "after it, 16 writes at once",
                    "after it, flushed writes", "empty disk, 16 writes at once",
                    "empty disk, flushed writes", "concurrent write of zeros"], rows), "",
            *goals(result, [("snapshot_write_ratio",
                             "writes after a snapshot, with 512 KiB and subclusters",
                             "times", 1, 2)])]


def backup(result):
    """Formats the cost of backups."""
    return goals(result, [
        ("time_ratio", "first backup of the running VM, over plain restic", "times", 2, 1.3),
        ("sparse_ratio", "first backup of a 200 GiB disk, over a small one with the same data",
         "times", 2, 1.3),
        ("second_backup_time_share", "time of a backup after 1 % has changed, over the first",
         "times", 2, 0.2),
        ("frozen_s", "longest write stall in the guest", "s", 2, 1),
        ("second_backup_share", "data added after 1 % has changed, over the first backup",
         "times", 3, 0.06),
        ("agent_memory_ratio", "the agent's peak memory, over that with a 64 MiB disk",
         "times", 2, None)])


def guard_delay(result):
    """Formats the self-fencing delay."""
    words = {"idle": "idle", "busy": "two busy loops per core", "memory": "memory pressure"}
    return table(["", "pauses in each run", "median", "longest", "goal"],
                 [[what, result[name]["pauses"], unit(result[name]["p50_ms"], "ms", 1),
                   unit(result[name]["max_ms"], "ms", 1), verdict(result[name]["max_ms"], 50)]
                  for name, what in words.items()])


def thesis(result):
    """Formats the rows of `tests/system/thesis`, given by their scenario."""
    rows = list(result.values())
    return table(rows[0].keys(), [row.values() for row in rows])

"""How `report` writes each result down: JSON of a benchmark -> lines of Markdown. No figure and no
number of runs is known here: all of them come from the result.
"""


def table(head, rows):
    """A table; None is a dash."""
    def line(cells):
        return "| " + " | ".join("–" if cell is None else str(cell) for cell in cells) + " |"
    return [line(head), "|" + "---|" * len(head), *map(line, rows)]


def unit(value, name, digits=None):
    """A value with its unit, or None."""
    if value is None:
        return None
    return f"{value:,.{digits}f} {name}" if digits is not None else f"{value:,} {name}"


def peers(result):
    """The three beside one another."""
    start, vms, idle, asked = (result.get(name, {}) for name in ("start", "vms", "idle", "status"))
    names = ("cierzo", "pacemaker", "etcd")

    def costs(key, name, digits):
        return [unit(idle.get(one, {}).get(key), name, digits) for one in names]
    rows = [
        ["all daemons of three hosts are started, one leads",
         *(unit(start.get(name + "_s"), "s", 2) for name in names)],
        ["memory that it adds to a host with libvirtd", *costs("added_mb", "MB", 1)],
        ["memory for each host as PSS, program text shared by the three", *costs("pss_mb", "MB", 1)],
        ["CPU for each host while nothing happens, of a core", *costs("cpu_percent", "%", 2)],
        [f"{vms.get('vms', 'some')} virtual machines declared, the last has started",
         unit(vms.get("cierzo_s"), "s", 2), unit(vms.get("pacemaker_s"), "s", 2), None],
        ["`agentctl status`, `crm_mon -1`", unit(asked.get("agentctl_status_ms"), "ms", 1),
         unit(asked.get("crm_mon_ms"), "ms", 1), None]]
    text = []
    if "loop_s" in vms:
        text.append(f"A loop that calls libvirt for the same {vms['vms']} machines, a thread each, "
                    f"and has their disks ready, takes {vms['loop_s']:.2f} s.")
    if "libvirtd" in idle:
        text.append("While idle each host runs a virtual machine of Cierzo's and one of Pacemaker's; the "
                    "libvirtd that both ask takes "
                    f"{idle['libvirtd']['cpu_percent']:.2f} % of a core beside that.")
    return [*table(["", "Cierzo: agent, guard", "Pacemaker, Corosync", "etcd"], rows), "",
            " ".join(text)]


def _failover_row(result, section, name):
    row = result.get(section) or {}
    if name + "_p50_ms" not in row:
        return None
    return f"{row[name + '_p50_ms']:,.0f} / {row[name + '_p99_ms']:,.0f}"


FAILOVER = (  # What happens -> where it stands, for each column.
    ("a host loses power, what it ran is ordered elsewhere",
     ("default", "plain"), ("fast", "plain"), ("pacemaker", "default"), None),
    ("the same, and it led",
     ("default", "leader"), ("fast", "leader"), None, None),
    ("the leader's host loses power, another leads",
     ("default", "leaderless"), ("fast", "leaderless"), None, ("etcd", "100_500")),
    ("the leader's agent is killed and started again, a leader acts",
     ("default", "restart"), ("fast", "restart"), None, None))


def failover(result):
    """Power cuts."""
    rows = [[what, *(place and _failover_row(result, *place) for place in places)]
            for what, *places in FAILOVER]
    runs = (result.get("pacemaker") or {}).get("runs")
    lines = [*table(["p50 / p99 in ms", "Cierzo, default", "Cierzo, `fast`",
                     "Pacemaker, defaults", "etcd, 100/500"], rows), "",
             f"{result['runs']} power cuts of each kind"
             + (f", {runs} of Pacemaker's" if runs else "")
             + ". Where that is few, p99 is the slowest."]
    lines += [f"{name} was not measured." for name, section in (("Pacemaker", "pacemaker"),
                                                               ("etcd", "etcd"))
              if result.get(section) is None]
    return lines


def first_page(result):
    """The web example, by hand and by agents."""
    return table(
        ["", "by hand", "`agentctl apply`", "ratio"],
        [[f"image {what}", unit(row["by_hand_s"], "s", 1), unit(row["apply_s"], "s", 1),
          f"{row['ratio']:.2f}"] for what, row in (
              ("not in the page cache", result["first page"]["cold"]),
              ("in the page cache", result["first page"]["warm"]))])


def web(result):
    """The web example while machines come, go and die."""
    took = {"restarted_s": "answers again after", "out_s": "out of the balancer after",
            "serves_s": "replaced and in again after", "seconds": "done after"}
    return table(["", "", "pages", "failed", "slowest"], [
        [phase, ", ".join(f"{words} {row[key]:.1f} s" for key, words in took.items() if row.get(key)),
         f"{row['pages']:,}", row["failed"], unit(row["slowest_s"], "s", 1)]
        for phase, row in result.items() if "pages" in row])


def cluster(result):
    """The simulated cluster."""
    rows = [["messages sent / received",
             f"{result['sent_per_s']:,} / {result['received_per_s']:,}"],
            ["KiB sent / received",
             f"{result['sent_kib_per_s']:,} / {result['received_kib_per_s']:,}"],
            ["CPU for deciding", unit(result["cpu_decide_ms_per_s"], "ms")],
            ["CPU for the wire format", unit(result["cpu_wire_ms_per_s"], "ms")]]
    return table([f"the leader of {result['hosts']:,} hosts with {result['instances']:,} machines, "
                  f"{result['voters']} voters", "per second"], rows)


def apply(result):
    """Machines started, beside a plain loop."""
    return table(["vms", "`agentctl apply`", "a loop over libvirt", "ratio"],
                 [[count, unit(row["apply_s"], "s", 2), unit(row["loop_s"], "s", 2),
                   f"{row['ratio']:.2f}"] for count, row in result["vms"].items()])


def pauses(result):
    """False alarms."""
    rows = [[f"`{profile}`", {"idle": "idle", "busy": "a busy loop on every core"}[name],
             f"{row['seconds'] / 60:g} min", row["pauses"], f"{row['pauses_per_hour']:g}",
             f"{row['elections_per_hour']:g}"]
            for profile, rows in result.items() for name, row in rows.items()]
    return table(["timings", "the cluster is", "watched for", "pauses", "an hour",
                  "elections an hour"], rows)


def guard_delay(result):
    """How late the guard is."""
    words = {"idle": "nothing beside it", "busy": "two busy loops for each core",
             "memory": "too little memory for guard and a hog"}
    return table(["", "pauses", "p50", "p99", "longest"],
                 [[what, result[name]["pauses"], *(unit(result[name][key], "ms", 1)
                                                   for key in ("p50_ms", "p99_ms", "max_ms"))]
                  for name, what in words.items()])


def thesis(result):
    """A row for each scenario, as `tests/system/thesis` has them."""
    return table(result[0].keys(), [row.values() for row in result])

"""Selects modules, runs each as a tier of tests/run, and records the results.

tests/run starts it in the repository's root, and has the usage text.
"""

import argparse
import collections
import fcntl
import fnmatch
import hashlib
import os
import pathlib
import re
import subprocess
import sys
from time import gmtime, monotonic, strftime

PRODUCTION = ("agent", "election", "manifests", "monitor", "resources", "CMakeLists.txt",
              "CMakePresets.json")
MAIN = ("origin/main", "main")
TABLE = pathlib.Path("tests/affected")
RESULTS = pathlib.Path("tests/results")

# The modules that are not pytest files, and their arguments for tests/run.
TIERS = {
    **{name: [name] for name in ("unit", "elections", "clusters", "sanitizers", "fuzz", "includes",
                                 "tidy", "kvm", "debian13", "year", "plain", "hosted")},
    "asan-agents": ["agents", "asan"],
    "tsan-agents": ["agents", "tsan"],
    "bench": ["bench", "--short"],
}

# The modules that also run on Debian 13, as debian13/NAME. The module `debian13` has the main promises.
ON_DEBIAN_13 = ("plain", "host/test_host.py", "manual/test_manual.py", "ordinary/test_main_job.py", *(f"system/{name}.py" for name in (
    "backup/test_backup_changes", "backup/test_backup_during_sync", "backup/test_incremental",
    "failover/test_standby", "fencing/test_guard", "guests/test_firmware_replicated", "guests/test_tuning",
    "migration/test_migration", "migration/test_migration_faults", "migration/test_migration_link",
    "selftest/test_selftest",
    "storage/test_closed_disk", "storage/test_failed_disk",
    "storage/test_incremental_resync", "storage/test_large_disk", "storage/test_rbd",
    "storage/test_replication", "storage/test_shared_block_device", "storage/test_snapshots")))

# `code` is a production_digest(). Times are in UTC, and sort as text after "-", which means never.
Result = collections.namedtuple("Result", "result commit code seconds skipped last_run last_pass")
NEVER = Result("never-run", "-", "-", "0", "0", "-", "-")


def find_modules():
    """Maps the name of each module to its arguments for tests/run."""
    modules = {}
    for file in sorted(pathlib.Path("tests").glob("*/**/test_*.py")):
        directory = file.parts[1]
        if directory not in ("kvm", "lint", "runner"):  # The tiers kvm, new-files and unit run these.
            tier = "packages" if directory == "debian" else directory
            modules[str(file.relative_to("tests"))] = [tier, str(file)]
    if "CIERZO_TORQUE_IMAGE" not in os.environ:  # Debian has no TORQUE; see CONTRIBUTING.md.
        modules.pop("types/test_torque.py", None)
    modules |= TIERS
    modules |= {f"debian13/{name}": ["debian13", *modules[name]] for name in matching(modules, ON_DEBIAN_13)}
    return modules


def is_ours(path):
    """False for the files that Python and editors leave behind."""
    return not re.search(r"__pycache__|/[.#]|~$|^\.(?!ci/|devcontainer/|github/).*/|\.sw.$", str(path))


def files_in(paths):
    """The sorted files at or below `paths`. It works without git, as in a tarball."""
    return sorted(file for path in map(pathlib.Path, paths) for file in (path, *path.rglob("*"))
                  if file.is_file() and is_ours(file))


def production_digest():
    """Identifies the production code in the working tree, whatever its history.

    The version number is left out, because a release gets its number after the modules have passed.
    """
    digest = hashlib.sha256()
    for file in files_in(PRODUCTION):
        content = re.sub(rb"set\(cierzo_version [^)]*\)", b"", file.read_bytes())
        digest.update(f"{file} {file.stat().st_mode & 0o100} {len(content)}\n".encode() + content)
    return digest.hexdigest()[:12]


def git(*arguments):
    """Returns git's output, or None if it fails."""
    try:
        return subprocess.run(["git", *arguments], capture_output=True, text=True,
                              check=True).stdout.strip()
    except (OSError, subprocess.CalledProcessError):
        return None


def rows_of(file, pattern):
    """Yields the lines that are neither empty nor comments. Exits unless they match `pattern`."""
    for number, line in enumerate(map(str.strip, file.read_text(encoding="utf-8").splitlines()), 1):
        if line and not line.startswith("#"):
            if not re.fullmatch(pattern, line):
                sys.exit(f"{file}:{number}: this is not a valid row; correct or delete it")
            yield line


# Selecting modules.

def read_table():
    """Returns a (directory, patterns) pair for each directory in each row of tests/affected."""
    rows = (line.split(":") for line in rows_of(TABLE, r"[^:]+:[^:]*"))
    return [(directory, right.split()) for left, right in rows for directory in left.split()]


def matching(modules, patterns):
    """The modules whose names match any pattern."""
    return [name for name in modules if any(fnmatch.fnmatch(name, glob) for glob in patterns)]


def patterns_for(path, table, modules):
    """The patterns that a change of this file selects, or None if its directory has no row."""
    if path.endswith(".py") and path.removeprefix("tests/") in modules:
        return [path.removeprefix("tests/")]
    if path == str(RESULTS) or (path.endswith(".md") and "/" not in path):
        return []
    rows = table + [(f"tests/{os.path.dirname(name)}/", [name]) for name in modules if "/" in name]
    found = [patterns for directory, patterns in rows
             if directory == (os.path.dirname(path) or ".")
             or directory.endswith("/") and path.startswith(directory)]
    return sum(found, []) if found else None


def table_problems(modules):
    """What is missing from tests/affected, and what is obsolete in it."""
    table = read_table()
    patterns = {pattern for _, row in table for pattern in row}
    files = files_in([*PRODUCTION, "tests"])
    return sorted(
        {f"add a row for the directory {file.parent}" for file in files
         if patterns_for(str(file), table, modules) is None}
        | {f"add the module {name} to a row" for name in modules if not matching([name], patterns)}
        | {f"no module matches {glob}" for glob in patterns if not matching(modules, [glob])}
        | {f"there is no directory {directory}"
           for directory, _ in table if not os.path.isdir(directory)})


def affected(modules, base):
    """The modules for all changes since the branch left `base`, whether committed or not."""
    base = base or next(filter(lambda name: git("rev-parse", "--verify", name), MAIN), "HEAD")
    print(f"comparing with {base}", file=sys.stderr)
    changed = git("diff", "-z", "--name-only", "--no-renames", "--merge-base", base, "--")
    if changed is None:
        sys.exit(f"git cannot compare with {base}; for the reason, run: git merge-base HEAD {base}")
    untracked = git("ls-files", "-z", "--others", "--exclude-standard")
    table, patterns = read_table(), set()
    for path in filter(is_ours, (changed + untracked).split("\0")[:-1]):
        found = patterns_for(path, table, modules)
        if found is None and os.path.exists(path):
            sys.exit(f"add a row for the directory of {path} to {TABLE}")
        patterns.update(found or [])
    return matching(modules, patterns)


def pending(modules):
    """The modules that have not passed on this code, oldest pass first.

    Those that have failed on it take turns at the end, or they would use up every short run.
    """
    results, code = read_results(modules), production_digest()
    return sorted((name for name, row in results.items()
                   if (row.result, row.code) != ("passed", code)),
                  key=lambda name: (1, results[name].last_run) if results[name].code == code
                  else (0, results[name].last_pass))


# Results.

def read_results(modules):
    """Maps each module to its last Result."""
    lines = rows_of(RESULTS, r"(\S+ +){4}(\d+ +){2}\S+ +\S+") if RESULTS.exists() else []
    rows = {name: Result(*fields) for name, *fields in map(str.split, lines)}
    return {name: rows.get(name, NEVER) for name in modules}


def format_results(results):
    """The text of tests/results. The widths are fixed, so that a new result changes one line."""
    return "".join("{:<52} {:<9} {:<14} {:<12} {:>7} {:>7} {:<20} {}\n".format(name, *row)
                   for name, row in [("# module", Result._fields), *sorted(results.items())])


def record(modules, name, **fields):
    """Changes one row of tests/results. An interruption leaves the old file or the new one.

    Several runners may do this at once. They lock the directory, because the file is replaced.
    """
    directory = os.open(RESULTS.parent, os.O_RDONLY)
    try:
        fcntl.flock(directory, fcntl.LOCK_EX)
        results = read_results(modules)
        results[name] = results[name]._replace(**fields)
        new = RESULTS.with_suffix(".new")
        new.write_text(format_results({module: row for module, row in results.items() if row != NEVER}),
                       encoding="utf-8")
        new.replace(RESULTS)
    finally:
        os.close(directory)


def report(modules):
    """Prints the results, and returns the exit status."""
    results, left = read_results(modules), pending(modules)
    for name in left:
        if results[name].result == "passed":
            results[name] = results[name]._replace(result="outdated")
    minutes = sum(int(row.seconds) for row in results.values()) / 60
    print(f"{format_results(results)}The recorded runs took {minutes:.0f} minutes.\n"
          f"{len(modules) - len(left)} of {len(modules)} modules have passed on the production code "
          f"{production_digest()}" + ("; continue with: tests/run full" if left else ""))
    return 1 if left else 0


# Running modules.

def run_module(arguments):
    """Shows the output of one tier, and returns its numbers of passed, failed and skipped tests."""
    line = ""
    with subprocess.Popen(["tests/run", *arguments], stdout=subprocess.PIPE,
                          errors="replace") as tier:
        for line in tier.stdout:
            print(line, end="", flush=True)
    summary = re.fullmatch(r"(\d+) passed, (\d+) failed, (\d+) skipped\n", line)
    passed, failed, skipped = map(int, summary.groups()) if summary else (0, 0, 0)
    if tier.returncode != 0 or passed == 0 or skipped:  # A test that did not run has not passed.
        failed = max(failed, 1)
    return passed, failed, skipped


def run(modules, names, recorded, minutes=float("inf")):
    """Runs the modules `names` in order, and returns the exit status."""
    deadline = monotonic() + 60 * minutes
    # Otherwise a compiler error would be recorded as a failure of every module.
    if names and subprocess.run(["tests/run", "compile"], check=False).returncode != 0:
        return 2
    counts, failures = [(0, 0, 0)], []
    for index, name in enumerate(names):
        start = monotonic()
        if start >= deadline:
            print(f"== the time is up; `tests/run full` continues with {len(names) - index} more")
            break
        print(f"== [{index + 1}/{len(names)}] {name}", flush=True)
        code, commit = production_digest(), git("rev-parse", "--short=8", "HEAD") or "-"
        if git("status", "--porcelain", "--", f":!{RESULTS}"):
            commit += "-dirty"
        counts.append(run_module(modules[name]))
        _, failed, skipped = counts[-1]
        if failed:
            failures.append(name)
        if recorded:
            now = strftime("%Y-%m-%dT%H:%M:%SZ", gmtime())
            outcome = {"result": "failed"} if failed else {"result": "passed", "last_pass": now}
            record(modules, name, commit=commit, code=code, skipped=skipped, last_run=now,
                   seconds=round(monotonic() - start), **outcome)
    for name in failures:
        print(f"failed: {name}")
    print("{} passed, {} failed, {} skipped".format(*map(sum, zip(*counts))))
    return 1 if failures else 0


def main(arguments):
    """Runs one command, and returns the exit status."""
    parser = argparse.ArgumentParser(prog="tests/run")
    commands = parser.add_subparsers(dest="command", required=True)
    changes = commands.add_parser("affected")
    changes.add_argument("base", nargs="?")
    changes.add_argument("--list", action="store_true")
    commands.add_parser("full").add_argument("--minutes", type=float, default=float("inf"))
    commands.add_parser("modules").add_argument("names", nargs="+")
    commands.add_parser("report")
    options = parser.parse_args(arguments)
    modules = find_modules()
    if options.command == "report":
        return report(modules)
    if options.command == "full":
        if not options.minutes > 0:
            sys.exit("--minutes must be a positive number")
        return run(modules, pending(modules), recorded=True, minutes=options.minutes)
    if options.command == "modules":
        patterns = [name.removeprefix("tests/") for name in options.names]
        for pattern in patterns:
            if not matching(modules, [pattern]):
                sys.exit(f"no module matches {pattern}; `tests/run report` lists them")
        return run(modules, matching(modules, patterns), recorded=True)
    names = affected(modules, options.base)
    print("\n".join(names) or "no module is affected; to include more commits, name a BASE")
    return 0 if options.list else run(modules, names, recorded=False)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)

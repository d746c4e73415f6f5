"""Runs commands from the manual or from a message as an administrator would, in a root shell on a host."""

import os
import subprocess
import tempfile

from .waiting import SLOWDOWN

# The hosts have neither systemd nor sshd, so the test performs those commands for the shell.
# --yes stands in for the answer at a terminal.
PRELUDE = """\
delegate() {{ echo "$*" >&{requests}; read -r status <&{replies}; cat {output}; return "$status"; }}
systemctl() {{ delegate systemctl "$@"; }}
ssh() {{ delegate ssh "$@"; }}
apt() {{ :; }}
agentctl() {{
  case "$*" in
    *--dry-run*) ;;
    "host confirm-lost"* | "cluster recover"* | "disk abandon"*) set -- "$@" --yes ;;
  esac
  command agentctl "$@"
}}
"""


def run_as_root(cluster, host, script):
    """Runs a script on a host of a JoinedCluster, and returns its stdout. Raises RuntimeError if a command fails."""
    requests, shell_requests = os.pipe()
    shell_replies, replies = os.pipe()
    with tempfile.NamedTemporaryFile("w", dir=cluster.directory) as output, \
            tempfile.TemporaryFile("w+") as stdout, tempfile.TemporaryFile("w+") as stderr, \
            open(requests, encoding="utf-8") as request_lines, open(replies, "wb", buffering=0) as reply_lines:
        prelude = PRELUDE.format(requests=shell_requests, replies=shell_replies, output=output.name)
        with subprocess.Popen(
                [*host.enter, "timeout", str(120 * SLOWDOWN), "bash", "-eo", "pipefail", "-c", prelude + script],
                env={**os.environ, "PATH": f"{cluster.programs}:{os.environ['PATH']}"}, stdin=subprocess.DEVNULL,
                stdout=stdout, stderr=stderr, pass_fds=(shell_requests, shell_replies)) as shell:
            os.close(shell_requests)
            os.close(shell_replies)
            for request in request_lines:
                try:
                    status, text = 0, _perform(cluster, host, *request.strip().split(maxsplit=2))
                except RuntimeError as failure:
                    status, text = 1, str(failure)
                with open(output.name, "w", encoding="utf-8") as file:
                    file.write(text)
                reply_lines.write(b"%d\n" % status)
        stdout.seek(0)
        stderr.seek(0)
        if shell.returncode != 0:
            raise RuntimeError(f"on {host.name}:\n{script}\n{stdout.read()}{stderr.read()}")
        return stdout.read()


def _perform(cluster, host, program, first, rest):
    if program == "ssh":
        return run_as_root(cluster, cluster.host(first), rest)
    assert first in ("start", "stop") and rest == "agentd", f"the harness lacks systemctl {first} {rest}"
    if first == "start":
        cluster.start_agent(host)
    elif "agentd" in host.daemons:
        host.stop("agentd")
    return ""

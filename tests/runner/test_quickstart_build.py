"""The quickstart's build, with fakes in place of its tools."""

import io
import os
import pathlib
import subprocess
import sys

import pytest

sys.path.insert(0, str(pathlib.Path(__file__).resolve().parents[2] / "agent"))

import quickstart  # noqa: E402  (needs the path above)


def test_the_estimate_follows_the_progress():
    now, output = 0, io.StringIO()

    def lines():
        nonlocal now
        for now, line in [(20, "[9/100] a"), (21, "[10/100] b"), (22, "error"), (240, "[40/100] c")]:
            yield line
    quickstart.report_build(lines(), quickstart.Reporter(output), lambda: now)
    assert [line[14:] for line in output.getvalue().splitlines()] == [
        "built 9 of 100", "error", "built 40 of 100; about 6 min left"]


@pytest.mark.parametrize("images, status", [("true", 3), ("exit 4", 4)])
def test_the_probes_run_during_the_build_and_a_failure_ends_it(tmp_path, monkeypatch, images, status):
    (tmp_path / "resources/images").mkdir(parents=True)
    ninja = "for _ in $(seq 600); do [ -e probed ] && exit 3; sleep 0.1; done"
    for name, script in {"cmake": "", "ninja": ninja, "resources/images/build": images}.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n", encoding="utf-8")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    monkeypatch.setattr(quickstart, "REPOSITORY", tmp_path)
    monkeypatch.setattr(quickstart.enclosure, "run", lambda _: (tmp_path / "probed").touch())
    with pytest.raises(subprocess.CalledProcessError) as failure:
        quickstart.prepare(quickstart.Reporter(sys.stdout))
    assert failure.value.returncode == status

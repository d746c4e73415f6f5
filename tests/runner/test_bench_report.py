"""tests/bench/report, with a script in place of a benchmark."""

import importlib.machinery
import json
import math
import pathlib
import types

import pytest

BENCH = pathlib.Path(__file__).resolve().parents[1] / "bench"


@pytest.fixture(name="measure")
def measure_fixture(tmp_path, monkeypatch):
    """A function that lets the next runs print `results`. It returns the success and the page."""
    monkeypatch.syspath_prepend(BENCH)
    report = types.ModuleType("report")
    importlib.machinery.SourceFileLoader("report", str(BENCH / "report")).exec_module(report)
    (tmp_path / "fake").write_text('read -r line <"$0.in" && sed -i 1d "$0.in" && echo "$line"\n',
                                   encoding="utf-8")
    report.RESULTS, report.busy_percent = tmp_path, lambda: 0
    report.environment = lambda _: {"hardware": "2 cores (Z80)", "compiler": "GCC 2", "memory": "64 KiB"}
    report.DOCS = tmp_path
    report.output_of = lambda *_: "abc"
    monkeypatch.setattr(report.os, "sync", lambda: None)
    report.SECTIONS = {"fake": report.Section(
        "Fake", f"sh {tmp_path}/fake", 1,
        lambda result: report.report_tables.goals(result["disk"], [("s", "stall", "s", 1, 3)]), ""),
        "other": report.Section("Other", "true", 1, None, "", page=report.FOR_MAINTAINERS)}

    def measure(runs, *results, page=report.FOR_USERS):
        (tmp_path / "fake.in").write_text(
            "".join(json.dumps({"disk": run_result}) + "\n"
                    for run_result in results), encoding="utf-8")
        return (report.add_missing_runs("fake", runs, tmp_path, math.inf),
                "\n".join(report.document(page)))
    return measure


def test_the_next_call_adds_the_missing_runs_and_one_bad_run_misses_the_goal(measure):
    is_complete, page = measure(3, {"s": 1}, {"s": 3})
    assert not is_complete and "| 3.0 (1.0 to 3.0) s | at most 3: met |" in page
    is_complete, page = measure(3, {"s": 9}, {"s": 99})
    assert is_complete and "| 3.0 (1.0 to 9.0) s | at most 3: **missed** in 1 of 3 runs |" in page
    assert "Attempt 3 ended with exit status 1." in page


def test_a_figure_says_that_a_run_lacks_it(measure):
    assert "Not measured" in measure(1, {"problem": "it hung"})[1]
    _, page = measure(2, {"s": 4})
    assert "| 4.0 (1 of 2 runs) s | at most 3: **missed** |" in page
    assert "Attempt 1 did not measure disk (it hung)." in page


def test_a_published_section_stays_until_a_run_replaces_it(measure, tmp_path):
    (tmp_path / "performance.md").write_text("# Performance\n\n## Fake\n\n| stall | 7 s |\n",
                                             encoding="utf-8")
    assert "\n\n## Fake\n\n| stall | 7 s |\n\n## " in measure(1)[1]  # The run has failed.
    _, page = measure(1, {"s": 4})
    assert "| 4.0 s |" in page and "| 7 s |" not in page


def test_the_processor_is_named_by_the_section_and_not_for_the_whole_page(measure):
    section, machine = measure(1, {"s": 4})[1].split("## Test machine")
    assert "at commit abc, with GCC 2 on 2 cores (Z80)." in section
    assert machine == "\n\n- memory: 64 KiB"


def test_each_section_is_on_one_page(measure):
    for_users = measure(1, {"s": 4})[1]
    for_maintainers = measure(1, page="design/BENCHMARKS.md")[1]
    assert "## Fake" in for_users and "## Other" not in for_users
    assert "## Other" in for_maintainers and "## Fake" not in for_maintainers


def test_the_test_machine_keeps_its_text_without_a_run(measure, tmp_path):
    (tmp_path / "performance.md").write_text("# Performance\n\n## Test machine\n\nmemory: 1 KiB\n",
                                             encoding="utf-8")
    assert measure(0)[1].endswith("## Test machine\n\nmemory: 1 KiB")

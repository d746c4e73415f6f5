"""new-files refuses a fault in each language, but only in a new file."""

import json
import pathlib
import shutil
import subprocess

import pytest

REPOSITORY = pathlib.Path(__file__).resolve().parents[2]
NULL_AS_ZERO = "inline int* none() { return 0; }\n"
UNTYPED = "def twice(number):\n    return 2 * number\n"
FAULTS = {
    "agent/a.cpp": (NULL_AS_ZERO, "modernize-use-nullptr"),
    "tests/a.hpp": (NULL_AS_ZERO, "modernize-use-nullptr"),
    "agent/a.js": ("export const a = undeclared;\n", "no-undef"),
    "tests/a.py": ("a=1\n", "E225"),
    "agent/tool": ("#!/usr/bin/env python3\n" + UNTYPED, "no-untyped-def"),
    "tests/tool": ("#!/bin/sh\nrm $1\n", "SC2086"),
}


@pytest.fixture(name="checkout")
def checkout_with_old_faults(tmp_path):
    for name in ("agent", "tests"):
        (tmp_path / name).mkdir()
    for name, (text, _) in FAULTS.items():
        path = tmp_path / name
        path.with_name(f"old_{path.name}").write_text(text)
    shutil.copy(REPOSITORY / ".clang-tidy", tmp_path)
    (tmp_path / "compile_commands.json").write_text(json.dumps([{
        "file": str(tmp_path / "agent/old_a.cpp"),
        "command": "c++ -std=c++23 -o a.o -c agent/old_a.cpp"}]))
    subprocess.run("git init -q && git add . && git -c user.name=a "
                   "-c user.email=a@example.org commit -qm old",
                   shell=True, cwd=tmp_path, check=True)
    return tmp_path


def lint(checkout):
    return subprocess.run(
        [REPOSITORY / "tests/lint/new-files", "HEAD", ".",
         REPOSITORY / "build/eslint"],
        cwd=checkout, capture_output=True, text=True, check=False)


@pytest.mark.parametrize("name", FAULTS)
def test_a_fault_in_a_new_file_is_refused(checkout, name):
    text, rule = FAULTS[name]
    (checkout / name).write_text(text)
    done = lint(checkout)
    assert done.returncode == 1 and rule in done.stdout
    assert "old_" not in done.stdout


def test_old_files_and_untyped_tests_pass(checkout):
    subprocess.run(["git", "mv", "agent/old_a.js", "agent/renamed.js"],
                   cwd=checkout, check=True)
    (checkout / "tests/old_a.py").write_text("b=2\n")
    (checkout / "tests/untyped.py").write_text(UNTYPED)
    (checkout / "agent/b.cpp").write_text('#include "../tests/old_a.hpp"\n')
    done = lint(checkout)
    assert done.returncode == 0, done.stdout + done.stderr
    assert "2 new files: 0 of 2 checks" in done.stdout

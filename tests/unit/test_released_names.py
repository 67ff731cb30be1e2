"""Programs written against an earlier release keep working after modules and names have moved."""

from __future__ import annotations

import importlib
import pickle
import re
import subprocess
import sys
from operator import attrgetter
from pathlib import Path
from unittest import mock

import pytest

import labkit

PACKAGE = Path(labkit.__file__).parent
LINES = (PACKAGE / "_compat" / "released.txt").read_text().splitlines()
ROWS = dict(line.split(" ", 1) for line in LINES)


def module(name: str):
    return importlib.import_module(f"labkit.{name}")


def run_python(*args: str) -> str:
    return subprocess.check_output([sys.executable, *args], text=True, timeout=60)


def test_the_table_is_sorted_for_bisection_and_has_no_duplicates() -> None:
    assert sorted(LINES) == LINES
    assert len(ROWS) == len(LINES)


def test_every_old_name_is_the_object_that_its_row_names() -> None:
    wrong = []
    for old, new in ROWS.items():
        old_module, _, old_name = old.partition(":")
        new_module, _, new_name = new.partition(":")
        if new.startswith("!"):
            with pytest.raises(ImportError, match="is gone"):
                getattr(module(old_module), old_name)
        elif "." in old_name and new_name:
            adapter = attrgetter(new_name)(module(new_module))
            member = attrgetter(old_name)(module(old_module))
            assert getattr(member, "__func__", member) is getattr(adapter, "__func__", adapter), old
        elif "." in old_name:
            class_name, method = old_name.split(".")
            members = vars(getattr(module(old_module), class_name))
            assert members[method] is members[new], old
        elif old_name:
            if getattr(module(old_module), old_name) is not getattr(module(new_module), new_name):
                wrong.append(old)
        else:
            assert module(old) is not module(new), old
    assert not wrong, "a current name hides these released ones"


def test_the_source_imports_no_old_module() -> None:
    for path in PACKAGE.rglob("*.py"):
        for name in re.findall(r"(?m)^ *from labkit\.([\w.]+) import", path.read_text()):
            target = PACKAGE.joinpath(*name.split("."))
            assert target.is_dir() or target.with_suffix(".py").exists(), (path, name)


def test_every_form_of_import_works_in_a_new_interpreter() -> None:
    script = """
import labkit.host.engine.states
from labkit import Box, answer, isolation, outcome, predict, transfer
from labkit.cluster.raft import Node
from labkit.commands.kubectl.talking import *
from labkit.daemon import kube_api
from labkit.host.engine import networks, states, wire
from labkit.host.engine.networks import Networks
from labkit.host.image import catalog
from labkit.notebook.client import Client, LabClient, encode_query, ensure_daemon
from labkit.notebook.commands.docker.reference import ImageName
from labkit.notebook.grading.checks import check, expect
from labkit.notebook.spawn import answers, ensure
import labkit.daemon.registry_api.__main__
assert labkit.host.engine.states is states and networks.Networks is Networks
print(logs.__module__)
"""
    assert run_python("-c", script) == "labkit.commands.kubectl.cmd.logs\n"


def test_patching_an_old_module_changes_the_current_one() -> None:
    current = module("base.polling")
    original = current.wait_until
    with mock.patch("labkit.base.waiting.wait_until") as replacement:
        assert current.wait_until is replacement
    assert current.wait_until is original


def test_a_pickle_that_names_an_old_module_is_read() -> None:
    assert pickle.loads(b"clabkit.base.waiting\nwait_until\n.") is module("base.polling").wait_until


@pytest.mark.parametrize(
    "program", ["cluster.raft.simulation", "daemon.guest.run", "daemon.registry_api"]
)
def test_an_old_module_runs_as_a_program(program: str) -> None:
    assert run_python("-m", f"labkit.{program}", "--help").startswith("usage:")


def test_unknown_names_fail_as_usual() -> None:
    with pytest.raises(ModuleNotFoundError):
        module("notebook.commands.nothing_here")
    assert not hasattr(module("base.waiting"), "nothing_here")
    assert not hasattr(module("cluster.store"), "nothing_here")


@pytest.mark.parametrize(
    "line",
    ["from labkit.cluster.store import Put", "from labkit.cluster.store.commands import Put"],
)
def test_a_removed_name_says_what_replaces_it(line: str) -> None:
    with pytest.raises(ImportError, match=r"is gone: write with Store\.write\("):
        exec(line, {})

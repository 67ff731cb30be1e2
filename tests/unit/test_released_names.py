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


def test_the_source_imports_no_old_module_or_name() -> None:
    statement = re.compile(r"(?m)^ *from labkit\.([\w.]+) import (\([^)]*|.*)")
    for path in PACKAGE.rglob("*.py"):
        for source, names in statement.findall(path.read_text()):
            target = PACKAGE.joinpath(*source.split("."))
            assert target.is_dir() or target.with_suffix(".py").exists(), (path, source)
            for name in re.findall(r"(?:^|[(,])\s*(\w+)", names):
                assert f"{source}:{name}" not in ROWS, path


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


def test_a_moved_package_is_an_attribute_of_its_old_parent() -> None:
    script = """
import labkit.notebook.grading.checks, labkit.views
assert labkit.notebook.widgets.VIEWS is labkit.views.VIEWS
print(labkit.notebook.course.box.Box is labkit.Box)
"""
    assert run_python("-c", script) == "True\n"


def test_a_star_import_includes_the_names_that_left_a_module() -> None:
    names: dict[str, object] = {}
    exec("from labkit.world.interfaces import *", names)
    assert {"Clock", "Disk"} <= set(names)


def test_a_method_of_an_adapter_is_bound_and_imported_on_first_use() -> None:
    script = """
import sys
from labkit.base.image_reference import Reference
assert not [name for name in sys.modules if name.startswith("labkit._compat.")]
print(Reference("docker.io", "library/nginx", "1").with_digest("sha256:" + "0" * 64).digest)
"""
    assert run_python("-c", script) == f"sha256:{'0' * 64}\n"


def test_the_imports_of_files_that_earlier_releases_generated_work() -> None:
    script = """
from labkit.notebook.drills.assignment import judge_assignment
from labkit.notebook.drills.drill import choose_drill
from labkit.notebook.drills.runner import Runner
from labkit.notebook.grading.papermill_engine import LabkitEngine
from labkit.notebook.jupyter import _jupyter_server_extension_points
from labkit.notebook.magics.shim import main
from labkit.notebook.project.assignment import examine, judge_milestone
"""
    exec(script, {})


def test_patching_an_old_module_changes_the_current_one() -> None:
    current = module("base.polling")
    original = current.wait_until
    with mock.patch("labkit.base.waiting.wait_until") as replacement:
        assert current.wait_until is replacement
    assert current.wait_until is original


def test_a_pickle_that_names_an_old_module_is_read() -> None:
    assert pickle.loads(b"clabkit.base.waiting\nwait_until\n.") is module("base.polling").wait_until


@pytest.mark.parametrize(
    "program",
    ["cluster.raft.simulation", "daemon.guest.run", "daemon.registry_api", "notebook.grading.cli"],
)
def test_an_old_module_runs_as_a_program(program: str) -> None:
    assert run_python("-m", f"labkit.{program}", "--help").lower().startswith("usage:")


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

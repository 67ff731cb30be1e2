"""Code that is named by a string and imported on demand must exist under its current name.

Neither mypy nor an import of the package checks these names.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from functools import cache
from importlib import import_module
from pathlib import Path

import pytest

import labkit
from labkit import cli
from labkit.cli.subcommands import ENTRIES
from labkit.commands.grammar.tree import Tree
from labkit.commands.terminal import SHARED_COMMANDS
from labkit.host.offline import catalog
from labkit.views import VIEWS

pytestmark = pytest.mark.long

PACKAGE = Path(labkit.__file__).parent
ROOT = Path(__file__).resolve().parents[2]

# Each module that declares a command tree, and the package that its handlers are relative to.
COMMAND_TREES = {
    "cli.doctor": "cli",
    "commands.compose.tables": "commands.compose",
    "commands.docker.dispatch": "commands.docker",
    "commands.kubectl.commands": "commands.kubectl",
    "commands.lab.daemon": "commands.lab",
    "commands.lab.images": "commands.lab",
    "commands.lab.kube": "commands.lab",
    "commands.swarm.chaos": "commands.swarm",
    "commands.swarm.nodes": "commands.swarm",
    "commands.swarm.raft": "commands.swarm",
    "commands.swarm.swarm": "commands.swarm",
    "instructor.authoring.exercise.cli": "instructor.authoring.exercise",
    "instructor.gradebook.cli": "instructor.gradebook",
    "practice.drills.cli": "practice.drills",
    "practice.manual_control": "practice",
    "practice.exam.cli": "practice.exam",
    "practice.project.cli": "practice.project",
    "instructor.authoring.course.cli": "instructor.authoring.course",
    "jupyter.lab_and_view_commands": "jupyter",
}


@cache
def sources() -> dict[str, str]:
    """Return the source text of each module, keyed by its name."""
    return {
        ".".join(path.relative_to(PACKAGE.parent).with_suffix("").parts).removesuffix(
            ".__init__"
        ): path.read_text(encoding="utf-8")
        for path in PACKAGE.rglob("*.py")
    }


def resolves(target: str) -> bool:
    module, _, function = target.partition(":")
    return module in sources() and callable(vars(import_module(module)).get(function))


def assert_all_resolve(targets: list[str]) -> None:
    assert targets
    assert [target for target in targets if not resolves(target)] == []


def test_missing_names_do_not_resolve() -> None:
    assert resolves("labkit.daemon.swarm.cache:Swarm")
    assert not resolves("labkit.daemon.swarm.cache:missing")
    assert not resolves("labkit.daemon.swarm_cluster.swarm:Swarm")


def test_labkit_subcommand_handlers_resolve() -> None:
    assert_all_resolve([f"labkit.{handler.split()[0]}" for _, handler in cli.COMMANDS.values()])


def test_lab_magic_handlers_resolve() -> None:
    handlers = [entry.magic.split()[0] for entry in ENTRIES.values() if entry.magic]
    assert_all_resolve([f"labkit.jupyter.magics.{handler}" for handler in handlers])


def test_a_terminal_respells_the_hints_of_exactly_the_commands_that_it_has_too() -> None:
    shared = [name for name, entry in ENTRIES.items() if entry.terminal and entry.magic]
    assert SHARED_COMMANDS.split() == sorted(shared)


def test_every_command_tree_is_listed() -> None:
    declaration = re.compile(r"^(\w+(: Tree)? =|    return) Tree\(", re.MULTILINE)
    declaring = {module for module, text in sources().items() if declaration.search(text)}
    assert declaring == {f"labkit.{module}" for module in COMMAND_TREES}


@pytest.mark.parametrize(("module", "package"), COMMAND_TREES.items())
def test_command_tree_handlers_resolve(module: str, package: str) -> None:
    namespace = vars(import_module(f"labkit.{module}"))
    # kubectl builds its tree on demand.
    values = [namespace["command_tree"]()] if "command_tree" in namespace else namespace.values()
    commands = [command for tree in values if isinstance(tree, Tree) for command in tree.commands]
    assert commands
    # A command without a handler is run by its own module and is in the tree for help only.
    targets = [f"labkit.{package}.{command.handler}" for command in commands if command.handler]
    assert [target for target in targets if not resolves(target)] == []


def test_control_process_and_packaging_entry_points_resolve() -> None:
    texts = {**sources(), "pyproject": (ROOT / "pyproject.toml").read_text(encoding="utf-8")}
    assert_all_resolve(
        [
            target.replace("{__name__}", module)
            for module, text in texts.items()
            for target in re.findall(r'"((?:labkit\.[\w.]+|\{__name__\}):\w+)"', text)
        ]
    )


def test_lazy_exports_resolve() -> None:
    assert all(hasattr(labkit, name) for name in labkit._LAZY_EXPORTS)


def test_view_factories_resolve() -> None:
    assert_all_resolve(
        [
            f"labkit.views.{name}.{target}"
            for name in VIEWS
            for target in ("view:make", "picture:picture")
        ]
    )


def test_catalog_builders_resolve() -> None:
    entries = (*catalog._ENTRIES, catalog.PAUSE)
    assert_all_resolve(
        [f"{catalog._STANDINS}.{entry.module}:{entry.function}" for entry in entries]
    )


def run_targets() -> Iterator[str]:
    """Yield each module that labkit, its scripts or the Makefile name for `python -m`."""
    scripts = [ROOT / "Makefile", *PACKAGE.rglob("*.sh")]
    for text in [*sources().values(), *(path.read_text(encoding="utf-8") for path in scripts)]:
        yield from re.findall(
            r'(?:-m |"-m",\s*"|\b_MODULE = "|\*python, ")(labkit(?:\.\w+)+)', text
        )


def test_python_m_targets_are_runnable() -> None:
    targets = set(run_targets())
    assert {"labkit.daemon", "labkit.daemon.controlplane", "labkit.cli"} <= targets
    not_runnable = [
        module
        for module in targets
        if f"{module}.__main__" not in sources()
        and '__name__ == "__main__"' not in sources().get(module, "")
    ]
    assert not not_runnable

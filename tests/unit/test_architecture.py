"""Rules on the source that .importlinter cannot express (see docs/architecture.md)."""

from __future__ import annotations

import ast
import re
import subprocess
from collections.abc import Iterator
from functools import cache
from graphlib import TopologicalSorter
from pathlib import Path

import grimp
import pytest

pytestmark = pytest.mark.long

PACKAGE = Path(__file__).resolve().parents[2] / "labkit"
WORD = r"[A-Z]?[a-z]+"
# As in "an earlier release" or "up to 0.4.0".
RELEASE = re.compile(
    r"(?i)\b(earlier|older|first) (releases?|labkit)\b|\breleased name"
    r"|\b(up to|before|since|until|of|in|by|from|with|labkit|releases?) 0\.\d+\.0\b(?!\.)"
)


@cache
def modules() -> dict[str, Path]:
    paths = {}
    for path in sorted(PACKAGE.rglob("*.py")):
        if "sample-apps" in path.parts:  # programs for containers, which labkit never imports
            continue
        parts = path.relative_to(PACKAGE.parent).with_suffix("").parts
        paths[".".join(parts[:-1] if parts[-1] == "__init__" else parts)] = path
    return paths


def is_within(module: str, package: str) -> bool:
    return module == package or module.startswith(package + ".")


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nested statements. Unlike ast.walk, this passes over the many expressions."""
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, field, ()):
            yield child
            yield from statements(child)


@cache
def import_graph() -> grimp.ImportGraph:
    return grimp.build_graph("labkit", cache_dir=None)


def test_base_defines_nothing_for_a_teaching_feature() -> None:
    """A fact that a lower layer needs is passed down, or goes into `labkit.records`."""
    features = {"course", "chapter", "exercise", "exam", "drill", "learner", "student", "grader"}
    violations = []
    for module, path in modules().items():
        if is_within(module, "labkit.base"):
            definitions = statements(ast.parse(path.read_bytes()))
            for name in (module, *(getattr(node, "name", None) or "" for node in definitions)):
                words = {word.lower().removesuffix("s") for word in re.findall(WORD, name)}
                if words & features or ("lesson" in words and module != "labkit.base.lab.paths"):
                    violations.append(f"{module} defines {name}")
    assert not violations, "\n".join(violations)


def test_only_the_store_reads_and_writes_progress() -> None:
    """The other users of the answers' files handle an exercise's answers, or only name a file."""
    assert import_graph().find_modules_that_directly_import("labkit.records.course.answers") == {
        "labkit",
        # The views lie below the store, and must know which stages of a build are passed.
        "labkit.records.course.check_scores",
        "labkit.practice.exam.assignment",
        "labkit.grading.handin.instant",
        "labkit.grading.handin.kept_points",
        "labkit.practice.drills.incident_trial",
        "labkit.practice.project.findings",
        "labkit.lessons.progress.projects",
        "labkit.lessons.progress.store",
        "labkit.lessons.recording.lesson_transcript",
        "labkit.grading.sandbox.lab",
    }


def test_no_module_is_in_a_cycle_with_its_own_package() -> None:
    """.importlinter compares only siblings. Raises CycleError."""
    graph = import_graph()
    modules = graph.modules - {"labkit"}
    imports = {name: graph.find_modules_directly_imported_by(name) - {name} for name in modules}
    TopologicalSorter(imports).prepare()


def test_only_upgrade_modules_know_of_earlier_releases() -> None:
    exempt = "labkit.practice.drills.catalog"  # the releases of a drill's shop
    mentions = [
        f"{module}: {match[0]}"
        for module, path in modules().items()
        if not path.name.startswith("upgrade") and not module.startswith(exempt)
        for match in RELEASE.finditer(path.read_text())
    ]
    assert not mentions, "\n".join(mentions)


def is_endless(function: ast.AsyncFunctionDef) -> bool:
    """Return whether a coroutine has a `while True` loop that no statement leaves."""
    return any(
        isinstance(loop, ast.While)
        and isinstance(loop.test, ast.Constant)
        and not any(isinstance(node, ast.Return | ast.Break) for node in ast.walk(loop))
        for loop in ast.walk(function)
    )


def test_endless_tasks_are_supervised() -> None:
    """A loop that is started as a bare task ends unnoticed at its first exception."""
    bare = []
    for module, path in modules().items():
        if not module.startswith(("labkit.daemon", "labkit.host", "labkit.base.environment")):
            continue
        source = path.read_text()
        if "async def" not in source or "while " not in source:
            continue
        nodes = list(ast.walk(ast.parse(source)))
        endless = {
            node.name
            for node in nodes
            if isinstance(node, ast.AsyncFunctionDef) and is_endless(node)
        }
        for node in nodes if endless else ():
            match node:
                case ast.Call(
                    ast.Attribute(attr="create_task" | "ensure_future" | "spawn"),
                    [ast.Call(ast.Attribute(attr=name) | ast.Name(id=name)), *_],
                ) if name in endless:
                    bare.append(f"{module}:{node.lineno} starts {name} without base.tasks")
    assert not bare, "\n".join(bare)


def test_the_top_level_has_only_the_documented_entries() -> None:
    root = PACKAGE.parent
    if not (root / ".git").exists():
        pytest.skip("not a git checkout")
    listed = subprocess.run(
        ["git", "ls-files", "-z"], cwd=root, capture_output=True, check=True
    ).stdout.decode()
    top = {name.split("/")[0] for name in listed.split("\0") if name}
    documented = {
        "pyproject.toml",
        "constraints.txt",
        "course.toml",
        "biome.jsonc",
        "tsconfig.json",
        "README.md",
        "labkit",
        "native",
        "notebooks",
        "exercises",
        "tests",
        "binder",
        "Makefile",
        "LICENSE",
        "CHANGELOG.md",
        "CONTRIBUTING.md",
        "SECURITY.md",
        "docs",
    }
    assert {name for name in top if not name.startswith(".")} <= documented


def test_every_test_module_has_a_unique_name() -> None:
    """Pytest imports test modules by their bare names; duplicate names cannot be collected."""
    observed: dict[str, Path] = {}
    for path in sorted((PACKAGE.parent / "tests").rglob("test_*.py")):
        if (path.parent / "__init__.py").exists():
            continue
        assert path.name not in observed, f"{path} and {observed[path.name]}"
        observed[path.name] = path

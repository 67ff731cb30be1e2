"""Layering rules: which package of labkit may import which (see docs/architecture.md).

A new dependency between packages is a design decision. Add it here first, with a reason.
"""

from __future__ import annotations

import ast
import re
import subprocess
from collections import defaultdict
from collections.abc import Iterator
from functools import cache
from graphlib import CycleError, TopologicalSorter
from pathlib import Path

import pytest

PACKAGE = Path(__file__).resolve().parents[2] / "labkit"

# The formats that clients and servers share. They import only labkit.base.
SHARED = ("labkit.dockerapi", "labkit.kubeapi")
# The records of teaching that clients and daemons read too, lowest first. None talks to a lab.
RECORDS = ("labkit.grader_mode", "labkit.coursefiles", "labkit.exam_journal", "labkit.lesson_labs")

WITHOUT_TEACHING = ("labkit.base", "labkit.cluster", "labkit.load", "labkit.world", *SHARED)

# The teaching product, lowest first. Each package may import those before it.
TEACHING = (
    "labkit.views",
    "labkit.judging",
    "labkit.sandbox",
    "labkit.outline",
    "labkit.progress",
    "labkit.coursecopy",
    "labkit.cells",
    "labkit.toolbox",
    "labkit.recording",
    "labkit.tutor",
    "labkit.grading",
    "labkit.exercise",
    "labkit.practice",
    "labkit.exam",
    "labkit.terminal",
    "labkit.gradebook",
    "labkit.editing",
    "labkit.authoring",
    "labkit.notebook",
)
# They reach a lab as any other client does, never through labkit.daemon or labkit.host.
CLIENT_SIDE = (
    "labkit.client",
    "labkit.commands",
    "labkit.controller",
    "labkit.diagnosis",
    "labkit.targets",
)

LEARNERS_CODE = ("labkit.practice.learner_module", "labkit.practice.watchdog")

# What each layer may import besides itself, labkit.base and SHARED. The longest prefix applies.
ALLOWED: dict[str, tuple[str, ...]] = {
    "labkit": (*TEACHING, *CLIENT_SIDE),
    "labkit.base": (),
    "labkit.world": (),
    "labkit.dockerapi": (),
    "labkit.kubeapi": (),
    "labkit.load": (),
    "labkit.host": ("labkit.world",),
    "labkit.host.isolation": (),
    # The snapshotter describes a root filesystem with the types of the container spec.
    # Which overlayfs attributes apply to a stack of layers depends on who mounts it.
    "labkit.host.image": ("labkit.host.isolation.spec", "labkit.host.isolation.probe"),
    "labkit.host.network": (),
    "labkit.host.offline": ("labkit.host.image", "labkit.host.isolation"),
    "labkit.host.engine": (
        "labkit.world",
        "labkit.host.isolation",
        "labkit.host.image",
        "labkit.host.network",
        "labkit.host.offline",
    ),
    "labkit.cluster": ("labkit.world",),
    # Both orchestrators build on these packages; neither imports the other.
    "labkit.cluster.raft": ("labkit.world", "labkit.cluster.blobs"),
    "labkit.cluster.raft_simulation": (
        "labkit.world",
        "labkit.cluster.linearizability",
        "labkit.cluster.raft",
        "labkit.cluster.store",
    ),
    "labkit.cluster.gossip": ("labkit.world",),
    "labkit.cluster.blobs": (),
    "labkit.cluster.store": ("labkit.world", "labkit.cluster.blobs", "labkit.cluster.raft"),
    "labkit.cluster.control": (
        "labkit.world",
        "labkit.cluster.store",
    ),
    "labkit.cluster.scheduler": ("labkit.world", "labkit.cluster.control"),
    "labkit.cluster.swarm": (
        "labkit.world",
        "labkit.cluster.control",
        "labkit.cluster.scheduler",
        "labkit.cluster.store",
    ),
    "labkit.cluster.kube": (
        "labkit.world",
        "labkit.cluster.control",
        "labkit.cluster.scheduler",
        "labkit.cluster.store",
    ),
    "labkit.daemon": ("labkit.host", "labkit.load", "labkit.cluster", "labkit.world"),
    # A lab's processes may run in another kernel than the notebook, so this queries the daemon.
    "labkit.isolation": ("labkit.host.isolation", "labkit.client"),
    # A learner's controller is tested like the built-in ones and connects to a cluster.
    "labkit.controller": ("labkit.cluster", "labkit.client"),
    "labkit.client": (),
    # Other engines and clusters have no labkitd: their views come from public APIs and pure code.
    "labkit.targets": ("labkit.client", "labkit.cluster", "labkit.load"),
    # It decides with the cluster's own policy and routing code.
    "labkit.diagnosis": ("labkit.client", "labkit.cluster", "labkit.targets"),
    "labkit.commands": ("labkit.client", "labkit.diagnosis", "labkit.targets"),
    # It reads Pods and selectors with the cluster's own code, as the diagnosis does.
    "labkit.commands.explain": (
        "labkit.cluster",
        "labkit.commands",
        "labkit.diagnosis",
        "labkit.targets",
    ),
    # `setup` and `up` examine the machine as the user; a rootless daemon is root of a namespace.
    "labkit.commands.lab": (
        "labkit.commands",
        "labkit.client",
        "labkit.targets",
        "labkit.host.isolation",
    ),
    **{package: (*CLIENT_SIDE, *TEACHING[:index]) for index, package in enumerate(TEACHING)},
    **{package: RECORDS[:index] for index, package in enumerate(RECORDS)},
    # A typed secret is encrypted as the engine's are.
    "labkit.recording": (
        *CLIENT_SIDE,
        *TEACHING[: TEACHING.index("labkit.recording")],
        "labkit.world.real.cipher",
    ),
    # It examines the machine as `labkit up` does, and builds the modules of the lab's own kernel.
    "labkit.setup": ("labkit.commands", "labkit.daemon.uml", "labkit.host.isolation"),
    # The sandbox gets its user IDs and cgroups as a rootless lab does.
    "labkit.sandbox": (
        "labkit.coursefiles",
        "labkit.judging",
        "labkit.client",
        "labkit.host.isolation",
    ),
    # The builder's own parser finds a project's base images, before there is a lab to build in.
    "labkit.practice.project.builds": (
        "labkit.host.image.builder.dockerfile",
        "labkit.host.image.builder.plan",
    ),
    # Instructors get a copy of it, so it uses only the public API.
    "labkit.authoring.exercise.example_incidents": ("labkit.checks", "labkit.incidents"),
    "labkit.authoring.exercise.example_kubernetes_incidents": ("labkit.checks", "labkit.incidents"),
    # The trace that a student investigates is a run of the cluster's own Raft.
    "labkit.practice.drills.catalog.incidents.consensus": (
        "labkit.cluster.raft_simulation",
        "labkit.judging",
        "labkit.practice.drills",
    ),
    # Its random runs use the generator of the other simulations.
    "labkit.practice.raft": (
        *LEARNERS_CODE,
        "labkit.judging",
        "labkit.views",
        "labkit.world.sim.rng",
    ),
    # A learner's placement is judged with the cluster's own reading of Pods and taints.
    "labkit.practice.scheduler": (
        *LEARNERS_CODE,
        "labkit.cluster.kube",
        "labkit.controller",
        "labkit.judging",
        "labkit.views",
    ),
    # The editor works without a lab, from the API server's schemas and the builder's parser.
    "labkit.editing": (
        "labkit.cluster.kube.apiserver",
        "labkit.commands",
        "labkit.coursefiles.writefile_cell",
        "labkit.host.image.builder.dockerfile",
        "labkit.outline.lesson",
    ),
    "labkit.checks": TEACHING,
    "labkit.exercises": (*TEACHING, "labkit.cluster"),
    "labkit.reference": (*TEACHING, "labkit.cli"),
    "labkit.completion": ("labkit.cli", "labkit.client", "labkit.commands", "labkit.views"),
    "labkit.cli": (*TEACHING, "labkit.client", "labkit.commands"),
}

# The packages of labkit.daemon, lowest first. Each may import only from earlier rows, which keeps
# the two orchestrators independent of each other.
DAEMON_ORDER = (
    ("common",),
    ("http", "uml"),
    ("api", "controlplane", "workloads"),
    ("docker_host",),
    ("kube", "swarm"),
    ("nodes",),
    ("labkitd", "repair", "testbed", "upgrade"),
    ("__main__",),
)

WORD = r"[A-Z]?[a-z]+"
ANSWERS = "labkit.coursefiles.answers"

NONDETERMINISTIC_MODULES = frozenset(
    {"time", "random", "socket", "asyncio", "threading", "uuid", "secrets"}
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


def layer_of(module: str) -> str:
    return max((layer for layer in ALLOWED if is_within(module, layer)), key=len)


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Yield the nested statements. Unlike ast.walk, this passes over the many expressions."""
    for field in ("body", "orelse", "finalbody", "handlers", "cases"):
        for child in getattr(node, field, ()):
            yield child
            yield from statements(child)


@cache
def imports(module: str) -> list[tuple[int, str]]:
    """Return the line and target of each import, including local and type-only imports.

    The target of `from x import y` is `x.y` if that is a module, and `x` otherwise.
    """
    path = modules()[module]
    package = module if path.name == "__init__.py" else module.rpartition(".")[0]
    targets = []
    for node in statements(ast.parse(path.read_bytes())):
        if isinstance(node, ast.Import):
            targets += [(node.lineno, alias.name) for alias in node.names]
        elif isinstance(node, ast.ImportFrom):
            base = node.module or ""
            if node.level:
                stem = package.split(".")[: len(package.split(".")) - node.level + 1]
                base = ".".join([*stem, base] if base else stem)
            for alias in node.names:
                full = f"{base}.{alias.name}"
                targets.append((node.lineno, full if full in modules() else base))
    return targets


def import_graph() -> dict[str, set[str]]:
    return {
        module: {name for _, name in imports(module) if name in modules() and name != module}
        for module in modules()
    }


def sibling_graph(graph: dict[str, set[str]]) -> dict[str, set[str]]:
    """Lift each import to the two direct children of the innermost package that has both ends."""
    siblings = defaultdict(set)
    for module, targets in graph.items():
        for target in targets:
            source_parts, target_parts = module.split("."), target.split(".")
            for depth in range(1, min(len(source_parts), len(target_parts)) + 1):
                if source_parts[:depth] != target_parts[:depth]:
                    siblings[".".join(source_parts[:depth])].add(".".join(target_parts[:depth]))
                    break
    return siblings


def find_cycle(graph: dict[str, set[str]]) -> list[str]:
    """Return one cycle in import order, or an empty list if the graph is acyclic."""
    try:
        TopologicalSorter(graph).prepare()
    except CycleError as error:
        return list(reversed(error.args[1]))
    return []


def test_imports_follow_the_layers() -> None:
    violations = []
    for module in modules():
        layer = layer_of(module)
        allowed = ("labkit.base", *ALLOWED[layer], *([layer] if layer != "labkit" else []))
        if layer not in ("labkit.base", *SHARED):
            allowed += SHARED
        if not any(is_within(layer, other) for other in (*WITHOUT_TEACHING, *RECORDS)):
            allowed += RECORDS
        for line, name in imports(module):
            # Any module may import the top-level package, which holds the version.
            if name.startswith("labkit.") and not any(is_within(name, other) for other in allowed):
                violations.append(f"{module}:{line} imports {name}; allowed: {allowed}")
    assert not violations, "\n".join(violations)


def test_base_defines_nothing_for_a_teaching_feature() -> None:
    """A fact that a lower layer needs is passed down, or goes into one of RECORDS."""
    features = {"course", "chapter", "exercise", "exam", "drill", "learner", "student", "grader"}
    violations = []
    for module, path in modules().items():
        if is_within(module, "labkit.base"):
            definitions = statements(ast.parse(path.read_bytes()))
            for name in (module, *(getattr(node, "name", None) or "" for node in definitions)):
                words = {word.lower().removesuffix("s") for word in re.findall(WORD, name)}
                if words & features or ("lesson" in words and module != "labkit.base.paths"):
                    violations.append(f"{module} defines {name}")
    assert not violations, "\n".join(violations)


def test_only_the_store_reads_and_writes_progress() -> None:
    """The other users of the answers' files handle an exercise's answers, or only name a file."""
    users = {module for module, names in import_graph().items() if ANSWERS in names}
    assert users == {
        "labkit",
        # The views lie below the store, and must know which stages of a build are passed.
        "labkit.coursefiles.check_scores",
        "labkit.exam.assignment",
        "labkit.exercise.instant",
        "labkit.exercise.kept_points",
        "labkit.practice.drills.incident_trial",
        "labkit.practice.project.findings",
        "labkit.progress.store",
        "labkit.recording.exercise_history",
        "labkit.sandbox.lab",
    }


def test_daemon_packages_import_only_lower_ones() -> None:
    rank = {
        f"labkit.daemon.{name}": index for index, row in enumerate(DAEMON_ORDER) for name in row
    }
    assert set(rank) == {name for name in modules() if name.rpartition(".")[0] == "labkit.daemon"}
    violations = [
        f"{package} imports {target}"
        for package, targets in sibling_graph(import_graph()).items()
        for target in targets
        if package in rank and rank[target] >= rank[package]
    ]
    assert not violations, "\n".join(violations)


def test_modules_have_no_import_cycles() -> None:
    cycle = find_cycle(import_graph())
    assert not cycle, " imports ".join(cycle)


def test_packages_have_no_import_cycles() -> None:
    """Within each package, the graph of its direct children is acyclic."""
    cycle = find_cycle(sibling_graph(import_graph()))
    assert not cycle, " imports ".join(cycle)


def test_a_package_cycle_is_detected_without_a_module_cycle() -> None:
    graph = {"top.a.x": {"top.b.deep.x"}, "top.b.y": {"top.a.y"}}
    assert not find_cycle(graph)
    assert set(find_cycle(sibling_graph(graph))) == {"top.a", "top.b"}


def test_cluster_code_imports_no_clock_randomness_or_io() -> None:
    for module in modules():
        if is_within(module, "labkit.cluster"):
            for line, name in imports(module):
                assert name.split(".")[0] not in NONDETERMINISTIC_MODULES, (
                    f"{module}:{line} imports {name}"
                )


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
        if not module.startswith(("labkit.daemon", "labkit.host", "labkit.world")):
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

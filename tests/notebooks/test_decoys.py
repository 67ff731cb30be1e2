"""Chapters, exercises and drills run beside a learner's own objects, and change none."""

from __future__ import annotations

import re
import shutil
import tomllib
from collections.abc import Callable, Iterator
from contextlib import closing
from itertools import pairwise
from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbclient import NotebookClient

from labkit.base.paths import LabPaths
from labkit.client import ownership
from labkit.client.ownership import record, removal
from labkit.coursefiles.markup import read_marks
from labkit.practice.drills.drill import choose_drill
from labkit.practice.drills.runner import Runner
from labkit.tutor.progress import TOPICS

from .conftest import ROOT, need_images, over_unix_sockets, remove_everything
from .decoys import Decoys, lab_api, names_in, succeed
from .writes import Writes, trash

pytestmark = pytest.mark.namespaces

CHAPTERS = sorted((ROOT / "notebooks").glob("[0-9]*.ipynb"))
EXERCISES = [
    path.parent
    for path in sorted((ROOT / "exercises").glob("*/exercise.toml"))
    if "setup" in tomllib.loads(path.read_text())
]
PART = re.compile(r"labkit\.part\(")


def sample(values: list[Any], *quick: str) -> list[Any]:
    """Return test parameters, all of them slow except those whose name starts with `quick`."""
    names = [getattr(value, "stem", value) for value in values]
    return [
        pytest.param(
            value, id=name, marks=pytest.mark.quick if name.startswith(quick) else pytest.mark.slow
        )
        for value, name in zip(values, names, strict=True)
    ]


@pytest.fixture
def decoys(private_lab: LabPaths, monkeypatch: pytest.MonkeyPatch) -> Iterator[Decoys]:
    monkeypatch.delenv("KUBECONFIG", raising=False)
    decoys = Decoys()
    yield decoys
    decoys.remove()
    if lab_api("GET", "/v1/inventory")["cluster"]:
        lab_api("DELETE", "/v1/kube")
    for owner in record.owners():
        ownership.remove(owner)
    remove_everything(private_lab)


def code_cells(path: Path) -> list[Any]:
    notebook = nbformat.from_dict(read_marks(nbformat.read(path, 4)))
    return [cell for cell in notebook.cells if cell.cell_type == "code"]


def declared_in(cells: list[Any]) -> dict[str, Any]:
    return dict(
        next(c for c in cells if PART.search(c.source)).metadata.get("labkit", {}).get("names", {})
    )


def run(
    cells: list[Any],
    cwd: Path,
    before_cell: Callable[[Any], None] | None = None,
    *,
    allow_errors: bool = False,
) -> str:
    """Run cells in a new kernel, and return all that they showed."""
    notebook = nbformat.v4.new_notebook(cells=cells)
    with over_unix_sockets() as config:
        NotebookClient(
            notebook,
            config=config,
            timeout=300,
            allow_errors=allow_errors,
            resources={"metadata": {"path": str(cwd)}},
            on_cell_execute=lambda cell, cell_index: before_cell and before_cell(cell),
        ).execute()
    return str([cell.outputs for cell in notebook.cells])


@pytest.mark.parametrize("path", sample(CHAPTERS, "07"))
def test_a_chapter_runs_beside_the_learners_work(
    path: Path, decoys: Decoys, private_lab: LabPaths, tmp_path: Path
) -> None:
    need_images(private_lab, path)
    number, cells = path.name[:2], code_cells(path)
    names = names_in("\n".join(cell.source for cell in cells), declared_in(cells))
    decoys.unused("before")
    decoys.file(tmp_path / f"work-{number}" / "Dockerfile")
    second_part = [cell for cell in cells if PART.search(cell.source)][:2][-1]  # or the only one
    trash("empty", "--force")
    writes = Writes(f"chapter:{number}", tmp_path)

    def work_in_a_terminal(cell: Any) -> None:
        if PART.search(cell.source) or cell.id == cells[-1].id:
            writes.write_everywhere()
        if cell.id == second_part.id:
            decoys.unused("meanwhile")
        elif cell.id == cells[-1].id:
            decoys.heirs(f"labkit.chapter={number}")
            decoys.under(names)
            decoys.inside_clusters()

    starts = [index for index, cell in enumerate(cells) if PART.search(cell.source)]
    for start, end in pairwise([0, *starts[1:], len(cells)]):  # each part in a new kernel
        run(cells[start:end], tmp_path, work_in_a_terminal)
    assert decoys.changed() == []
    left = {entry.kind for entry in removal.existing(f"chapter:{number}")}
    assert left <= {"swarm", "cluster", "node", "membership"}  # they hold a decoy
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert [path for path in files if path.read_bytes() != b"mine"] == []
    assert writes.lost() == []


@pytest.mark.parametrize("path", sample(CHAPTERS, "08"))
def test_a_chapter_whose_names_are_taken_suggests_a_separate_lab(
    path: Path, decoys: Decoys, tmp_path: Path
) -> None:
    cells = code_cells(path)
    source, declared = "\n".join(cell.source for cell in cells), declared_in(cells)
    names = names_in(source, declared)
    if "kubectl" in source:
        decoys.cluster()
    if "swarm" in source:
        decoys.swarm()
    decoys.under(names)
    first = next(cell for cell in cells if PART.search(cell.source))
    shown = run([first, cells[-1]], tmp_path, allow_errors=True)
    assert decoys.changed() == []
    if any(names.values()) or "%swarm up" in source:
        assert "%lab separate" in shown


@pytest.mark.slow
def test_a_separate_lab_leaves_the_learners_lab_alone(
    decoys: Decoys, private_lab: LabPaths, tmp_path: Path
) -> None:
    decoys.docker("container", "db", "create --name db busybox")
    decoys.swarm()
    require = "require_names('90', {'containers': ['db'], 'swarm': True})"
    sources = [
        f"%load_ext labkit\nfrom labkit.notebook.magics.chapter import require_names\n{require}",
        "%lab separate",
        f"{require}\n%lab chapter 90\n%docker swarm init\n%docker volume create db",
        "import labkit\nlabkit.answer('shared', 1)",
        "%lab leave 90",
        "%docker ps -a --format 'back with {{.Names}}'",
    ]
    shown = run(list(map(nbformat.v4.new_code_cell, sources)), tmp_path, allow_errors=True)
    assert "yours: container db, the swarm" in shown
    assert "removed the swarm; volume db" in shown
    assert "back with db" in shown
    assert "shared" in (private_lab.home / "answers/notebook.json").read_text()
    assert decoys.changed() == []


def copy_of(folder: Path, parent: Path) -> Path:
    ignore = shutil.ignore_patterns("*.toml", "*.py", "solution.*")
    return shutil.copytree(folder, parent / folder.name, ignore=ignore)


@pytest.mark.parametrize("folder", sample(EXERCISES, "04", "06"))
def test_an_exercises_given_cells_leave_the_learners_work_alone(
    folder: Path, decoys: Decoys, private_lab: LabPaths, tmp_path: Path
) -> None:
    need_images(private_lab, folder)
    cells = [
        cell
        for cell in code_cells(folder / f"{folder.name}.ipynb")
        if not cell.metadata.nbgrader.solution and cell.source not in ("%check", "%handin")
    ]
    setup = tomllib.loads((folder / "exercise.toml").read_text())["setup"]
    assert set(setup) <= {cell.metadata.nbgrader.grade_id for cell in cells}
    source = "\n".join(cell.source for cell in cells)
    names = names_in(source, {"containers": ["treasure", "spare"]})
    names["containers"].discard("warehouse")  # without its registry, the setup waits in vain
    if "kubectl" in source:
        decoys.cluster()
        decoys.pod("thesis")
    if "swarm " in source:
        decoys.swarm()
    for name in " ".join(re.findall(r"%lab nodes add (.+)", source)).split():
        decoys.node(name)
    decoys.under(names)
    decoys.unused("before")
    copy = copy_of(folder, tmp_path)
    decoys.files_named_in(source, copy)
    run(cells, copy, allow_errors=True)
    assert decoys.changed() == []
    leave = f"%load_ext labkit\n%lab leave exercise {folder.name[:2]}"
    assert f"exercise {folder.name[:2]}: " in run([nbformat.v4.new_code_cell(leave)], copy)
    assert decoys.changed() == []


@pytest.mark.slow
def test_an_exercise_that_needs_a_cluster_to_itself_is_solved_in_a_separate_lab(
    decoys: Decoys, tmp_path: Path
) -> None:
    decoys.cluster()
    decoys.pod("thesis")
    folder = ROOT / "exercises/22-scheduling"
    cells = [cell for cell in code_cells(folder / "solution.ipynb") if cell.source != "%handin"]
    first, separate, leave = map(
        nbformat.v4.new_code_cell, (cells[1].source, "%lab separate", "%lab leave exercise 22")
    )
    shown = run([first, separate, *cells, leave], copy_of(folder, tmp_path), allow_errors=True)
    assert shown.count("yours: the cluster") == 2  # the error's value and its displayed text
    assert re.search(r"22-scheduling: (\d+) of \1\b", shown)
    assert "uses your own lab again" in shown
    assert decoys.changed() == []


@pytest.mark.busybox
@pytest.mark.id_range
@pytest.mark.parametrize("topic", sample(list(TOPICS), "volumes"))
def test_a_drill_leaves_the_learners_objects_alone(
    topic: str, decoys: Decoys, tmp_path: Path
) -> None:
    drill = choose_drill(list(TOPICS).index(topic), topic, 1)
    app = drill.values["app"]
    decoys.unused("before")
    with closing(Runner(drill, tmp_path)) as runner:
        runner.ensure_unused()
        runner.build()
        decoys.unused(f"{app}-notes")
        decoys.heirs(f"labkit.drill={app}")
        decoys.inside_clusters()
        decoys.file(runner.directory / "notes.txt")
        if drill.scenario.name == "docker":  # a repair by hand replaces a container
            succeed(runner.fill("docker rm -f <web>"))
            succeed(runner.fill("docker create --name <web> --network <front> busybox"))
        kept = runner.remove()
    assert decoys.changed() == []
    assert kept[-1] == f"kept the files that you added to {runner.directory}"
    containers = succeed("docker ps -a --format {{.Names}}").split()
    assert [name for name in containers if app in name] == [f"{app}-notes"]
    shutil.rmtree(runner.directory)

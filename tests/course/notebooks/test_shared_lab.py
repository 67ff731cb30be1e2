"""A chapter that the learner sends to their own lab changes nothing of the learner's."""

from __future__ import annotations

import os
import re
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path
from typing import Any

import nbformat
import pytest
from nbclient import NotebookClient

from labkit.base.lab.paths import LabPaths
from labkit.client import ownership
from labkit.client.ownership import record, removal
from labkit.client.selection import Selection
from labkit.records.course.markup import read_marks
from tests.course.conftest import ROOT, need_images, over_unix_sockets, remove_everything
from tests.support.learners.decoys import Decoys, lab_api, names_in
from tests.support.learners.writes import Writes, trash

pytestmark = [pytest.mark.namespaces, pytest.mark.slow, pytest.mark.clean_home]

PART = re.compile(r"labkit\.part\(")


@pytest.fixture
def decoys(private_lab: LabPaths, monkeypatch: pytest.MonkeyPatch) -> Iterator[Decoys]:
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("LABKIT_LESSON_LABS", "off")
    decoys = Decoys()
    yield decoys
    decoys.remove()
    if lab_api("GET", "/v1/inventory")["cluster"]:
        lab_api("DELETE", "/v1/kube")
    for owner in record.owners(LabPaths.from_environment()):
        ownership.remove(owner, selection=Selection.from_environment())
    remove_everything(private_lab)


def code_cells(path: Path) -> list[Any]:
    notebook = nbformat.from_dict(read_marks(nbformat.read(path, 4)))
    leave = nbformat.v4.new_code_cell(f"%lab leave {path.name[:2]}")
    return [*(cell for cell in notebook.cells if cell.cell_type == "code"), leave]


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


@pytest.mark.parametrize(
    "path", sorted(ROOT.glob("notebooks/[01][27]-*.ipynb")), ids=os.path.basename
)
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
    left = {
        entry.kind for entry in removal.existing(f"chapter:{number}", Selection.from_environment())
    }
    assert left <= {"swarm", "cluster", "node", "membership"}  # they hold a decoy
    files = [path for path in tmp_path.rglob("*") if path.is_file()]
    assert [path for path in files if path.read_bytes() != b"mine"] == []
    assert writes.lost() == []


@pytest.mark.parametrize(
    "path", sorted(ROOT.glob("notebooks/[01][48]-*.ipynb")), ids=os.path.basename
)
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


def test_a_separate_lab_leaves_the_learners_lab_alone(
    decoys: Decoys, private_lab: LabPaths, tmp_path: Path
) -> None:
    decoys.docker("container", "db", "create --name db busybox")
    decoys.swarm()
    require = (
        "require_names('90', {'containers': ['db'], 'swarm': True}, Selection.from_environment())"
    )
    sources = [
        "%load_ext labkit\nfrom labkit.jupyter.magics.chapter import Selection, require_names",
        require,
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

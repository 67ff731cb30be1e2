"""What a course copy needs if git, nbgitpuller or a zip file has made it, and not labkit.

Such a copy is the published directory itself: readable by every account, and with the same seed
as every classmate's. It becomes the learner's own when they open a notebook in it.
"""

from __future__ import annotations

import hashlib
import os
from pathlib import Path

from labkit.base.files.private_directory import make_private
from labkit.base.files.stored_file import locked, replace_file
from labkit.lessons.copy.cell_merge import hashes
from labkit.lessons.copy.copy_seed import ensure_seed, is_begun, seed_cells, seeded
from labkit.lessons.copy.manifest import read_manifest, write_manifest
from labkit.lessons.copy.upgrade import is_beside_its_course
from labkit.records.course.course_config import load_course
from labkit.records.course.course_copy import MARK, copy_around, learner_lab
from labkit.records.course.course_directory import SOURCE
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import document_text, parse_document
from labkit.records.course.seed_cell import DRAWN_SEEDS, seed_in


def record_published(directory: Path) -> None:
    """Record that this user publishes to a directory, which is then no copy of theirs."""
    record = published_record(directory)
    record.parent.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    record.parent.mkdir(exist_ok=True)
    record.touch()


def published_record(directory: Path) -> Path:
    """Return the file that exists once this user has published to a directory."""
    digest = hashlib.sha256(os.fsencode(directory.resolve())).hexdigest()
    return learner_lab().home / "published-courses" / digest


def adopt(notebook: Path) -> int | None:
    """Make a notebook's copy private, and seed an untouched exercise. Return a seed that it wrote.

    Raises LabkitError and OSError.
    """
    folder = copy_around(notebook)
    if folder is None or not (folder / SOURCE).is_dir():
        return None
    if published_record(folder).exists() or is_beside_its_course(folder):
        return None
    make_private(folder)
    name = notebook.absolute().relative_to(folder).as_posix()
    if not name.startswith("exercises/"):
        return None
    with locked(folder / MARK):
        manifest, document = read_manifest(folder), parse_document(notebook.read_bytes())
        seeds = {seed_in(source_of(cell)) for cell in seed_cells(document)}
        has_own_seed = any(seed in DRAWN_SEEDS for seed in seeds if seed)
        given = manifest.notebooks.get(name)
        if not seeds or has_own_seed or not given or is_begun(document, given):
            return None
        seed = ensure_seed(folder, load_course(folder / SOURCE))
        if seed is not None:
            document = seeded(document, seed)
            replace_file(notebook, document_text(document), mode=0o644)
            given.update(hashes(seed_cells(document)))
            write_manifest(folder, manifest)
    return seed

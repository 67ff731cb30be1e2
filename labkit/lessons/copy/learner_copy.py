"""A learner's copy of the course, and updates that preserve the learner's work.

The `manifest` has a hash of each cell and file as it was handed out.

A chapter is merged cell by cell, by ID. If its IDs or the manifest are lost, the learner's version
becomes NAME.earlier.ipynb, and the new one takes its name.

An exercise is graded from top to bottom, so new code above an answer could make that answer wrong.
It is merged only if the course's code is unchanged up to the learner's last work, and that work is
not on an earlier edition. Otherwise it stays as it is, and the new one becomes NAME.new.ipynb.
"""

from __future__ import annotations

import contextlib
import errno
import re
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from itertools import count
from pathlib import Path
from typing import Any

from labkit.base.errors import Conflict, InvalidParameter, SystemFailure
from labkit.base.files.private_directory import make_private
from labkit.base.files.stored_file import locked, remove_abandoned, replace_file
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import is_executable, set_executable
from labkit.base.files.written_files import WrittenFiles
from labkit.base.output.listing import abbreviate
from labkit.base.output.sanitize import for_terminal
from labkit.lessons.copy.cell_merge import (
    code_hashes,
    digest,
    has_work,
    hashes,
    is_work_unaffected,
    merge,
    merge_chapter,
    unapplied_corrections,
)
from labkit.lessons.copy.copy_seed import (
    ensure_seed,
    is_begun,
    seeded,
    stored_seed,
    was_given_unseeded,
)
from labkit.lessons.copy.generated_page import write_page
from labkit.lessons.copy.manifest import (
    Manifest,
    finish_interrupted_update,
    read_manifest,
    replace_notebook,
    write_manifest,
)
from labkit.lessons.copy.start_page import start_page
from labkit.lessons.copy.upgrade import upgrade_hashes, upgrade_manifest
from labkit.lessons.outline.lesson import learners_form, read_lesson
from labkit.lessons.outline.navigation import Navigation
from labkit.lessons.progress.store import (
    chosen_route,
    last_part,
    record_last_part,
    record_route,
    steps_done,
)
from labkit.records.course.answers_directory import answers_of_copy, prepare_copy
from labkit.records.course.course_config import Course, Route, load_course, number_of
from labkit.records.course.course_copy import MARK, STATE, current_copy
from labkit.records.course.course_directory import course_of, is_course
from labkit.records.course.editions import edition_folder
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.exercise_source import exercise_file, read_for_students
from labkit.records.course.given_files import given_files
from labkit.records.course.links import (
    AGENTS,
    notebooks_of,
    supporting_files,
    without_links_outside,
)
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import document_text, parse_document, read_document
from labkit.records.course.private_content import public_document
from labkit.records.course.upgrade_clone import replacement_notices

_BACKUPS = f"{STATE}/before-update"
_LEDGER = f"{STATE}/files.log"
"""The data files that an update has written, until the manifest has them."""
_MACHINE_NOTICE = ".labkit-machine.md"
_LEARN = re.compile(r"""(labkit\.learn\(["']\d\d\.\d+["'])\)""")
_MAX_NAMED = 8


@dataclass
class CopyResult:
    """The result of `copy_course`: the new, updated and unreadable files.

    `kept` maps each notebook with a learner's work that could not be merged to its new version.
    `skipped` has the other files that were not updated because the learner had changed them, and
    `trashed` those that were moved to `labkit trash` before they were replaced.
    """

    folder: Path
    new: list[str] = field(default_factory=list)
    updated: list[str] = field(default_factory=list)
    unreadable: list[str] = field(default_factory=list)
    kept: dict[str, str] = field(default_factory=dict)
    skipped: list[str] = field(default_factory=list)
    trashed: list[str] = field(default_factory=list)
    notices: list[str] = field(default_factory=list)
    """Sentences on renamed, dropped and replaced notebooks, and on unapplied corrections."""
    corrected: list[str] = field(default_factory=list)
    """The exercises whose checks, settings or files have changed for this learner's notebook."""

    def update_notices(self) -> list[str]:
        """Return sentences that name the updated notebooks, so that a correction is noticed."""
        notices = [f"{name} was updated" for name in self.updated]
        if len(notices) > _MAX_NAMED:
            notices = [f"{len(notices)} notebooks were updated"]
        for name in map(for_terminal, self.corrected):
            notices.append(
                f"the exercise {name} was corrected: if you have worked on it, run Check again, "
                "and hand in again if you change your work"
            )
        return [*notices, *self.kept_notices()]

    def kept_notices(self) -> list[str]:
        """Return sentences that say where the learner's version of a file is."""
        notices = [
            f"{new} could not be merged; your work is in {theirs}"
            if ".earlier" in theirs
            else f"{theirs} keeps your work, and can still be handed in; its new version is {new}"
            for theirs, new in self.kept.items()
        ]
        notices += map(for_terminal, self.notices)
        if self.skipped:
            notices.append(
                f"kept your version of {_listed(self.skipped)}; "
                "to get the course's new version, rename yours and update again"
            )
        if self.trashed:
            notices.append(
                f"the previous version of {_listed(self.trashed)} is in `labkit trash`, "
                "in case you had changed it"
            )
        return notices


def _listed(names: list[str]) -> str:
    return for_terminal(abbreviate(names, _MAX_NAMED))


def copy_course(
    folder: Path, trashed: Iterable[str] = (), *, has_learner: bool = True
) -> CopyResult:
    """Copy the course into `folder`, or update the copy that is there.

    The result also reports the files that the caller has `trashed` for this update. The copy that
    is published for a whole class has no learner, and so no seed.
    """
    from labkit.lessons.copy.cheat_sheet import cheat_sheet  # loads every command table

    source = course_of(folder)
    course, result = load_course(source), CopyResult(folder, trashed=list(trashed))
    if is_course(folder):
        raise Conflict(
            f"cannot copy a course to {folder}: it holds a course's originals",
            hint="labkit course preview",
        )
    result.notices += replacement_notices(course.replaced)
    try:
        folder.mkdir(parents=True, exist_ok=True)
        make_private(folder)
        with locked(folder / MARK):
            is_new = not (folder / MARK).exists()
            manifest = read_manifest(folder)
            result.trashed += upgrade_manifest(manifest, folder, course)
            finish_interrupted_update(folder, manifest)
            seed = ensure_seed(folder, course) if has_learner else None
            if is_new:  # only a marked copy can inherit the answers, which decide its route
                write_manifest(folder, manifest)
            prepare_copy(folder, is_new=is_new)
            with answers_of_copy(folder):
                if is_new:
                    _start_on_default_route(course)
                navigation = Navigation(course, chosen_route())
            notebooks = notebooks_of(course)
            directories = {str(Path(name).parent) for name in notebooks}
            for directory in (STATE, _BACKUPS, *directories):
                remove_abandoned(folder / directory)
            _sync_files(course, manifest, result)
            for name, path in notebooks.items():
                document = _learners_edition(name, path, navigation)
                if name.startswith("notebooks/") and name not in manifest.notebooks:
                    dropped = manifest.notebooks.keys() - notebooks.keys()
                    _follow_rename(name, document, sorted(dropped), manifest, result)
                if seed is not None and _takes_seed(name, document, manifest, folder):
                    document = seeded(document, seed)
                _sync_notebook(name, path, document, manifest, result)
            for name in sorted(manifest.notebooks.keys() - notebooks.keys()):
                _remove_if_untouched(name, manifest, result)
            write_manifest(folder, manifest)
            (folder / _LEDGER).unlink(missing_ok=True)
        write_page(folder, "cheat-sheet.md", cheat_sheet(source, navigation.numbers))
        _write_start_page(folder)
        for name in ("playground.ipynb", "tour.ipynb"):
            if not (folder / name).exists():
                _write(folder / name, Path(__file__).with_name(name).read_text("utf-8"))
    except OSError as error:
        raise SystemFailure(
            f"cannot write the course to {folder}: {error.strerror}",
            hint="free some space, and run the command again"
            if error.errno in (errno.ENOSPC, errno.EDQUOT)
            else "choose a directory that you can write to: labkit course copy DIR",
        ) from error
    return result


def _start_on_default_route(course: Course) -> None:
    """Record the default route, unless the new copy has inherited a route or progress."""
    if chosen_route() or any(map(steps_done, course.chapters)):
        return
    for name, route in course.routes.items():
        if route.is_default:
            record_route(name)
            return


def _learners_edition(name: str, path: Path, navigation: Navigation) -> dict[str, Any]:
    """Return a notebook as it is handed out: without answers, and with its route's links."""
    document = public_document(read_for_students(path))
    if name.startswith("exercises/"):
        return document
    document = navigation.without_other_routes(document)
    for cell in document["cells"]:
        if navigation.course.replaced and cell["cell_type"] == "markdown":
            cell["source"] = _without_dead_links(source_of(cell), name, navigation.course)
    try:
        return navigation.add_to(number_of(path), learners_form(document))
    except InvalidParameter as error:
        raise InvalidParameter(f"{name}: {error.message}", hint=error.hint) from None


def _takes_seed(name: str, document: Mapping[str, Any], manifest: Manifest, folder: Path) -> bool:
    """Return whether a notebook gets the learner's seed.

    Every exercise does, unless it was begun with the default seed, on which its answers depend.
    """
    if not name.startswith("exercises/"):
        return False
    given = manifest.notebooks.get(name, {})
    if not was_given_unseeded(document, given) or not (folder / name).is_file():
        return True
    theirs = _read_notebook(folder / name)
    return theirs is not None and not is_begun(theirs, given)


def _without_dead_links(text: str, page: str, course: Course) -> str:
    """Return Markdown in which links to labkit's replaced lessons are plain text."""
    return without_links_outside(text, page, notebooks_of(course))


def given_cells(folder: Path, name: str) -> list[dict[str, Any]]:
    """Return the course's version of the cells that a notebook of the copy `folder` was given."""
    course = load_course(course_of(folder))
    original = notebooks_of(course).get(name)
    if original is None:
        return []
    if name.startswith("exercises/"):
        original = exercise_file(edition_folder(original.parent, folder / name))
    with answers_of_copy(folder):
        document = _learners_edition(name, original, Navigation(course, chosen_route()))
    given = read_manifest(folder).notebooks.get(name, {})
    seed = stored_seed(folder)
    if seed and name.startswith("exercises/") and not was_given_unseeded(document, given):
        document = seeded(document, seed)
    return [cell for cell in document["cells"] if cell.get("id") in given]


def choose_route(name: str, folder: Path | None = None) -> str:
    """Make the links of a copy, by default the current one, follow a route. Return a message."""
    folder = folder or current_copy()
    if folder is None:
        raise InvalidParameter("you have no copy of a course yet", hint="labkit lab")
    routes = load_course(course_of(folder)).routes
    if name not in routes:
        hint = f"one of: {', '.join(routes)}" if routes else "this course has only one order"
        raise InvalidParameter(f"there is no route {name!r}", hint=hint)
    with answers_of_copy(folder):
        _leave_route(routes.get(chosen_route()), routes[name])
        record_route(name)
    copy_course(folder)
    return (
        f"The start page and the chapters in {folder} now follow the route {name}.\n"
        "In a chapter that is open, choose File > Reload Notebook from Disk.\n"
    )


def _leave_route(old: Route | None, new: Route) -> None:
    """Make a learner who leaves an excerpt, such as the workshop, begin the new route at its start.

    Otherwise "Continue here" would follow the excerpt's last part, far beyond what they have read.
    """
    if old is None or not old.is_excerpt or new.is_excerpt:
        return
    if new.chapters and last_part()[:2] in old.chapters:
        record_last_part(new.chapters[0], 1)


def outdated_copy(directory: Path, number: str) -> Path | None:
    """Return the course copy around `directory` if it has other code for chapter `number`."""
    folder = next((path for path in directory.parents[:2] if (path / MARK).is_file()), None)
    chapter = load_course(course_of(folder)).chapters.get(number) if folder else None
    if folder is None or chapter is None:
        return None
    given = read_manifest(folder).notebooks.get(f"notebooks/{chapter.name}")
    cells = learners_form(public_document(read_document(chapter)))["cells"]
    is_current = not given or code_hashes(cells).items() <= upgrade_hashes(given, cells).items()
    return None if is_current else folder


def refresh_start_page(folder: Path) -> None:
    """Rewrite the start page with the current progress, if `folder` is a writable course copy."""
    with contextlib.suppress(OSError):
        if (folder / MARK).is_file():
            _write_start_page(folder)


def set_machine_notice(folder: Path, notice: str) -> None:
    """Put Markdown about the machine on the start page, or with "" remove it."""
    with contextlib.suppress(OSError):
        if (folder / MARK).is_file():
            if notice:
                _write(folder / _MACHINE_NOTICE, notice)
            else:
                (folder / _MACHINE_NOTICE).unlink()
            _write_start_page(folder)


def _write_start_page(folder: Path) -> None:
    notice = ""
    with contextlib.suppress(OSError, ValueError):
        notice = (folder / _MACHINE_NOTICE).read_text(encoding="utf-8")
    with answers_of_copy(folder):
        write_page(folder, "start.md", start_page(course_of(folder), folder, notice))


def _exercise_files(course: Course) -> dict[str, Path]:
    """Return the exercises' supporting files, by their paths in the copy."""
    files = {}
    for name, folder in course.exercises.items():
        listed = read_exercise_settings(folder).get("files")
        for path in given_files(folder, listed):
            files[f"exercises/{name}/{path.relative_to(folder).as_posix()}"] = path
    return files


def _follow_rename(
    name: str,
    document: Mapping[str, Any],
    dropped: list[str],
    manifest: Manifest,
    result: CopyResult,
) -> None:
    """Rename the learner's copy of a chapter that the course has renamed to `name`.

    A `dropped` chapter counts as renamed if the new one has most of its cell IDs.
    """
    ids = hashes(document["cells"]).keys()
    for previous in dropped:
        given, old, new = (
            manifest.notebooks[previous],
            result.folder / previous,
            result.folder / name,
        )
        if Path(previous).parent != Path(name).parent or 2 * len(ids & given) <= len(given):
            continue
        if old.exists() and not new.exists():
            old.rename(new)
            result.notices.append(f"{previous} is now {name}, with your work")
        if not old.exists():  # also if an interrupted update renamed it
            manifest.notebooks[name] = manifest.notebooks.pop(previous)
            manifest.files.pop(previous, None)
        return


def _remove_if_untouched(name: str, manifest: Manifest, result: CopyResult) -> None:
    """Remove a notebook that the course has dropped, unless the learner has worked in it."""
    path, given = result.folder / name, manifest.notebooks[name]
    theirs = _read_notebook(path) if path.is_file() and not name.endswith(".new.ipynb") else None
    if theirs and not any(has_work(cell, given) for cell in theirs["cells"]):
        path.unlink()
        del manifest.notebooks[name]
    elif theirs and manifest.files.pop(name, None):
        result.notices.append(f"{name} is no longer in the course; it stays, with your work")


def _sync_files(course: Course, manifest: Manifest, result: CopyResult) -> None:
    """Create or update the data files, except those that the learner wrote or edited."""
    sources = supporting_files(course) | _exercise_files(course)
    files = WrittenFiles(result.folder, manifest.files.items(), ledger=result.folder / _LEDGER)
    files.remove_abandoned()
    executables = {name for name, source in sources.items() if is_executable(source)}
    # Only the course's change of a mode is applied, so that the learner's own chmod stays.
    new_modes = executables.symmetric_difference(manifest.executables)
    for name, source in sources.items():
        content = source.read_bytes()
        if course.replaced and name.startswith("notebooks/") and name.endswith(".md"):
            content = _without_dead_links(read_text(source), name, course).encode()
            is_written = files.write(name, content)
        else:
            is_written = files.copy(name, source)
        if name in new_modes:
            files.copy_mode(name, source)
        revision = digest(content)
        if is_written:
            manifest.files[name] = revision
        elif manifest.files.setdefault(name, "") != revision:
            result.skipped.append(name)
    manifest.executables = sorted(executables)
    if AGENTS in manifest.files and AGENTS not in sources:  # its instructor has withdrawn it
        files.remove(AGENTS)
        del manifest.files[AGENTS]


def _sync_notebook(
    name: str, original: Path, document: Mapping[str, Any], manifest: Manifest, result: CopyResult
) -> None:
    """Create or update one notebook, and record what was distributed."""
    path, text, ours = result.folder / name, document_text(document), document["cells"]
    given, revision = manifest.notebooks.get(name, {}), digest(text.encode())
    is_exercise = name.startswith("exercises/") and not name.endswith(".new.ipynb")
    beside = f"{name.removesuffix('.ipynb')}.new.ipynb"
    write = partial(replace_notebook, result.folder, name, cells=hashes(ours), revision=revision)
    if not path.exists():
        write(text)
        result.new.append(name)
    elif (theirs := _read_notebook(path)) is None:
        result.unreadable.append(name)
        return
    elif manifest.files.get(name) == revision:
        return
    elif cells := _merged(name, path, original, theirs["cells"], ours, given):
        # In a chapter, the correction replaces the cell, and the learner's version becomes a note.
        if is_exercise and (positions := unapplied_corrections(cells, ours, given)):
            _sync_notebook(beside, original, document, manifest, result)
            result.notices.append(
                f"{name} lacks a correction of what you had edited or deleted: "
                f"see cell {', '.join(map(str, positions))} of {beside}"
            )
        if cells != theirs["cells"]:
            if any(has_work(cell, given) for cell in theirs["cells"]):
                # A cell that the course has changed or deleted loses its output.
                backup = f"{path.stem}-{digest(path.read_bytes())}.ipynb"
                copy_file(path, result.folder / _BACKUPS / backup)
            write(document_text({**theirs, "cells": cells}))
            result.updated.append(name)
    elif is_exercise:
        _sync_notebook(beside, original, document, manifest, result)
        result.kept[name] = beside
        manifest.files[name] = revision
        return
    else:
        earlier = _keep_earlier(path, theirs)
        write(text)
        result.kept[earlier.relative_to(result.folder).as_posix()] = name
    manifest.notebooks[name], manifest.files[name] = hashes(ours), revision


def _is_superseded(path: Path, original: Path) -> bool:
    """Return whether a learner's notebook is an earlier edition of the exercise `original`."""
    return edition_folder(original.parent, path) != original.parent


def _merged(
    name: str,
    path: Path,
    original: Path,
    theirs: list[Any],
    ours: list[Any],
    given: Mapping[str, str],
) -> list[Mapping[str, Any]] | None:
    """Return the cells of an updated notebook, or None if both versions must be kept."""
    ids = hashes(theirs).keys()
    if len(ids) < len(theirs):  # of cells with the same ID, or with none, a merge would keep one
        return None
    if hashes(theirs) == hashes(ours):
        return merge(theirs, ours, given)
    if ids.isdisjoint(given):  # the IDs were replaced, or the manifest is lost
        return None
    if name.startswith("notebooks/"):
        steps = read_lesson("", public_document(read_document(original))).steps
        return merge_chapter(theirs, ours, given, {step.id: step.edited_file for step in steps})
    if _is_superseded(path, original) and any(has_work(cell, given) for cell in theirs):
        return None
    return merge(theirs, ours, given) if is_work_unaffected(theirs, ours, given) else None


def _read_notebook(path: Path) -> dict[str, Any] | None:
    try:
        return parse_document(path.read_bytes())
    except InvalidParameter:
        return None


def _keep_earlier(path: Path, document: Mapping[str, Any]) -> Path:
    """Save a learner's notebook under a new name, marked so that the tutor does not judge it."""
    suffixes = (".earlier.ipynb" if n == 1 else f".earlier-{n}.ipynb" for n in count(1))
    target = next(name for name in map(path.with_suffix, suffixes) if not name.exists())
    notice = (
        "**This is your work in an earlier version of this notebook.** It is no longer updated or "
        f"checked. The current version is [{path.name}]({path.name})."
    )
    cells: list[Mapping[str, Any]] = [{"cell_type": "markdown", "metadata": {}, "source": notice}]
    if document.get("nbformat_minor", 0) >= 5:  # earlier formats allow no IDs
        cells[0] = {**cells[0], "id": f"earlier-{digest(target.name.encode())}"}
    for cell in document["cells"]:
        source, is_part = _LEARN.subn(r"\1, earlier=True)", source_of(cell))
        cells.append({**cell, "source": source} if is_part and code_hashes([cell]) else cell)
    _write(target, document_text({**document, "cells": cells}))
    return target


def copy_file(source: Path, target: Path) -> None:
    """Write a whole copy of a file unless it is there, and make it executable if the file is."""
    content = source.read_bytes()
    if not target.is_file() or target.read_bytes() != content:
        _write(target, content)
    set_executable(target, is_executable(source))


def _write(path: Path, content: str | bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    replace_file(path, content, mode=0o644)

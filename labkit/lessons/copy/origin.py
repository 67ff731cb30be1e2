"""Taking a published course from a directory or a git repository, and updating it from there."""

from __future__ import annotations

import contextlib
import hashlib
import json
import os
import tempfile
import tomllib
from collections.abc import Iterator
from pathlib import Path

from labkit.base.errors import CommandError, Conflict, InvalidParameter, LabkitError, SystemFailure
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import paths_below
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.base.output.sanitize import for_terminal
from labkit.client.trash.displaced import trash_unrecorded
from labkit.client.trash.files import FileTrash
from labkit.commands.surface import Surface
from labkit.lessons.checks.fingerprint import graded_content
from labkit.lessons.copy.git_commands import clone, newer_remote
from labkit.lessons.copy.learner_copy import CopyResult, copy_course
from labkit.lessons.progress.store import record_judging_checks
from labkit.records.course.course_config import Course, load_course
from labkit.records.course.course_copy import MARK, STATE, learner_lab
from labkit.records.course.course_directory import COURSE_FILE, SOURCE
from labkit.records.course.editions import edition_folder
from labkit.records.course.given_files import HANDOUT
from labkit.records.course.published_list import (
    LIST_FILE,
    read_list,
    verified_files,
    written_hashes,
)
from labkit.records.course.upgrade_imports import upgrade_file

_MAX_BYTES = 500 << 20
SOURCE_LEDGER = f"{STATE}/source.log"
_ORIGIN = f"{STATE}/origin"


def is_own_copy(folder: Path) -> bool:
    """Return whether `folder` is a learner's copy, and not just a course as it was published."""
    if (folder / SOURCE).is_dir():
        return (folder / _ORIGIN).exists() or (folder / STATE / "answers").is_dir()
    return (folder / MARK).is_file()


def update_copy(folder: Path, surface: Surface, *, trust: bool = False) -> CopyResult:
    """Update a copy from where it came from. If that fails, say so and keep the course as it is."""
    origin = _origin_of(folder)
    if not origin and not (folder / SOURCE).is_dir():
        return copy_course(folder)
    _confirm(folder, origin or str(folder.resolve()), surface, trust)
    # Without an origin, the copy is the published directory itself: a clone, or a zip file's.
    source, trashed = origin or str(folder.resolve()), []
    remote, before = _remote_of_clone(source, surface), _exercise_digests(folder)
    scripts = _listed_executables(folder)
    record_judging_checks(folder)
    try:
        if origin or remote or (folder / SOURCE / LIST_FILE).exists():
            with _fetched(remote or source) as course:
                _require_same_course(course, folder)
                if origin and remote:  # the outdated clone must not undo this update later
                    _confirm(folder, remote, surface, trust=True)
                    replace_file(folder / _ORIGIN, os.fsencode(remote))
                trashed = install_source(course.root, folder)
    except LabkitError as error:
        if not (folder / SOURCE / COURSE_FILE).exists():
            raise
        reason = "; ".join(filter(None, (error.message, error.hint)))
        surface.err(f"The course was not updated: {for_terminal(reason)}\n")
    after = _exercise_digests(folder)
    new_modes = _new_modes(scripts, _listed_executables(folder))
    result = copy_course(folder, trashed)
    result.corrected = [
        name
        for name in before
        if name in after and (after[name] != before[name] or _has_any(folder, name, new_modes))
    ]
    return result


def _listed_executables(folder: Path) -> dict[str, bool]:
    """Return whether each file of a copy's course was published as executable.

    The modes on the disk would not do: a zip file loses them, and restoring them corrects nothing.
    """
    try:
        names, executables = read_list(folder / SOURCE / LIST_FILE)
    except (LabkitError, OSError):
        return {}
    return {name: name in executables for name in names}


def _new_modes(before: dict[str, bool], after: dict[str, bool]) -> list[str]:
    return [name for name in before if after.get(name, before[name]) != before[name]]


def _has_any(folder: Path, exercise: str, names: list[str]) -> bool:
    """Return whether one of the course's files is in the learner's edition of an exercise."""
    paths = ((folder / SOURCE / name).resolve() for name in names)
    return any(path.is_relative_to(_edition(folder, exercise).resolve()) for path in paths)


def _edition(folder: Path, exercise: str) -> Path:
    notebook = folder / "exercises" / exercise / f"{exercise}.ipynb"
    return edition_folder(folder / SOURCE / "exercises" / exercise, notebook)


def _exercise_digests(folder: Path) -> dict[str, str]:
    """Return a digest of the files that judge each exercise of a copy, in the learner's version."""
    digests = {}
    for checks in sorted((folder / SOURCE).glob("exercises/*/checks.py")):
        name, digest = checks.parent.name, hashlib.sha256()
        with contextlib.suppress(LabkitError, OSError):  # the update repairs a damaged course
            for file, path in files_in(_edition(folder, name)).items():
                if not file.startswith(HANDOUT) and path.suffix != ".ipynb":
                    digest.update(os.fsencode(file) + content_hash(_judging_content(path)).encode())
            digests[name] = digest.hexdigest()
    return digests


def _judging_content(path: Path) -> bytes:
    """Return a file's content, without the settings' layout and the checks' hints and levels."""
    if path.name == "exercise.toml":
        with contextlib.suppress(tomllib.TOMLDecodeError):
            return json.dumps(tomllib.loads(read_text(path)), sort_keys=True, default=str).encode()
    if path.name == "checks.py":
        with contextlib.suppress(SyntaxError, ValueError):
            return graded_content(path)
    return upgrade_file(path.read_bytes())


def _remote_of_clone(source: str, surface: Surface) -> str:
    """Return where a student who began with `git clone` gets later weeks, if there are any."""
    try:
        return newer_remote(Path(source))
    except LabkitError as error:
        surface.err(f"There may be later weeks: {for_terminal(error.message)}\n")
        return ""


def take_course(
    origin: str, folder: Path | None, surface: Surface, *, trust: bool = False
) -> CopyResult:
    """Copy a published course into `folder`, by default ~/labkit-ID. Raises LabkitError."""
    if os.path.exists(origin):
        origin = os.path.realpath(origin)
    for copy in [folder] if folder else sorted(Path.home().glob("labkit-*")):
        if _origin_of(copy) == origin:
            return update_copy(copy, surface, trust=trust)
    with _fetched(origin) as course:
        folder = folder or Path.home() / f"labkit-{course.id}"
        _require_same_course(course, folder)
        _confirm(folder, origin, surface, trust)
        (folder / STATE).mkdir(parents=True, exist_ok=True)
        replace_file(folder / _ORIGIN, os.fsencode(origin))
        trashed = install_source(course.root, folder)
    return copy_course(folder, trashed)


def _origin_of(folder: Path) -> str:
    try:
        return os.fsdecode((folder / _ORIGIN).read_bytes()).strip()
    except OSError:
        return ""


def _require_same_course(course: Course, folder: Path) -> None:
    if (folder / SOURCE / COURSE_FILE).exists():
        is_free = load_course(folder / SOURCE).id == course.id
    elif (folder / SOURCE_LEDGER).exists():  # an interrupted update had trashed course.toml
        is_free = True
    else:
        is_free = {path.name for path in folder.glob("*")} <= {STATE, SOURCE}
    if not is_free:
        raise Conflict(
            f"cannot copy the course {course.id} to {folder}: it holds something else",
            hint="choose an empty directory: labkit course copy DIR --from PATH-OR-URL",
        )


def _confirm(folder: Path, origin: str, surface: Surface, trust: bool) -> None:
    """Ask whether the course's code may run, once for each copy and origin.

    The consent is stored in LABKIT_HOME. In the copy, a published course could supply its own.
    """
    digest = hashlib.sha256(os.fsencode(f"{folder.resolve()}\0{origin}")).hexdigest()
    home = learner_lab().home
    consent = home / "trusted-courses" / digest
    if consent.exists():
        return
    surface.err(
        f"The course at {for_terminal(origin)} is code. Its cells and checks, and those of its "
        "updates, will run with your permissions, outside any container.\n"
    )
    answer = "y" if trust else surface.ask("Do you trust its author? [y/N] ", flag="--trust")
    if answer.strip().lower() not in ("y", "yes"):
        raise CommandError("the course was not opened", hint="answer y, or add --trust")
    home.mkdir(mode=0o700, parents=True, exist_ok=True)
    consent.parent.mkdir(exist_ok=True)
    consent.touch()


@contextlib.contextmanager
def _fetched(origin: str) -> Iterator[Course]:
    """Provide the published course at `origin`. None of its code runs."""
    try:
        with tempfile.TemporaryDirectory(prefix="labkit-course-") as staging:
            root = Path(origin)
            is_url = ":" in origin and not root.is_absolute()
            if is_url or (root / "HEAD").is_file():
                root = Path(staging, "clone")
                clone(origin, root)
            if not root.is_dir():
                raise InvalidParameter(
                    f"{origin} is neither a directory nor a git URL",
                    hint="check the spelling; unpack a zip file first",
                )
            if not (root / SOURCE / COURSE_FILE).is_file():
                raise InvalidParameter(
                    f"{origin} is not a published course: it has no {SOURCE}/{COURSE_FILE}",
                    hint="give what `labkit course publish` wrote, with its hidden files; in a "
                    "repository it must be committed at the top of the default branch",
                )
            files = files_in(root / SOURCE)
            if LIST_FILE in files:
                root = Path(staging)
                for name, data, mode in verified_files(files):
                    WrittenFiles(root / SOURCE).write(name, data, mode=mode)
            yield load_course(root / SOURCE)
    except OSError as error:
        raise SystemFailure(f"cannot copy the course from {origin}: {error}") from error


def files_in(root: Path) -> dict[str, Path]:
    """Return a published directory's files by relative path. Raises InvalidParameter."""
    files, size = {}, 0
    for path in (root, *paths_below(root)):
        if path.is_symlink():  # it could bring a private file into what the student hands in
            raise InvalidParameter(f"cannot use the course: {path.name!r} is a symbolic link")
        if path.is_file() and "__pycache__" not in path.parts:
            files[path.relative_to(root).as_posix()] = path
            size += path.stat().st_size
        if size > _MAX_BYTES:
            raise InvalidParameter(f"cannot use the course: it exceeds {_MAX_BYTES >> 20} MiB")
    return files


def install_source(source: Path, folder: Path) -> list[str]:
    """Make `source` the course of the copy in `folder`. Raises OSError.

    The tutor needs the course as it was published, so files that the learner added or changed
    there go to the trash. Return their names.
    """
    new = {f"{SOURCE}/{name}": path for name, path in files_in(source).items()}
    with locked(folder / STATE / "source"):
        files = WrittenFiles(folder, written_hashes(folder).items(), ledger=folder / SOURCE_LEDGER)
        for name, path in new.items():
            files.record(name, content_hash(path.read_bytes()))
        files.remove_abandoned()
        old = [f"{SOURCE}/{name}" for name in files_in(folder / SOURCE)]
        trash = FileTrash(folder.absolute(), learner_lab())
        trashed = trash_unrecorded(files, old, trash, "before a course update")
        # In this order, course.toml never names a file that is missing.
        for name in sorted(new, key=lambda name: name == f"{SOURCE}/{COURSE_FILE}"):
            files.copy(name, new[name])
            files.copy_mode(name, new[name])
        for name in old:
            if name not in new:
                files.remove(name)
    return trashed

"""The archive that a student hands in: EXERCISE/EXERCISE.ipynb, and the files beside it."""

from __future__ import annotations

import io
import os
import re
import stat
import time
import zipfile
from collections import Counter
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.trees import inner_target, is_executable
from labkit.base.lab.paths import LabPaths
from labkit.base.output.sanitize import for_terminal
from labkit.grading.submissions.file_kinds import is_litter
from labkit.grading.submissions.receipt import PROGRESS_FILE, RECEIPT_FILE, Receipt
from labkit.grading.submissions.students import holds_attempt
from labkit.grading.submissions.uploads import EXERCISE_LIMITS, FileLimits, file_limits
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.fingerprint import PLANTED
from labkit.lessons.copy.copy_seed import stored_seed
from labkit.records.course.given_files import HANDOUT, is_work_directory
from labkit.records.course.incident_files import INCIDENTS_FILE
from labkit.records.course.notebook_file import Attachment, read_file
from labkit.records.labs.incident_records import recorded_variants

_NOT_WORK = {
    "checks.py",
    "exercise.toml",
    INCIDENTS_FILE,
    PLANTED,
    RECEIPT_FILE,
    PROGRESS_FILE,
}
_CREDENTIAL_DIRECTORIES = {".ssh", ".gnupg", ".docker", ".kube", ".aws", ".azure", ".config"}
_CREDENTIAL_FILES = re.compile(r".*\.(p12|pfx|jks)|\.(netrc|git-credentials|pypirc)", re.IGNORECASE)
_SECRETS = {
    "a private key": rb"-----BEGIN [A-Z0-9 ]{0,30}PRIVATE KEY|PuTTY-User-Key-File-",
    "a kubeconfig": rb"""(current-context|client-key-data)["']?:|\bkind"?: ?["']?Config["',\s]""",
    "a registry login": rb'"auths"\s{0,9}:|:_authToken=[^$]',
}


@dataclass
class Work:
    """A student's work on an exercise. `left_out` has the reason for each path not packed."""

    exercise: str
    notebook: bytes
    files: list[Attachment] = field(default_factory=list)
    left_out: dict[str, str] = field(default_factory=dict)

    def archive(self, records: Sequence[Attachment] = ()) -> bytes:
        """Return the zip file, with labkit's own `records` beside the notebook."""
        notebook = Attachment(f"{self.exercise}.ipynb", self.notebook)
        buffer = io.BytesIO()
        with zipfile.ZipFile(buffer, "w") as archive:
            for file in (notebook, *self.files, *records):
                entry = zipfile.ZipInfo(f"{self.exercise}/{file.path}", time.localtime()[:6])
                mode = 0o755 if file.is_executable else 0o644
                kind = stat.S_IFLNK if file.is_link else stat.S_IFREG
                entry.external_attr = (kind | mode) << 16
                archive.writestr(entry, file.data, zipfile.ZIP_DEFLATED)
        return buffer.getvalue()


def collect_work(notebook: Path, exercise: Exercise) -> Work:
    """Read a notebook and the files that belong to it.

    Raises InvalidParameter, and Conflict if the grader would not take all the files.
    """
    work = Work(exercise.name, read_file(notebook.resolve()))
    directory = notebook.resolve().parent
    if not is_work_directory(directory, exercise.name):
        reason = f"the notebook is not in a directory named {exercise.name}"
        work.left_out["all other files"] = reason
        return work
    sizes = _file_sizes(directory, work.left_out)
    names = sorted(sizes.keys() - {notebook.name, f"{exercise.name}.zip"})
    own: dict[str, int] = {}
    room, is_given_known = EXERCISE_LIMITS.size, not has_lost_original(directory)
    for name in names:
        if name.lower().endswith(".zip"):
            work.left_out[name] = "a zip file is not packed into another, so unpack it"
        elif not (is_given_known and exercise.provides(name)):
            own[name] = sizes[name]
        elif sizes[name] <= room:  # the grader only looks whether it was edited
            room -= sizes[name]
        else:
            work.left_out[name] = "it is large, and the grader does not use your version of it"
    _require_fit(own, file_limits(exercise), notebook)
    for name in [name for name in names if name not in work.left_out]:
        try:
            work.files.append(_read_attachment(directory, name, exercise))
        except InvalidParameter as error:
            work.left_out[name] = error.message
    return work


def has_lost_original(directory: Path) -> bool:
    """Return whether the exercise is recovered from `directory`, with the student's files in it."""
    originals = (directory / HANDOUT, directory / "solution.ipynb")
    return (directory / "checks.py").exists() and not any(map(Path.exists, originals))


def _require_fit(sizes: Mapping[str, int], limits: FileLimits, notebook: Path) -> None:
    """Raise Conflict, and name what to move, unless the grader takes all these files."""
    total = sum(sizes.values())
    if total <= limits.size and len(sizes) <= limits.files:
        return
    is_too_large = total > limits.size
    weights: Counter[str] = Counter()
    for name, size in sizes.items():
        # Two levels, because all of a milestone is in project/.
        parts = name.split("/", 2)
        parts = parts[:2] if len(parts) > 2 or is_too_large else parts[:1]
        weights["/".join(parts)] += size if is_too_large else 1
    largest = [
        f"{name} ({weight / (1 << 20):.1f} MiB)" if is_too_large else f"{name} ({weight:,})"
        for name, weight in weights.most_common(3)
    ]
    amount = f"{total / (1 << 20):.1f} MiB of files" if is_too_large else f"{len(sizes):,} files"
    raise Conflict(
        f"cannot pack {notebook.name}: its directory has {amount}, and the grader takes no more "
        f"than {limits}",
        hint="move out of the directory what your work does not need or creates itself, and try "
        f"again. The largest: {for_terminal(', '.join(largest))}",
    )


def with_variants(receipt: Receipt, notebook: Path, paths: LabPaths) -> Receipt:
    """Return a receipt with a lab's variants, and the seed of the notebook's copy."""
    copy = notebook.resolve().parent.parent.parent  # COPY/exercises/NAME/NAME.ipynb
    return replace(receipt, variants=recorded_variants(paths), drawn_seed=stored_seed(copy))


def credential_in(name: str, data: bytes) -> str:
    """Return the kind of credential for which a file is not packed, or "". `name` is its path."""
    *directories, leaf = name.split("/")
    if _CREDENTIAL_FILES.fullmatch(leaf) or not _CREDENTIAL_DIRECTORIES.isdisjoint(directories):
        return "credentials"
    text = data.replace(b"\0", b"")  # not `decode`: PowerShell's `>>` adds UTF-16 to any file
    return next((kind for kind, pattern in _SECRETS.items() if re.search(pattern, text)), "")


def _read_attachment(directory: Path, name: str, exercise: Exercise) -> Attachment:
    """Read a file that may be packed. Raises InvalidParameter with the reason if it may not."""
    path = directory / name
    if re.search(r"[\\\ud800-\udfff]", name):
        raise InvalidParameter("a zip file cannot hold its name")
    if path.is_symlink():
        if not (target := inner_target(path, directory)):
            raise InvalidParameter("it is a link out of this directory, so copy the file here")
        return Attachment(name, os.fsencode(target), is_link=True)
    data = read_file(path, limit=file_limits(exercise).size)
    if secret := credential_in(name, data):
        raise InvalidParameter(f"it holds {secret}")
    if holds_attempt(name, data, exercise):
        raise InvalidParameter("the grader could take it for your submission")
    return Attachment(name, data, is_executable(path))


def _file_sizes(directory: Path, left_out: dict[str, str]) -> dict[str, int]:
    """Return the size of each file by its relative path. Skipped directories go to `left_out`."""
    sizes = {}
    pending = list(directory.iterdir())
    while pending:
        path = pending.pop()
        name = path.relative_to(directory).as_posix()
        if name in _NOT_WORK or is_litter([path.name]):
            continue
        try:
            status = path.lstat()
            if not stat.S_ISDIR(status.st_mode):
                sizes[name] = status.st_size
            elif path.name == "node_modules" or (path / "pyvenv.cfg").exists():
                left_out[f"{name}/"] = "it holds installed packages"
            elif path.name in _CREDENTIAL_DIRECTORIES:
                left_out[f"{name}/"] = "it may hold credentials"
            elif entries := list(path.iterdir()):
                pending += entries
            else:
                left_out[f"{name}/"] = "it is empty; if your work needs it, put a file in it"
        except OSError as error:
            left_out[name] = f"cannot read it: {error.strerror}"
    return sizes

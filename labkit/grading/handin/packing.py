"""The archive that a student hands in: EXERCISE/EXERCISE.ipynb, and the files beside it."""

from __future__ import annotations

import io
import os
import re
import stat
import time
import zipfile
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.grading.submissions.file_kinds import is_litter
from labkit.grading.submissions.receipt import PROGRESS_FILE, RECEIPT_FILE, Receipt
from labkit.grading.submissions.students import holds_attempt
from labkit.grading.submissions.uploads import MAX_ATTACHED_BYTES, MAX_ATTACHMENTS
from labkit.lessons.checks.exercise import PLANTED, Exercise
from labkit.lessons.copy.copy_seed import stored_seed
from labkit.records.course.editions import HANDOUT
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
                entry.external_attr = (stat.S_IFREG | mode) << 16
                archive.writestr(entry, file.data, zipfile.ZIP_DEFLATED)
        return buffer.getvalue()


def collect_work(notebook: Path, exercise: Exercise) -> Work:
    """Read a notebook and the files that belong to it. Raises InvalidParameter."""
    work = Work(exercise.name, read_file(notebook.resolve()))
    directory = notebook.resolve().parent
    # Any other directory, such as the home directory, is not part of the work.
    if exercise.name not in directory.name and not (directory / HANDOUT).is_dir():
        reason = f"the notebook is not in a directory named {exercise.name}"
        work.left_out["all other files"] = reason
        return work
    sizes = _file_sizes(directory, work.left_out)
    remaining = MAX_ATTACHED_BYTES
    for name in sorted(sizes, key=sizes.__getitem__):
        if name in (notebook.name, f"{exercise.name}.zip"):
            continue
        if name.lower().endswith(".zip"):
            work.left_out[name] = "a zip file is not packed into another, so unpack it"
        elif sizes[name] > remaining or len(work.files) == MAX_ATTACHMENTS:
            limit = f"{MAX_ATTACHMENTS} files and {MAX_ATTACHED_BYTES >> 20} MiB"
            work.left_out[name] = f"the grader takes {limit} in all"
        else:
            try:
                work.files.append(_read_attachment(directory, name, exercise))
                remaining -= sizes[name]
            except InvalidParameter as error:
                work.left_out[name] = error.message
    work.files.sort(key=lambda file: file.path)
    return work


def with_variants(receipt: Receipt, notebook: Path, paths: LabPaths) -> Receipt:
    """Return a receipt with a lab's variants, and the seed of the notebook's copy."""
    copy = notebook.resolve().parent.parent.parent  # COPY/exercises/NAME/NAME.ipynb
    return replace(receipt, variants=recorded_variants(paths), drawn_seed=stored_seed(copy))


def _secret_in(data: bytes) -> str:
    """Return the kind of credential that a file's content holds, or ""."""
    text = data.replace(b"\0", b"")  # not `decode`: PowerShell's `>>` adds UTF-16 to any file
    for kind, pattern in _SECRETS.items():
        if re.search(pattern, text):
            return kind
    return ""


def _read_attachment(directory: Path, name: str, exercise: Exercise) -> Attachment:
    """Read a file that may be packed. Raises InvalidParameter with the reason if it may not."""
    path = directory / name
    if re.search(r"[\\\ud800-\udfff]", name):
        raise InvalidParameter("a zip file cannot hold its name")
    if _CREDENTIAL_FILES.fullmatch(path.name):
        raise InvalidParameter("it holds credentials")
    data = read_file(path)
    if secret := _secret_in(data):
        raise InvalidParameter(f"it holds {secret}")
    if holds_attempt(name, data, exercise):
        raise InvalidParameter("the grader could take it for your submission")
    return Attachment(name, data, os.access(path, os.X_OK))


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
            else:
                pending += path.iterdir()
        except OSError as error:
            left_out[name] = f"cannot read it: {error.strerror}"
    return sizes

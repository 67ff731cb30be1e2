"""The applications of `lost_writes` as a learner's own project.

A milestone that they have the files for gets them as they are. For the others, the directories
here add what that milestone asks a learner to write. No application's code or design changes.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import NamedTuple

from labkit.base.files.git_environment import git_environment
from labkit.practice.project.files import files_of
from tests.lab.load.lost_writes.cases import CASES, Case, weak

HERE = Path(__file__).parent
UNCHANGED = {
    "orders": {1, 2, 3, 7, 8, 10, 14},
    "notes": {1, 2, 3, 7, 8, 9, 10, 14},
    "guestbook": {1, 3, 4, 14},
}
_DESCRIPTION_EDITS = {
    "orders": ('manifests = "kubernetes.yaml"', 'manifests = "."'),
    "notes": ('manifests = ["kubernetes.yaml", "gateway.yaml"]', ""),
    "guestbook": ('read = "/"', 'read = "/"\nsecrets = {db = "db.variables"}'),
}


class Work(NamedTuple):
    """A project at a milestone, a part of the title that it does not meet, and of the reason."""

    name: str
    milestone: int
    unmet: str = ""
    shows: str = ""

    def write(self, directory: Path) -> None:
        case = MORE_CASES.get(self.name) or CASES[self.name]
        case.write(directory)
        if self.milestone not in UNCHANGED[case.application]:
            shutil.copytree(HERE / case.application, directory, dirs_exist_ok=True)
            (directory / "hooks").mkdir()
            (directory / "hooks/post-receive").write_bytes(files_of(13)["hooks/post-receive"])
            description = directory / "labkit.toml"
            edit = _DESCRIPTION_EDITS[case.application]
            description.write_text(description.read_text().replace(*edit))


def write_repository(directory: Path, case: str, *change: tuple[str, str, str]) -> None:
    """Commit an application, and then a version in which each file has a text replaced."""
    author = "-c user.name=Ada -c user.email=ada@shop.test -c commit.gpgSign=false"
    commit = ["sh", "-c", f"git init -q && git add -A && git {author} commit -qm Change"]
    CASES[case].write(directory)
    subprocess.run(commit, cwd=directory, env=git_environment(), check=True)
    for name, old, new in change:
        text = (directory / name).read_text()
        assert old in text
        (directory / name).write_text(text.replace(old, new))
    subprocess.run(commit, cwd=directory, env=git_environment(), check=True)


def write_weak_repository(directory: Path) -> None:
    """Write notes whose Redis saves only now and then, and whose last commit renames its keys."""
    write_repository(
        directory,
        "notes-snapshots",
        ("notes.py", 'f"{self.path} {text}"', 'f"note:{self.path} {text}"'),
        ("notes.py", 'redis("GET", self.path)', 'redis("GET", f"note:{self.path}")'),
    )


def _with_job(command: str) -> Case:
    job = f"""apiVersion: batch/v1
kind: Job
metadata: {{name: migrate}}
spec:
  template:
    spec:
      restartPolicy: Never
      containers:
        - name: migrate
          image: postgres:17
          command: [psql, -h, db, -U, postgres, -c, "{command}"]
          env: [{{name: PGPASSWORD, value: example}}]
---
"""
    first = "apiVersion: v1\nkind: ConfigMap\n"
    return weak("orders", "", "", ("kubernetes.yaml", first, job + first))


_SECOND_WORKER = """apiVersion: apps/v1
kind: Deployment
metadata: {name: mailer}
spec:
  selector: {matchLabels: {app: mailer}}
  template:
    metadata: {labels: {app: mailer}}
    spec: {containers: [{name: mailer, image: "notes:1", command: [python, -c, import smtp]}]}
---
apiVersion: v1
kind: Service
metadata: {name: web}
"""
MORE_CASES = {
    "orders-migration": _with_job("ALTER TABLE orders ADD note text"),
    "orders-invalid-migration": _with_job("ALTER TABEL orders ADD note text"),
    "notes-crashing-worker": weak(
        "notes",
        "",
        "",
        (
            "kubernetes.yaml",
            "apiVersion: v1\nkind: Service\nmetadata: {name: web}\n",
            _SECOND_WORKER,
        ),
    ),
}
SOUND = (
    *(Work(name, number) for name in UNCHANGED for number in range(1, 15)),
    Work("orders-migration", 7),
)
WEAK = (
    Work("orders-invalid-migration", 7, "keeps running", "syntax error"),
    Work("notes-crashing-worker", 7, "keeps running", "smtp"),
    Work("orders-empty-dir", 10, "survive when", "db has none"),
    Work("orders-wrong-mount", 10, "survive when", "are not found"),
    Work("orders-deep-probe", 14, "It survives", "ready"),
    Work("orders-one-connection", 14, "It survives"),
    Work("orders-batches", 14, "It survives", "lost"),
    Work("notes-snapshots", 14, "It survives", "lost"),
    Work("notes-no-volume", 10, "survive when", "redis has none"),
    Work("notes-two-stores", 7, "read back"),
    Work("notes-early-pop", 14, "It survives", "lost"),
    Work("guestbook-anonymous-volume", 4, "survive when", "db has none"),
    Work("guestbook-late-flush", 14, "It survives", "lost"),
    Work("guestbook-sqlite-each", 4, "read back"),
)

"""Compose files as people write them, and what `config --format json` says of each.

`python -m tests.unit.commands.compose_file.file_corpus` records the current results.
Read the diff, and commit it only when every line of it is understood.
"""

from __future__ import annotations

from pathlib import Path

from labkit.commands.compose_file import load, render, without_unused
from labkit.commands.compose_file.model import Project, ProjectOptions

CORPUS = Path(__file__).with_name("corpus")
NAMES = sorted(path.name for path in CORPUS.iterdir())
ENVIRONMENT = {"HOME": "/home/me", "TZ": "UTC"}


def project(name: str) -> Project:
    """One project of the corpus, read in a fixed environment."""
    return without_unused(load(ProjectOptions(CORPUS / name, ENVIRONMENT)))


def transcript(name: str) -> str:
    """What `config` prints, with the corpus at /corpus."""
    return render(project(name), "json").replace(str(CORPUS), "/corpus")


if __name__ == "__main__":
    for each in NAMES:
        (CORPUS / each / "expected.json").write_text(transcript(each), encoding="utf-8")

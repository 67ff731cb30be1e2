"""Compose files written in a test, and what became of them."""

from __future__ import annotations

from pathlib import Path
from textwrap import dedent
from typing import Any

from labkit.commands.compose_file import ComposeFileError, load
from labkit.commands.compose_file.model import Project, ProjectOptions


def write(folder: Path, **files: str) -> None:
    """`compose_yaml="…"` becomes compose.yaml; two underscores are a slash."""
    for name, text in files.items():
        folder_name, _, last = name.replace("__", "/").rpartition("/")
        path = folder / folder_name / ".".join(last.rsplit("_", 1))
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(dedent(text), encoding="utf-8")


def project(folder: Path, text: str | None = None, **more: Any) -> Project:
    """The project of a folder; `text` is written to its compose.yaml first."""
    if text is not None:
        write(folder, compose_yaml=text)
    return load(ProjectOptions(folder, more.pop("environ", {}), **more))


def service(folder: Path, lines: str, **more: Any) -> dict[str, Any]:
    """The one service `web`, of which `lines` are the keys; an image is given."""
    body = "".join(f"    {line}\n" for line in dedent(lines).strip().split("\n"))
    image = "" if "build:" in lines or "image:" in lines else "    image: x\n"
    text = f"services:\n  web:\n{image}{body}"
    return project(folder, text + dedent(more.pop("rest", "")), **more).services["web"]


def refusal(folder: Path, text: str | None = None, **more: Any) -> ComposeFileError:
    """The error that a file earns."""
    try:
        loaded = project(folder, text, **more)
    except ComposeFileError as error:
        return error
    raise AssertionError(f"this was accepted: {loaded}")


def error_text(error: ComposeFileError) -> str:
    """Everything that a person gets to read."""
    return f"{error.message}\n{error.hint or ''}"

"""The starter and reference files that are copied into a project."""

from __future__ import annotations

from collections.abc import Collection
from pathlib import Path

from labkit.base.errors import Conflict, LabkitError, SystemFailure
from labkit.base.files.written_files import WrittenFiles, content_hash
from labkit.commands.manifest_files import read_yaml
from labkit.lessons.progress import projects
from labkit.practice.project.upgrade import earlier_versions
from labkit.records.course.course_directory import builtin_course

WORKFLOW = ".github/workflows/release.yml"


def begin_poll() -> None:
    """Create the poll, and make it the current project, if there has never been one."""
    directory = projects.current_project()
    if projects.is_new(directory):
        catch_up(directory, 0)
        projects.choose_project(directory)


def add_file(directory: Path, name: str, data: bytes) -> None:
    """Create a file in a project. Raises Conflict if it exists, or SystemFailure."""
    files = WrittenFiles(directory)
    if not files.is_replaceable(name):
        raise Conflict(f"{directory / name} already exists", hint="edit it, or delete it first")
    try:
        files.write(name, data)
    except OSError as error:
        raise SystemFailure(
            f"cannot write {directory / name}: {error.strerror}", hint="check its permissions"
        ) from error


def workflow() -> bytes:
    """Return the hosted pipeline, which is the same for every application."""
    return (builtin_course() / "notebooks" / "project" / "workflow.yml").read_bytes()


def files_of(number: int) -> dict[str, bytes]:
    """Return the files that a milestone's reference solution writes; for 0, the starter files."""
    root = builtin_course() / "notebooks" / "project" / (f"{number:02}" if number else "start")
    return {
        path.relative_to(root).as_posix(): path.read_bytes()
        for path in sorted(root.rglob("*"))
        if path.is_file() and path.suffix != ".pyc"
    }


def files_after(number: int) -> dict[str, bytes]:
    """Return the whole reference project after a milestone."""
    return {name: data for step in range(number + 1) for name, data in files_of(step).items()}


def catch_up(
    directory: Path, number: int, passed: Collection[int] = ()
) -> tuple[list[str], list[str]]:
    """Write the reference project after a milestone. Return the written and the kept files.

    Only a file that equals an earlier reference version is replaced. If the learner has another
    version, under any name, the reference is written as NAME.reference, except for the starter
    files and those of milestones that they have `passed`.
    """
    written, kept = [], []
    steps = [files_of(step) for step in range(number + 1)]
    files = WrittenFiles(directory)
    versions = earlier_versions(number)
    versions += [(name, content_hash(data)) for step in steps for name, data in step.items()]
    for name, digest in versions:
        files.record(name, digest)
        files.record(f"{name}.reference", digest)
    try:
        for name, data in files_after(number).items():
            path = directory / name
            latest = max(index for index, step in enumerate(steps) if name in step)
            if files.is_replaceable(name) and not _has_counterpart(path, data):
                mode = 0o755 if data.startswith(b"#!") else 0o644  # a wheel may have lost it
                if not files.holds(name, data) and files.write(name, data, mode=mode):
                    written.append(name)
            elif latest and latest not in passed:
                kept.append(name)
                files.write(f"{name}.reference", data)
    except OSError as error:
        raise SystemFailure(
            f"cannot write the project to {directory}: {error.strerror}",
            hint="name a directory that you can write to, with --dir",
        ) from error
    return written, kept


def _has_counterpart(path: Path, data: bytes) -> bool:
    """Return whether a file of another name has the role that `data` would take from it."""
    if path.name == "compose.yaml":
        names = ("compose.yml", "docker-compose.yaml", "docker-compose.yml")
        return any(path.with_name(name).exists() for name in names)
    if path.parent.name != "k8s":
        return False
    others = (p for p in path.parent.glob("*") if p.suffix in (".yaml", ".yml", ".json"))
    return any(_roles(data) & _roles(p.read_bytes()) for p in others if p != path and p.is_file())


def _roles(manifests: bytes) -> set[str]:
    """Return what a file defines. Only workloads and Services have prescribed names."""
    named = {"Deployment": "workload", "StatefulSet": "workload", "Service": "service"}
    try:
        return {
            f"{named[kind]}/{obj['metadata']['name']}" if (kind := obj["kind"]) in named else kind
            for obj in read_yaml(manifests, "")
        }
    except (LabkitError, KeyError, TypeError):
        return set()  # the check reports an invalid file

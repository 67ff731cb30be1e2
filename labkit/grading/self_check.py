"""The self-check that runs the exercise's own notebooks before grading starts."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import nullcontext
from dataclasses import dataclass, field, replace
from pathlib import Path

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import LabkitError, SystemFailure, Unavailable
from labkit.base.files.stored_file import lock_file, replace_file
from labkit.base.kubeapi.programs import (
    DIRECTORY_VARIABLE,
    PROGRAMS,
    UPSTREAM_NEED,
)
from labkit.base.lab.lab_state import DISK
from labkit.base.lab.paths import LabPaths
from labkit.client import Client
from labkit.grading.downloads import (
    download_images,
    download_packages,
    has_registry,
    running_own_lab,
)
from labkit.grading.needs import KNOWN_NEEDS, LIMIT_NEEDS, USER_IDS_NEED, unmet_needs
from labkit.grading.reports.result import Result
from labkit.grading.runner import Grader
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.report import format_points
from labkit.lessons.checks.state.images import image_ids
from labkit.records.labs.labs import lab_at

_PULL_S = 300.0
_STORED_IMAGE = (sys.executable, "-P", "-m", "labkit.daemon.docker_host.stored_image")


@dataclass
class SelfCheck:
    """The self-check's findings. `unmet` lists unmet needs; `seconds` is one run's duration."""

    lines: list[str] = field(default_factory=list)
    problems: list[str] = field(default_factory=list)
    unmet: tuple[str, ...] = ()
    seconds: float = 0.0
    images: dict[str, str] = field(default_factory=dict)
    """The IDs of the images that the reference solution ran with."""


def prepare_images(
    exercise: Exercise,
    factory: BaseLabFactory,
    say: Callable[[str], None],
    *,
    then: Callable[[BaseLab], object] = bool,
) -> list[str]:
    """Put the exercise's images and packages into the shared store; return any error messages.

    An image that the user's own lab has is used with the same ID, because `%check` runs there.
    Only the grader's own lab writes the store, and it shuts down before any submission reads it.
    `then` can add to the store with that lab.
    """
    if not exercise.images:
        return []
    # The store admits one daemon as its writer, so another grader must wait for this one.
    with factory.taken.with_name("preparing.lock").open("a") as lock:
        lock_file(lock, on_wait=lambda: say("waiting for another grader to prepare its images"))
        # Images on the disk of a lab's own kernel can be read only while that lab runs.
        needs_lab = (factory.user.paths.home / DISK).exists() or factory.in_own_kernel
        with running_own_lab(factory.user.paths) if needs_lab else nullcontext():
            return _fill_store(exercise, factory, say, then)


def own_images_version(paths: LabPaths) -> str:
    """Return a text that changes whenever the images of the user's own lab do."""
    files = [*paths.host_data("default").glob("image.db*"), *paths.home.glob(DISK)]
    return ",".join(
        str(path.stat().st_mtime_ns) for path in sorted(files) if path.suffix != ".db-shm"
    )


def _fill_store(
    exercise: Exercise,
    factory: BaseLabFactory,
    say: Callable[[str], None],
    then: Callable[[BaseLab], object],
) -> list[str]:
    own = Client.of_lab(factory.user)
    lab = factory.open(exercise, prepare_images=True)
    try:
        lab.wait_ready()
        taken = _read_taken(factory)
        names = [parse(name).familiar for name in exercise.images]
        own_ids = _own_ids(own, names)
        missing = [name for name in names if name not in own_ids and not _stored_id(lab, name)]
        if not has_registry():
            # The sandbox builds a stand-in itself, unless that needs a download of packages.
            missing = [name for name in missing if not _build_stand_in(lab, name, say)]
        if problems := download_images(missing, own, say):
            return problems
        own_ids |= _own_ids(own, missing)
        for name in names:
            own_id, stored_id = own_ids.get(name), _stored_id(lab, name)
            if stored_id and own_id in (None, stored_id):
                continue
            say(f"preparing the image {name}")
            # A pull in the sandbox builds a stand-in, with the same ID as in an offline lab.
            # A lesson's image is copied, so that its archives can be shared with the cache.
            needs_copy = (
                stored_id
                or name in taken
                or (own_id and (has_registry() or lab_at(factory.user.paths)))
            )
            if not needs_copy:
                lab.pull(name, deadline_s=_PULL_S)
            if (pulled_id := _stored_id(lab, name)) and own_id in (None, pulled_id):
                continue
            if not own_id or not _take(lab, name, own):
                return [f"the image {name} is not available: it could not be copied from your lab"]
            taken[name] = own_id
            replace_file(factory.taken, json.dumps(taken))
        lab.unpack(names, deadline_s=_PULL_S)
        download_packages(exercise.packages, lab, factory, say)
        then(lab)
        lab.shut_down()
    except LabkitError as error:
        return [f"the images could not be prepared: {error.message}"]
    finally:
        lab.close()
        own.close()
    return []


def _build_stand_in(lab: BaseLab, name: str, say: Callable[[str], None]) -> bool:
    say(f"preparing the image {name}")
    return not lab.pull(name, deadline_s=_PULL_S)


def _read_taken(factory: BaseLabFactory) -> dict[str, str]:
    try:
        taken = json.loads(factory.taken.read_text())
    except (OSError, ValueError):
        return {}
    return taken if isinstance(taken, dict) else {}


def _stored_id(lab: BaseLab, name: str) -> str | None:
    return image_ids(lab.world(), [name]).get(name)


def _own_ids(own: Client, names: Sequence[str]) -> dict[str, str]:
    """Return the IDs of those of the images that the user's own lab has, running or not."""
    ids: dict[str, str] = {}
    for name in names:
        try:
            ids[name] = own.json("GET", f"/images/{name}/json")["Id"]
        except Unavailable:
            if not own.selection.paths.host_data("default").is_dir():
                return {}
            output = _read_stored_images(own, "ids", names, subprocess.PIPE).stdout.decode()
            return dict(line.split() for line in output.splitlines())
        except LabkitError:
            continue
    return ids


def _take(lab: BaseLab, name: str, own: Client) -> bool:
    """Copy an image from the user's own lab, running or not. Raises LabkitError."""
    try:
        return lab.take(name, own)
    except Unavailable:
        with tempfile.TemporaryFile() as archive:
            process = _read_stored_images(own, "archive", [name], archive.fileno())
            archive.seek(0)
            chunks = iter(lambda: archive.read(1 << 20), b"")
            return not process.returncode and lab.load(chunks, own.selection.paths)


def _read_stored_images(
    own: Client, output: str, names: Sequence[str], stdout: int
) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(
        [*_STORED_IMAGE, output, *names],
        env=own.selection.environment(),
        stdout=stdout,
        stderr=subprocess.DEVNULL,
        check=False,
    )


def run_self_check(
    grader: Grader,
    *,
    jobs: int,
    count: int,
    say: Callable[[str], None],
    meanwhile: Callable[[], None] = lambda: None,
) -> SelfCheck:
    """Run the reference solution (must reach 100 %) and the untouched exercise (must get 0 %).

    `meanwhile` starts other replays beside them.
    """
    exercise, self_check = grader.exercise, SelfCheck()
    factory = grader.factory
    if unknown := sorted(set(exercise.needs) - KNOWN_NEEDS):
        self_check.problems.append(
            f"exercise.toml needs {', '.join(map(repr, unknown))}, which labkit cannot "
            f"check; it knows {', '.join(sorted(KNOWN_NEEDS))}"
        )
    self_check.unmet = unmet_needs(exercise, factory)
    if UPSTREAM_NEED in self_check.unmet:
        self_check.problems.append(
            f"{exercise.name} is not gradable here: it needs {', '.join(PROGRAMS)} on PATH or in "
            f"{DIRECTORY_VARIABLE} (`labkit tools install kubernetes` gets them)"
        )
        return self_check
    if USER_IDS_NEED in self_check.unmet:
        self_check.problems.append(
            f"{exercise.name} is not gradable here: its containers do not all run as root, and "
            "you have no range of user IDs; `labkit setup` adds one"
        )
        return self_check
    if self_check.unmet:
        missing = ", ".join(self_check.unmet)
        self_check.problems.append(
            f"this machine cannot enforce {missing}, which {exercise.name} is about: "
            "its submissions are not gradable here"
        )
        return self_check
    grader.warm_up()
    self_check.problems += prepare_images(exercise, factory, say)
    if self_check.problems:
        return self_check
    say("running the reference solution")
    with ThreadPoolExecutor(2 if jobs > 1 else 1, "self-check") as pool:
        reference = pool.submit(_reference, grader, self_check)
        untouched = pool.submit(grader.run_notebook, exercise.notebook)
        meanwhile()
        reference.result()
        say("running the untouched exercise")
        _untouched(untouched.result(), self_check)
    # Only now, because a notebook has run there.
    images = f"images: {', '.join(exercise.images) or 'none needed'}"
    self_check.lines[:0] = [*_describe_sandbox(factory), images]
    total = self_check.seconds * count / max(jobs, 1)
    self_check.lines.append(
        f"estimated time: {self_check.seconds:.1f} s each, {count} submissions, {jobs} at a time: "
        f"about {format_duration(total)}"
    )
    return self_check


def _describe_sandbox(factory: BaseLabFactory) -> Iterator[str]:
    ids = "this user's subordinate ids" if factory.has_user_ids else "one id, this user's"
    if factory.id_base is not None:
        ids = f"ids from {factory.id_base}"
    limits = ", ".join(sorted(factory.controllers & LIMIT_NEEDS)) or "none enforced by the kernel"
    yield f"sandbox: a user namespace with {ids}; limits: {limits}"
    if not factory.has_user_ids:
        yield "a container's non-root user runs as ID 0, and owns every file"


def _reference(grader: Grader, self_check: SelfCheck) -> None:
    if not grader.exercise.solution_path.is_file():
        self_check.problems.append(
            f"{grader.exercise.name} has no solution.ipynb to check the checks with"
        )
        return
    start = time.monotonic()
    result = grader.run_notebook(grader.exercise.solution())
    self_check.seconds = time.monotonic() - start
    _need_report(result.report, result.reason)
    self_check.images = result.images
    score, best = format_points(result.score or 0), format_points(result.max)
    if result.status == "ok":
        self_check.lines.append(f"reference solution: {score} of {best}")
        return
    outcome = "gets no mark" if result.score is None else f"reaches only {score} of {best}"
    self_check.problems.append(
        f"the reference solution {outcome} ({result.status}: {result.reason})"
    )
    self_check.problems += [f"  {line}" for line in describe_losses(result)]


def describe_losses(result: Result) -> list[str]:
    """Return the output of each cell that failed, and each verdict that cost points."""
    return [f"cell {trouble['cell']}: {trouble['error']}" for trouble in result.troubles] + [
        f"{entry['title']}: expected {loss['expected']}, found {loss['found']}"
        for entry in result.checks
        for loss in entry["losses"]
    ]


def _untouched(result: Result, self_check: SelfCheck) -> None:
    _need_report(result.report, result.reason)
    score, best = format_points(result.score or 0), format_points(result.max)
    if result.score == 0:
        self_check.lines.append(f"untouched exercise: 0 of {best}")
        return
    if result.score is None:
        self_check.problems.append(f"the untouched exercise gets no mark: {result.reason}")
        return
    gifts = [entry["title"] for entry in result.checks if entry["score"] > 0]
    why = "; ".join(gifts) or result.reason
    self_check.problems.append(f"the untouched exercise already gets {score} of {best}: {why}")


def _need_report(report: object, reason: str) -> None:
    if report is None:
        raise SystemFailure(f"the grader could not run the exercise's own notebook: {reason}")


def format_duration(seconds: float) -> str:
    """Return a rounded duration: 40 s, 12 min, 1.5 h."""
    if seconds < 90:
        return f"{seconds:.0f} s"
    if seconds < 5400:
        return f"{seconds / 60:.0f} min"
    return f"{seconds / 3600:.1f} h"


def prepare_grader(
    grader: Grader, say: Callable[[str], None], images: Sequence[str] | None = None
) -> None:
    """Prepare a grader for a single submission, without the self-check. Raises Unavailable.

    `images` are those of the exercise's images that the submission needs; by default, all.
    """
    exercise = grader.exercise
    if images is not None:
        exercise = replace(exercise, images=tuple(images))
    grader.private = (exercise.folder, Path.home())
    grader.unmet_needs = unmet_needs(exercise, grader.factory)
    if problems := prepare_images(exercise, grader.factory, say):
        raise Unavailable(f"cannot grade {exercise.name}: {problems[0]}", hint="labkit doctor")

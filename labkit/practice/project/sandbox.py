"""The grader's sandbox as the disposable lab of a learner's check.

The checks keep an image store of their own, with the project's base images and its build cache.
A first lab writes to it. The lab that judges only reads it, and runs the same builds as a grader
does, so a cache that is out of date costs time, and changes no verdict.
"""

from __future__ import annotations

import hashlib
import os
from collections.abc import Callable, Collection, Iterator
from contextlib import closing, contextmanager, suppress
from functools import partial
from pathlib import Path

from labkit import __version__
from labkit.base.errors import LabkitError, Unavailable
from labkit.base.files.stored_file import replace_file
from labkit.client.selection import Selection
from labkit.grading.replay.saved_outputs import output_text
from labkit.grading.sandbox.factory import open_factory
from labkit.grading.sandbox.interface import BaseLab, BaseLabFactory
from labkit.grading.sandbox.outer_index import PACKAGES_NEED
from labkit.grading.sandbox.work_directory import WorkFolder
from labkit.grading.self_check import own_images_version, prepare_images
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.load.application import FILE, read_application
from labkit.practice.project.copying import copy_project
from labkit.practice.project.findings import Findings
from labkit.practice.project.milestones import LIMITS, Milestone
from labkit.practice.project.trial import Trial
from labkit.records.labs.disk_usage import project_store

_Notify = Callable[[str], None]
_BUILD_CACHE_BYTES = 1 << 30
_NOT_BUILT = (".yaml", ".yml", ".md", ".reference")


OpenLab = Callable[..., BaseLab]
"""Opens another lab with the project's copy. It takes `cancelled`, as a factory's `open` does."""


@contextmanager
def copy_of(directory: Path, notify: _Notify) -> Iterator[Path]:
    """Yield a temporary directory with a copy of a project, as `project`. Raises LabkitError."""
    with closing(WorkFolder()) as work:
        folder = work.path.resolve() / "milestone"
        copy_project(directory, folder / "project", notify)
        yield folder


@contextmanager
def disposable_labs(
    learner: Selection, folder: Path, images: Collection[str], notify: _Notify
) -> Iterator[OpenLab]:
    """Get the images, and build the project in a folder of `copy_of`. Raises LabkitError."""
    exercise = Exercise(
        folder,
        folder.name,
        "The project",
        minutes=0,
        images=tuple(sorted(images)),
        needs=(PACKAGES_NEED,),
        lab=True,
        limits=LIMITS,
        checks=(),
    )
    store = project_store(learner.paths)
    with open_factory(learner, images=store) as factory:
        if problems := _prepare(exercise, factory, store / "prepared", notify):
            raise CannotJudge(problems[0])
        yield partial(factory.open, exercise)


@contextmanager
def open_copy(
    learner: Selection,
    directory: Path,
    images: Collection[str],
    notify: _Notify,
    *,
    description: str | None = None,
) -> Iterator[BaseLab]:
    """Yield a ready lab with a copy of a project, whose labkit.toml may be `description`.

    Raises LabkitError.
    """
    with copy_of(directory, notify) as folder:
        if description is not None:
            (folder / "project" / FILE).unlink(missing_ok=True)  # it may be a link
            replace_file(folder / "project" / FILE, description)
            os.utime(folder / "project" / FILE, (0, 0))  # so that a second copy is not built anew
        with (
            disposable_labs(learner, folder, images, notify) as open_lab,
            closing(open_lab()) as lab,
        ):
            lab.wait_ready()
            yield lab


def judge_copy(
    learner: Selection, milestone: Milestone, directory: Path, notify: _Notify
) -> Findings:
    """Judge a copy of a project. Raises LabkitError if it cannot be copied."""
    with copy_of(directory, notify) as folder:
        images = images_to_check(milestone, folder / "project")
        try:
            with (
                disposable_labs(learner, folder, images, notify) as open_lab,
                closing(open_lab()) as lab,
            ):
                return _follow(lab, milestone, notify)
        except (LabkitError, OSError) as error:
            return Findings(undecided=failure_of(error))


def failure_of(error: LabkitError | OSError) -> str:
    """Return why a disposable lab gave no verdict."""
    if isinstance(error, CannotJudge):
        return error.message
    return f"the disposable lab failed: {error}; see `labkit doctor`"


def images_to_check(milestone: Milestone, project: Path) -> set[str]:
    """Return the images that the check of a milestone needs for a project."""
    images = set(milestone.tool_images)
    with suppress(LabkitError):  # a requirement reports the same error
        images |= images_for(milestone.trial(project, read_application(project)))
    return images


def images_for(trial: Trial) -> set[str]:
    """Return the images that a trial's files name, apart from the project's own."""
    names = trial.build_images()
    with suppress(LabkitError):  # a requirement reports the same error
        trial.load()
        names |= trial.images()
    return {name for name in names if not trial.built_as(name)}


def _prepare(exercise: Exercise, factory: BaseLabFactory, mark: Path, notify: _Notify) -> list[str]:
    """Fill the store, unless `mark` shows that it has these images, and this work was built."""
    if factory.in_own_kernel:  # its images are on its own disk, and go with that
        return prepare_images(exercise, factory, notify)
    images = own_images_version(factory.user.paths)
    state = f"{__version__} {images} {_fingerprint(exercise.folder / 'project')}"
    known: list[str] = []
    with suppress(OSError):
        known = mark.read_text("utf-8").split("\n")
    known = known if known[:1] == [state] else [state]
    if set(exercise.images) <= set(known):
        return []

    def build(lab: BaseLab) -> None:
        run_cell(lab, f"from {__name__} import fill_build_cache; fill_build_cache()")

    problems = prepare_images(exercise, factory, notify, then=build)
    if not problems:
        replace_file(mark, "\n".join(dict.fromkeys([*known, *exercise.images])))
    return problems


def _fingerprint(directory: Path) -> str:
    """Return a value that changes with the files that a build is likely to read."""
    digest = hashlib.sha256()
    for parent, directories, names in os.walk(directory):
        directories.sort()
        for path in (Path(parent, name) for name in sorted(names)):
            if path.suffix not in _NOT_BUILT:
                status = path.lstat()
                state = status.st_size, status.st_mtime_ns, status.st_mode
                digest.update(repr((path.relative_to(directory), state)).encode())
    return digest.hexdigest()


def fill_build_cache() -> None:
    """Build the directory `project` in the lab that writes the store, and keep only the cache."""
    directory = Path("project").resolve()
    with suppress(LabkitError):  # the lab that judges gets the same error
        trial = Trial(directory, read_application(directory))
        try:
            trial.build_all()
        finally:
            trial.attempt(f"docker rmi {' '.join(f'{name}:1' for name in trial.app.builds)}")
            trial.attempt(f"docker builder prune -f --keep-storage {_BUILD_CACHE_BYTES}")


def run_cell(lab: BaseLab, source: str) -> str:
    """Run Python in a lab, and return what it prints. Raises Unavailable."""
    outcome = lab.session.run(source, LIMITS.cell_s)
    if not outcome.ok:
        errors = [output["evalue"] for output in outcome.outputs if "evalue" in output]
        raise Unavailable("; ".join(errors) or "the check was interrupted")
    return output_text(outcome.outputs).rstrip()


def _follow(lab: BaseLab, milestone: Milestone, notify: _Notify) -> Findings:
    """Run a cell for each requirement, because a cell's output arrives only at its end."""
    lab.wait_ready()
    run_cell(lab, "from labkit.practice.project.findings import judge_here")
    run_cell(lab, f"entries = judge_here({milestone.number})")
    while entry := run_cell(lab, "print(next(entries, ''))"):
        notify(entry)
    return Findings.from_answers(lab.answers())

"""The grader's sandbox as the disposable lab of a learner's check."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import closing, suppress
from pathlib import Path

from labkit.base.errors import LabkitError, Unavailable
from labkit.client.storage import shrinking_grader_store
from labkit.grading.replay.saved_outputs import output_text
from labkit.grading.sandbox.factory import open_factory
from labkit.grading.sandbox.interface import BaseLab
from labkit.grading.sandbox.outer_index import PACKAGES_NEED
from labkit.grading.self_check import prepare_images
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.project.builds import base_images
from labkit.practice.project.findings import Findings
from labkit.practice.project.milestones import LIMITS, Milestone

_Notify = Callable[[str], None]


def _images(milestone: Milestone, directory: Path) -> tuple[str, ...]:
    """Return the images that the project names, and the check's own."""
    trial = milestone.trial(directory, directory.parent, print)
    names = {*milestone.tool_images, *base_images(directory / "Dockerfile")}
    with suppress(LabkitError):  # a requirement reports the same error
        trial.load()
        names |= trial.images()
    return tuple(name for name in sorted(names) if trial.own_image(name) != trial.image)


@shrinking_grader_store()
def judge_copy(milestone: Milestone, folder: Path, notify: _Notify) -> Findings:
    """Judge `folder`/project, in a temporary directory that holds nothing else."""
    exercise = Exercise(
        folder,
        folder.name,
        milestone.title,
        minutes=0,
        images=_images(milestone, folder.resolve() / "project"),
        needs=(PACKAGES_NEED,),
        lab=True,
        limits=LIMITS,
        checks=(),
    )
    try:
        with open_factory() as factory:
            if problems := prepare_images(exercise, factory, notify):
                return Findings(undecided=problems[0])
            with closing(factory.open(exercise)) as lab:
                return _follow(lab, milestone, notify)
    except (LabkitError, OSError) as error:
        return Findings(undecided=f"the disposable lab failed: {error}; see `labkit doctor`")


def _follow(lab: BaseLab, milestone: Milestone, notify: _Notify) -> Findings:
    """Run a cell for each requirement, because a cell's output arrives only at its end."""

    def run(source: str) -> str:
        outcome = lab.session.run(source, LIMITS.cell_s)
        if not outcome.ok:
            errors = [output["evalue"] for output in outcome.outputs if "evalue" in output]
            raise Unavailable("; ".join(errors) or "the check was interrupted")
        return output_text(outcome.outputs).rstrip()

    lab.wait_ready()
    run("from labkit.practice.project.findings import judge_here")
    run(f"entries = judge_here({milestone.number})")
    while entry := run("print(next(entries, ''))"):
        notify(entry)
    return Findings.from_answers(lab.answers())

"""The state of a chapter's objects: undoing one step, and restoring the start of a part.

Every object that a chapter's cell creates is recorded with that step's ID (`client.ownership`). So
when `%docker run --name web nginx` runs a second time, the first `web` is removed beforehand, and
the learner's own objects are not touched.

A learner may also begin with any part. Its starting state is built by running, out of sight, those
cells of the earlier parts that have the tag `keep`.
"""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator, Sequence
from html import escape
from typing import TYPE_CHECKING

from labkit.base.cell_phase import phase
from labkit.base.errors import CommandError, LabkitError
from labkit.base.paths import LabPaths
from labkit.base.sanitize import for_terminal
from labkit.cells.execution import execute, extension_of, hidden
from labkit.cells.lesson_entry import entry_of
from labkit.client import is_daemon_running, ownership
from labkit.client.endpoint import resolve
from labkit.client.inherited import chosen_environment
from labkit.client.ownership.actor import CHAPTER_VARIABLE
from labkit.client.ownership.removal import describe
from labkit.outline.lesson import Lesson, Part, Step, without_task_label
from labkit.targets.selection import selected_engine
from labkit.tutor.attempt import Attempt
from labkit.tutor.banner import show as show_note
from labkit.tutor.cell_effects import without_views
from labkit.tutor.edited_files import appended_by, remove_appended
from labkit.tutor.gaps import judge_gap, undo_gap
from labkit.tutor.journal import ChapterJournal
from labkit.tutor.needs import missing_need
from labkit.tutor.waits import WaitTimeoutError, run_waits, with_waits
from labkit.views.common.jobs import Job
from labkit.views.common.output import show
from labkit.views.common.style import note_html

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_CLIENT_PREFIXES = ("DOCKER_", "COMPOSE_", "KUBECONFIG")
_COMMAND_WIDTH = 60


def describe_failure(failure: BaseException | tuple[str, int] | None) -> str:
    """Return a clause on an exception or on a command and its exit status, or "" for None."""
    if failure is None:
        return ""
    if isinstance(failure, tuple):
        command = " ".join(failure[0].replace("`", "'").split())
        if len(command) > _COMMAND_WIDTH:
            command = f"{command[:_COMMAND_WIDTH]}…"
        if failure[1] == 0:
            return f"`{command}` succeeded, although it should have failed"
        return f"`{command}` exited with status {failure[1]}"
    if isinstance(failure, KeyboardInterrupt):
        return "it was interrupted"
    if isinstance(failure, LabkitError | WaitTimeoutError):
        return str(failure)
    return f"it raised {type(failure).__name__}"


class ChapterState:
    """One kernel's record of the state of a chapter's lab, and the operations that restore it.

    The record ends with the kernel. If any step of a part went wrong, the next part's first cell
    builds the state anew. That is how chapters without `#| lab: own` work; the others use the
    subclass `PersistentState`.
    """

    is_persistent = False

    def __init__(self, shell: InteractiveShell, lesson: Lesson) -> None:
        self.shell = shell
        self.lesson = lesson
        self.owner = f"chapter:{lesson.number}"
        self.entry = entry_of(shell)
        self.current_part = 0
        """The part of the chapter's cell that ran last in this kernel."""
        self.is_restoring = False
        self.journal = ChapterJournal()
        self._next: int | None = None
        """The index of the next step, while every step has run once, in order and as intended."""
        self._fingerprint: str | None = None
        self._jobs: list[Job] = []
        self._seen_jobs = self._all_jobs()
        self._seen_variables = _client_variables()
        self._original_variables: dict[str, str | None] = {}

    @property
    def is_disturbed(self) -> bool:
        """Whether a step of this part has failed, or has been skipped or repeated."""
        return self._next is None

    def mark_disturbed(self) -> None:
        """Note that the lab may differ from what the next step assumes."""
        self._next = None

    def advance(self, step: Step) -> None:
        """Note that a step has done its work."""
        steps = self.lesson.steps
        index = steps.index(step)
        self._next = index + 1 if self._next == index and not step.ends_chapter else None
        self.journal.attempted.add(step.id)  # it may have been solved outside its cell
        self.journal.done.add(step.id)
        self.journal.prepared.discard(step.id)
        is_last = all(later.part > step.part for later in steps[index + 1 :])
        if is_last and step.part == self.journal.part:
            self.note_end_of_part()

    def note_end_of_part(self) -> None:
        """Note the state that the next part will start from."""
        if not self.is_disturbed:
            self._fingerprint = self._take_fingerprint()

    def load(self) -> None:
        """Continue where another kernel has stopped, if the state is stored."""

    def save(self) -> None:
        """Let another kernel continue from here, if the state is stored."""

    def resume(self, step: Step | None = None) -> None:
        """Rerun the `resume` cells that a previous kernel ran, to restore their Python state.

        With a `step`, only the cells above it are rerun.
        """

    def is_begun(self, number: int) -> bool:  # noqa: ARG002
        """Return whether part `number` has started, so its first cell need not build it."""
        return False

    def is_starting_again(self, step: Step) -> bool:  # noqa: ARG002
        """Return whether the learner, with `step`, repeats a part from its first cell."""
        return False

    def fetch_images(self, number: int) -> None:
        """Fetch the images of a part, and those that earlier parts' `keep` cells may need."""
        extension, parts = extension_of(self.shell), self.lesson.parts
        if not missing_need(extension.session, parts[number - 1].needs):
            extension.fetch_images([image for part in parts[:number] for image in part.pulls])
            self.journal.missing_images = list(extension.session.missing_images)

    def announce(self) -> None:
        """Run `%lab chapter`, which says where the chapter runs, unless it has run already."""
        if os.environ.get(CHAPTER_VARIABLE) != self.lesson.number:
            self.shell.run_line_magic("lab", f"chapter {self.lesson.number}")

    def run_preamble(self, part: Part) -> None:
        """Run the other code of a part's first cell, out of sight."""
        with self.acting(part.id), hidden(self.shell):
            execute(self.shell, part.preamble, self.shell.user_ns)

    @property
    def has_started(self) -> bool:
        """Whether a part was started. `%lab chapter` alone starts none."""
        return self.journal.part > 0

    def acting(self, step_id: str) -> contextlib.AbstractContextManager[None]:
        """Record the objects that the block creates as the chapter's."""
        return ownership.acting_for(self.owner, step_id)

    def act_for_learner(self) -> None:
        """Record the objects that are created from now on as the learner's."""
        if self.has_started:
            ownership.act_for(None)

    def is_solved_already(self, step: Step) -> bool:
        """Return whether a gap of the current part was solved, in its cell or elsewhere."""
        is_current = self.is_persistent and step.part == self.journal.part
        return is_current and self.journal.is_solved(step)

    @contextlib.contextmanager
    def watching_own_cell(self) -> Iterator[None]:
        """Mark the state as disturbed if the block, a learner's own cell, changes it."""
        before = None if self.is_disturbed else self._take_fingerprint()
        yield
        if before is None or before != self._take_fingerprint():
            self.mark_disturbed()

    def _take_fingerprint(self) -> str | None:
        """Return the fingerprint of the chapter's objects, without starting a lab that is down."""
        if selected_engine().node and not is_daemon_running(LabPaths.from_environment()):
            return None
        try:
            return ownership.fingerprint(self.owner)
        except LabkitError:
            return None

    def note_kernel_changes(self, *, by_chapter: bool) -> None:
        """Record the background jobs and client variables that the last cell started or changed.

        If the cell was the chapter's, they are reverted when the state is built again.
        """
        jobs, variables = self._all_jobs(), _client_variables()
        for name in {*variables, *self._seen_variables}:
            if variables.get(name) == self._seen_variables.get(name):
                continue
            if by_chapter:
                self._original_variables.setdefault(name, self._seen_variables.get(name))
            else:
                self._original_variables.pop(name, None)
        if by_chapter:
            self._jobs += [job for job in jobs if job not in self._seen_jobs]
        self._seen_jobs, self._seen_variables = jobs, variables

    def _all_jobs(self) -> list[Job]:
        session = extension_of(self.shell).session
        return list(session.jobs) if session.has_jobs else []

    def _reset_kernel(self) -> None:
        """Stop the chapter's background jobs, and point the clients where they pointed before."""
        while self._jobs:
            self._jobs.pop().stop()
        for name, value in self._original_variables.items():
            os.environ.pop(name, None)
            if value is not None:
                os.environ[name] = value
        self._original_variables.clear()
        self._seen_variables = _client_variables()

    def leave_missing_context(self) -> None:
        """Reset the clients if the chapter pointed them at a node that does not exist now."""
        try:
            resolve()
        except CommandError:
            self.mark_disturbed()
            self._reset_kernel()

    def prepare_step(self, step: Step) -> None:
        """Undo an earlier run of a step, so that it is judged on what it does now."""
        if step.ends_chapter:
            self._reset_kernel()
        elif step.id in self.journal.attempted:
            self.undo(step)
        self.journal.attempted.add(step.id)

    def note_source(self, step: Step, source: str) -> None:
        """Note what a step is about to append to a file, so that a second run replaces that."""
        if appended := appended_by(source):
            self.journal.appended[step.id] = appended

    def undo(self, step: Step) -> None:
        """Remove what a step created, and run its gap's `undo`."""
        self.mark_disturbed()
        self.journal.attempted.discard(step.id)
        if step.gap is not None:
            self.journal.done.discard(step.id)
        if appended := self.journal.appended.pop(step.id, None):
            remove_appended(*appended)
        removed, kept, failed = ownership.remove(self.owner, step.id)
        if step.gap is not None:
            with self.acting(f"{step.id}/undo"):
                if note := undo_gap(self.shell, step.gap):
                    show_note(note)
            if step.gap.undo_actions and (kept or failed):  # the undo may have released them
                removed += ownership.remove(self.owner, step.id).removed
        if names := describe(removed):
            text = for_terminal(f"removed what this cell's last run created: {names}")
            show(text, note_html(escape(text)))

    def start_part(self, number: int, *, again: bool = False) -> list[Step]:
        """Bring the lab to a part's starting state, and return the steps that were rerun for it.

        Raises CommandError if one of them fails.
        """
        first = sum(step.part < number for step in self.lesson.steps)
        self.journal.done -= {step.id for step in self.lesson.steps[first:]}
        self.journal.last_step = self.journal.last_gap = ""
        is_ready = not again and (self.journal.part, self._next) == (number - 1, first)
        is_ready = is_ready and (self._fingerprint or "") == self._take_fingerprint()
        self.journal.part, self._next = number, None
        if not is_ready:
            self.journal.forget_detours()
            self._reset_kernel()
        extension_of(self.shell).require_names(self.lesson.number, self.lesson.parts[0].names)
        if not is_ready:
            self._remove_objects()
        self.announce()
        rerun = [] if is_ready else self._restore(number)
        # The rest of the part's first cell is the chapter's too.
        ownership.act_for(self.owner, self.lesson.parts[number - 1].id)
        self._next = first
        return rerun

    def run_for_learner(self, steps: Sequence[Step], *, solved: set[str]) -> None:
        """Run steps of the current part out of sight. Raises CommandError if one fails.

        A gap counts as the learner's work only if it is among those that they had `solved`.
        """
        self.is_restoring = True
        try:
            with phase("Running the cells above for you") as running:
                for position, step in enumerate(steps, 1):
                    running.detail = f"cell {position} of {len(steps)}"
                    needs_workdir = self.lesson.needs_workdir(step)
                    self.entry.enter(self.owner, needs_workdir=needs_workdir)
                    self.prepare_step(step)
                    self._rerun(step, without_views(step.source))
                    self.entry.note_directory(is_past_workdir_call=needs_workdir)
                    self.advance(step)
                    self.journal.last_step = step.id
                    if step.gap is not None and step.id not in solved:
                        self.journal.prepared.add(step.id)
        finally:
            self.is_restoring = False
            self.note_kernel_changes(by_chapter=True)

    def _remove_objects(self) -> None:
        self.journal.attempted.clear()
        removal = ownership.remove(self.owner, restoring=True)
        for sentence in (*removal.kept, *removal.failed):
            print(for_terminal(sentence))

    def _restore(self, number: int) -> list[Step]:
        kept = self.lesson.kept_before(number)
        self.is_restoring = True
        try:
            with phase("Restoring the state from earlier parts") as restoring:
                for part in self.lesson.parts[: number - 1]:
                    self.run_preamble(part)
                    for position, step in enumerate(kept, 1):
                        if step.part == part.number:
                            restoring.detail = f"cell {position} of {len(kept)}"
                            self._rerun(step, step.source)
        finally:
            self.is_restoring = False
            self.note_kernel_changes(by_chapter=True)
        return kept

    def _rerun(self, step: Step, source: str) -> None:
        if missing_need(extension_of(self.shell).session, step.needs):
            return
        self.note_source(step, source)
        code = without_task_label(with_waits(source, step))
        with self.acting(step.id), hidden(self.shell) as recording:
            try:
                run_waits(self.shell, step, "before")
                execute(self.shell, code, self.shell.user_ns)
                failed = [entry for entry in step.unexpected(recording.statuses) if entry[1]]
                failure = describe_failure(failed[0] if failed else None)
                if not failure:
                    run_waits(self.shell, step, "after")
            except Exception as error:  # noqa: BLE001 - reported below
                is_allowed = step.may_fail and not isinstance(error, WaitTimeoutError)
                failure = "" if is_allowed else describe_failure(error)
            if not failure and step.gap and step.gap.takes_time:
                world = Attempt(
                    self.shell,
                    typed=step.typed_in(source),
                    output=recording.output,
                    statuses=recording.statuses,
                )
                report = judge_gap(step.gap, world)
                result = report.first_unmet or report.first_not_judged
                failure = f"{result.outcome}: {result.check.title}" if result else ""
        if failure:
            last_lines = "".join(f"\n  {line}" for line in recording.output.splitlines()[-5:])
            raise CommandError(
                f"cannot restore the state of part {step.part}: {failure}{last_lines}",
                hint=f"run this cell again, or the cells of part {step.part} to see which fails",
            )
        self.journal.attempted.add(step.id)


def _client_variables() -> dict[str, str]:
    variables = chosen_environment()
    return {name: value for name, value in variables.items() if name.startswith(_CLIENT_PREFIXES)}

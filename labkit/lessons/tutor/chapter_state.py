"""The state of a chapter's objects: undoing one step, and restoring the start of a part.

Every object that a chapter's cell creates is recorded with that step's ID (`client.ownership`). So
when `%docker run --name web nginx` runs a second time, the first `web` is removed beforehand, and
the learner's own objects are not touched.

A learner may also begin with any part. Its starting state is built by running, out of sight, those
cells of the earlier parts that have the tag `keep`.

A chapter has a lab to itself, so a learner can stop in the middle of a part and continue the next
day. The objects are still in the lab. What the old kernel knew is in the `journal`: the steps that
have run, and the variables with plain values. The rest, such as the definition of a class, is
restored by running the cells with the tag `resume` again.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import replace
from html import escape
from pathlib import Path
from textwrap import indent
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.output.cell_phase import phase
from labkit.base.output.sanitize import for_terminal
from labkit.client import is_daemon_running, ownership
from labkit.client.inherited import chosen_environment
from labkit.client.lesson_variables import record_variables
from labkit.client.ownership import files, removal
from labkit.client.selection import Selection
from labkit.client.targets.selection import selected_engine
from labkit.lessons.cells.execution import execute, extension_of, hidden
from labkit.lessons.cells.kernel_selection import acting_for, publish, set_variables, switch_owner
from labkit.lessons.cells.lesson_entry import entry_of
from labkit.lessons.outline.lesson import Lesson, Part, Step, without_opening_comment
from labkit.lessons.progress.store import parts_done, steps_done
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.banner import show as show_note
from labkit.lessons.tutor.cell_effects import without_views
from labkit.lessons.tutor.edited_files import appended_by, remove_appended
from labkit.lessons.tutor.gaps import judge_gap, undo_gap
from labkit.lessons.tutor.journal import ChapterJournal, is_between_parts, journal_path
from labkit.lessons.tutor.needs import missing_need
from labkit.lessons.tutor.shared_ports import lend_ports, return_ports
from labkit.lessons.tutor.waits import WaitTimeoutError, run_waits, with_waits
from labkit.records.labs.labs import lab_at
from labkit.views.common.jobs import Job
from labkit.views.common.output import show
from labkit.views.common.style import note_html

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_CLIENT_PREFIXES = ("DOCKER_", "COMPOSE_", "KUBECONFIG")
_COMMAND_WIDTH = 60
_ASSIGNED = re.compile(r"^(\w[\w, ]*?) *=(?!=)", re.MULTILINE)
_SETS_ENVIRONMENT = re.compile(r"^(?:%env |os\.environ)[^#\n]*", re.MULTILINE)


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
    """The state of a chapter's lab, and the operations that restore it.

    It outlasts parts and kernels. It is built only on request, or if a part needs what the lab does
    not have.
    """

    def __init__(self, shell: InteractiveShell, lesson: Lesson) -> None:
        self.shell = shell
        self.lesson = lesson
        self.owner = f"chapter:{lesson.number}"
        self.entry = entry_of(shell)
        self.entry.read_selection()
        self.current_part = 0
        """The part of the chapter's cell that ran last in this kernel."""
        self.is_restoring = False
        self.journal = ChapterJournal()
        self._next: int | None = None
        """The index of the next step, while every step has run once, in order and as intended."""
        self._jobs: list[Job] = []
        self._seen_jobs = self._all_jobs()
        self._seen_variables = _client_variables()
        self._original_variables: dict[str, str | None] = {}
        self.reopened = 0
        """The number of a part whose first cell has just run again, until the next step; else 0."""
        self._journal_stamp: str | None = None
        self._journal_lock = threading.RLock()
        """Held while the journal's file and stamp change. A view's action saves in its thread."""
        self._daemon_stamp = ""
        self._in_kernel: set[str] = set()
        """The steps that this kernel has run since the lab started."""
        self._inherited = chosen_environment()

    @property
    def selection(self) -> Selection:
        """The selection of the running cell, or else that with which the last one ended."""
        return self.entry.selection

    @property
    def _journal_path(self) -> Path:
        return journal_path(self.owner, self.selection.paths)

    @property
    def is_disturbed(self) -> bool:
        """Whether a step of this part has failed, or has been skipped or repeated."""
        return self._next is None

    @property
    def _is_selected(self) -> bool:
        """Whether the kernel uses the chapter's lab. A drill selects another."""
        return lab_at(self.selection.paths) == self.entry.lab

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
            self._note_end_of_part()

    def _note_end_of_part(self) -> None:
        """Note the objects that the next part will need."""
        keeping = {step.id for step in self.lesson.steps if step.keep}
        with suppress(LabkitError):
            existing = removal.existing(self.owner, self.selection)
            self.journal.needed = {entry.id for entry in existing if entry.step in keeping}

    def is_begun(self, number: int) -> bool:
        """Return whether part `number` has started, so its first cell need not build it."""
        return number <= self.journal.part

    def is_starting_again(self, step: Step) -> bool:
        """Return whether the learner, with `step`, repeats a part from its first cell."""
        if step.part != self.reopened:
            return False
        first, *later = (other.id for other in self.lesson.steps if other.part == step.part)
        is_from_top = step.id == first and not self.journal.attempted.isdisjoint(later)
        return is_from_top or step.part < self.journal.part

    def missing_need(self, needs: str) -> str:
        """Describe the first of `needs` that the machine or the engine lacks, or return ""."""
        return missing_need(extension_of(self.shell).session, needs, self.selection)

    def fetch_images(self, number: int) -> None:
        """Fetch the images of a part, and those that earlier parts' `keep` cells may need."""
        extension, parts = extension_of(self.shell), self.lesson.parts
        if not self.missing_need(parts[number - 1].needs):
            images = [image for part in parts[:number] for image in part.pulls]
            extension.fetch_images(images, self.selection)
            self.journal.missing_images = list(extension.session.missing_images)

    def announce(self) -> None:
        """Run `%lab chapter`, which says where the chapter runs, unless it has run already."""
        if self.selection.chapter != self.lesson.number:
            self.shell.run_line_magic("lab", f"chapter {self.lesson.number}")
            self.entry.read_selection()

    def run_preamble(self, part: Part) -> None:
        """Run the other code of a part's first cell, out of sight."""
        with self.acting(part.id), hidden(self.shell):
            execute(self.shell, part.preamble, self.shell.user_ns)

    @contextmanager
    def acting(self, step_id: str) -> Iterator[None]:
        """Record the objects that the block's code creates as the chapter's."""
        try:
            with acting_for(self.entry.read_selection(), self.owner, step_id):
                yield
        finally:
            self.entry.read_selection()

    def act_for_learner(self) -> None:
        """Record the objects that are created from now on as the learner's."""
        self._act_for(None)

    def _act_for(self, owner: str | None, step_id: str = "") -> None:
        self.entry.selection = switch_owner(self.entry.read_selection().acting_for(owner, step_id))

    def is_solved_already(self, step: Step) -> bool:
        """Return whether a gap of the current part was solved, in its cell or elsewhere."""
        return step.part == self.journal.part and self.journal.is_solved(step)

    @contextmanager
    def watching_own_cell(self) -> Iterator[None]:
        """Mark the state as disturbed if the block, a learner's own cell, changes it."""
        before = None if self.is_disturbed else self._take_fingerprint()
        yield
        self.entry.read_selection()
        if before is None or before != self._take_fingerprint():
            self.mark_disturbed()

    def _take_fingerprint(self) -> str | None:
        """Return the fingerprint of the chapter's objects, without starting a lab that is down."""
        if selected_engine(self.selection).node and not is_daemon_running(self.selection.paths):
            return None
        try:
            return ownership.fingerprint(self.owner, self.selection)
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
        set_variables(self._original_variables)
        self.entry.read_selection()
        self._original_variables.clear()
        self._seen_variables = _client_variables()

    def leave_missing_context(self) -> None:
        """Reset the clients if the chapter pointed them at a node that does not exist now."""
        try:
            self.selection.endpoint()
        except CommandError:
            self.mark_disturbed()
            self._reset_kernel()

    # -- from one kernel to the next -------------------------------------------------------------

    def load(self) -> None:
        """Continue where another kernel has stopped."""
        path = self._journal_path
        with self._journal_lock:
            stamp = files.stamp(str(path))
            if not self._is_selected or stamp == self._journal_stamp:
                return
        self.journal = ChapterJournal.read(path) or self._journal_from_progress()
        # Their output has gone with the other kernel, so no step can use them.
        self.journal.experiments += self.journal.unfinished
        self.journal.unfinished = []
        self._in_kernel.clear()  # another kernel may have replaced a box
        self.mark_disturbed()
        self._reset_kernel()
        if self.journal.part:
            publish(replace(self.selection, chapter=self.lesson.number))
            self.entry.enter(self.owner)
            for part in self.lesson.parts[: self.journal.part]:
                self.run_preamble(part)
            self.entry.note_directory()
            self.shell.user_ns.update(self.journal.variables)
            for name, text in self.journal.outputs.items():
                self.shell.user_ns[name] = extension_of(self.shell).output_type(text)
            set_variables(self.journal.environment)
            self.entry.read_selection()
            self.note_kernel_changes(by_chapter=True)
        self._journal_stamp = stamp

    def _journal_from_progress(self) -> ChapterJournal:
        """Return the journal of a lab whose own is missing or damaged."""
        recorded = [
            e
            for e in ownership.entries(self.owner, self.selection.paths)
            if not e.detail.get("is_cache")
        ]
        creating = {entry.step for entry in recorded}
        if not any(creating):
            return ChapterJournal()
        ran = set(steps_done(self.lesson.number))
        # If the last part is finished, the progress may be that of an earlier visit, and only the
        # steps whose objects are recorded show how far this one has come.
        is_finished = self.lesson.parts[-1].id in parts_done(self.lesson.number)
        reached = creating if is_finished else creating | ran
        part = max((step.part for step in self.lesson.steps if step.id in reached), default=1)
        journal = ChapterJournal(part, attempted=creating)
        for step in self.lesson.steps:
            if (step.id in ran and step.part <= part) or (step.keep and step.part < part):
                journal.done.add(step.id)
                journal.attempted.add(step.id)
                journal.last_step = step.id
                journal.environment.update(re.findall(r"(?m)^%env (\w+)=([\w-]+)$", step.source))
        return journal

    def save(self) -> None:
        """Let another kernel continue from here."""
        with self._journal_lock:
            if self._owns_journal:
                self._note_variables()
                if self.entry.lab:
                    record_variables(self.entry.lab.paths.home, self._shell_variables())
                self.save_journal()

    def save_journal(self) -> None:
        """Store the journal without reading the kernel's variables, so any thread may call this."""
        path = self._journal_path
        with self._journal_lock:
            if self._owns_journal:
                self.journal.can_stop = is_between_parts(self.lesson, self.journal)
                with suppress(OSError):  # on a full disk, this kernel can still go on
                    self.journal.write(path)
                self._journal_stamp = files.stamp(str(path))

    @property
    def _owns_journal(self) -> bool:
        """Whether the file is the one we last saw. Another kernel or a reset may replace it."""
        stamp = files.stamp(str(self._journal_path))
        return self._is_selected and stamp == self._journal_stamp

    def _shell_variables(self) -> dict[str, str]:
        """Return the chapter's environment, and `$name` for each `{name}` in its commands."""
        code = "\n".join(step.source for step in self.lesson.steps)
        values = self.journal.variables | self.journal.outputs
        used = {name: str(value).strip() for name, value in values.items() if f"{{{name}}}" in code}
        return used | self.journal.environment

    def _note_variables(self) -> None:
        """Put the plain values that the chapter's cells have set into the journal."""
        journal = self.journal
        sources = [part.preamble for part in self.lesson.parts[: journal.part]]
        steps = [step for step in self.lesson.steps if step.id in journal.attempted]
        sources += [step.source for step in steps if not step.resumes and step.source[:2] != "%%"]
        code = "\n".join(sources)
        journal.variables, journal.outputs, journal.environment = {}, {}, {}
        for name in re.findall(r"\w+", " ".join(_ASSIGNED.findall(code))):
            value: Any = self.shell.user_ns.get(name)
            if type(value) is extension_of(self.shell).output_type:
                journal.outputs[name] = value.text
            elif _is_plain(value):
                journal.variables[name] = value
        environment = chosen_environment()
        for name in re.findall(r"\w+", " ".join(_SETS_ENVIRONMENT.findall(code))):
            if name in environment and environment[name] != self._inherited.get(name):
                journal.environment[name] = environment[name]

    def resume(self, step: Step | None = None) -> None:
        """Rerun the `resume` cells that a previous kernel ran, to restore their Python state.

        With a `step`, only the cells above it are rerun.
        """
        if not self._is_selected:
            return
        self._note_daemon()
        steps = self.lesson.steps
        if step and step.part >= self.journal.part and self.journal.lent_ports:
            return_ports(Attempt(self.shell), self.journal)
        part = step.part if step else self.journal.part
        for earlier in steps[: steps.index(step)] if step else steps:
            is_needed = earlier.resumes and (earlier.keep or earlier.part == part)
            if is_needed and earlier.id in self.journal.done - self._in_kernel:
                self._run_in_this_kernel(earlier)

    def _note_daemon(self) -> None:
        """Notice a restart of the lab, which ends boxes and controllers."""
        stamp = files.stamp(str(self.selection.paths.pid_file))
        if stamp != self._daemon_stamp:
            self._daemon_stamp = stamp
            self._in_kernel.clear()

    def _run_in_this_kernel(self, step: Step) -> None:
        source = without_opening_comment(self.journal.answers.get(step.id, step.source))
        # If it fails, so does the cell that needs it, which then says how to start again.
        with self.acting(step.id), hidden(self.shell), suppress(Exception):
            if not self.missing_need(step.needs):
                execute(self.shell, source, self.shell.user_ns)
        self._in_kernel.add(step.id)

    # -- from one step to the next -----------------------------------------------------------------

    def prepare_step(self, step: Step) -> None:
        """Undo an earlier run of a step, so that it is judged on what it does now."""
        self.reopened = 0
        if step.part < self.journal.part and self.entry.lab:
            lend_ports(Attempt(self.shell), self.lesson, step, self.journal)
        self.resume(step)
        if step.ends_chapter:
            self._reset_kernel()
        elif step.id in self.journal.attempted:
            self.undo(step)
        self.journal.attempted.add(step.id)
        self._in_kernel.add(step.id)
        self.save()  # the kernel may be killed during the step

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
        removed, kept, failed = ownership.remove(self.owner, step.id, selection=self.selection)
        if step.gap is not None:
            with self.acting(f"{step.id}/undo"):
                if note := undo_gap(self.shell, step.gap):
                    show_note(note)
            if step.gap.undo_actions and (kept or failed):  # the undo may have released them
                removed += ownership.remove(self.owner, step.id, selection=self.selection).removed
        if names := removal.describe(removed):
            text = for_terminal(f"removed what this cell's last run created: {names}")
            show(text, note_html(escape(text)))

    def run_for_learner(self, steps: Sequence[Step], *, solved: set[str]) -> dict[str, str]:
        """Run steps of the current part out of sight, and return their outputs by their IDs.

        A gap counts as the learner's work only if it is among those that they had `solved`. Raises
        CommandError if a step fails.
        """
        outputs = {}
        self.is_restoring = True
        try:
            with phase("Running the cells above for you") as running:
                for position, step in enumerate(steps, 1):
                    running.detail = f"cell {position} of {len(steps)}"
                    needs_workdir = self.lesson.needs_workdir(step)
                    self.entry.enter(self.owner, needs_workdir=needs_workdir)
                    self.prepare_step(step)
                    outputs[step.id] = self._rerun(step, without_views(step.source))
                    self.entry.note_directory(is_past_workdir_call=needs_workdir)
                    self.advance(step)
                    self.journal.last_step = step.id
                    if step.gap is not None and step.id not in solved:
                        self.journal.prepared.add(step.id)
        finally:
            self.is_restoring = False
            self.note_kernel_changes(by_chapter=True)
        return outputs

    # -- from one part to the next -----------------------------------------------------------------

    def start_part(self, number: int, *, again: bool = False) -> list[Step]:
        """Bring the lab to a part's starting state, and return the steps that were rerun for it.

        Raises CommandError if one of them fails.
        """
        rerun: list[Step] = []
        first = sum(step.part < number for step in self.lesson.steps)
        if self.is_begun(number) and not again:
            self.reopened = number
        elif again or not self._can_go_on(number):
            rerun = self._build(number)
            self.reopened, self._next = 0, first
        else:
            self._run_closing_cells()
            for part in self.lesson.parts[self.journal.part : number - 1]:
                self.run_preamble(part)
            self.reopened, self.journal.part = 0, number
            self.journal.last_step = self.journal.last_gap = ""
            self.journal.needed.clear()
            self.journal.repeated = ""
        self.save()
        self._act_for(self.owner, self.lesson.parts[number - 1].id)
        return rerun

    def _can_go_on(self, number: int) -> bool:
        """Return whether the lab has what a later part needs. If it does not, say why."""
        if not self.journal.part:
            return False
        required = self.lesson.kept_before(number)
        if number == self.journal.part + 1:
            self._catch_up(required)
        needed = [
            e
            for e in ownership.entries(self.owner, self.selection.paths)
            if e.id in self.journal.needed
        ]
        if undone := [step for step in required if step.id not in self.journal.done]:
            reason = f"the result of {undone[0].title}"
        elif gone := removal.missing(needed, self.selection):
            reason = removal.describe(gone)
        else:
            return True
        print(f"Part {number} needs {reason}, so its starting state is built again.")
        return False

    def _catch_up(self, required: list[Step]) -> None:
        """Run the `keep` cells that the learner has skipped, if they have tried the part's task.

        Only the last of the `required` cells can be run in this way: an earlier one could overwrite
        the result of a later one.
        """
        journal = self.journal
        steps = [step for step in self.lesson.steps if step.part == journal.part]
        skipped = [step for step in required if step.id not in journal.done]
        has_tried_task = any(step.task and step.id in journal.attempted for step in steps)
        if not has_tried_task or skipped != required[-len(skipped) :]:
            return
        with suppress(CommandError):  # then the state is built
            for step in skipped:
                self.entry.enter(self.owner, needs_workdir=self.lesson.needs_workdir(step))
                self.prepare_step(step)
                self._rerun(step, step.source)
                journal.done.add(step.id)
                print(f"The next part needs {step.title}, so it was run for you.")

    def _run_closing_cells(self) -> None:
        """Run the skipped cells at the end of the part that the learner is leaving.

        They remove the part's objects, whose names the next part may use.
        """
        journal = self.journal
        steps = [step for step in self.lesson.steps if step.part == journal.part]
        tasks = {step.id for step in steps if step.task}
        if not tasks or journal.attempted.isdisjoint(s.id for s in steps):
            return
        last = max(index for index, step in enumerate(steps) if step.gap or step.id in journal.done)
        for step in steps[last + 1 :]:
            print(f"Running the end of part {step.part} first:\n{indent(step.source, '  ')}")
            self.entry.enter(self.owner, needs_workdir=self.lesson.needs_workdir(step))
            self.resume(step)
            # After an unsolved task, what the cell awaits or removes may never have existed.
            with suppress(CommandError):
                self._rerun(step if tasks <= journal.done else replace(step, waits=()), step.source)
            journal.attempted.add(step.id)
            journal.done.add(step.id)
        self.note_kernel_changes(by_chapter=True)

    def _build(self, number: int) -> list[Step]:
        extension = extension_of(self.shell)
        self.mark_disturbed()
        self._reset_kernel()
        if self.journal.part or self.journal.is_building:
            extension.end_activities(f"part {number} was started again")
            previous = self._journal_path
            self.entry.start_again(self.owner)
            previous.unlink(missing_ok=True)  # a shared lab stays in place
            self._journal_stamp = files.stamp(str(self._journal_path))
            self.fetch_images(number)
        self.journal = ChapterJournal(
            is_building=True,
            answers=self.journal.answers,
            missing_images=self.journal.missing_images,
        )
        self.save()
        extension.require_names(self.lesson.number, self.lesson.parts[0].names, self.selection)
        self.announce()
        rerun = self._restore(number)
        self._note_daemon()
        self._in_kernel = {step.id for step in rerun}
        self.journal.done = set(self._in_kernel)
        self.journal.part, self.journal.is_building = number, False
        return rerun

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

    def _rerun(self, step: Step, source: str) -> str:
        """Rerun a step with the learner's answer, or else with `source`, and return its output."""
        answer = self.journal.answers.get(step.id, source)
        if answer != source:
            try:
                return self._run_hidden(step, answer)
            except CommandError:
                print(f"Your answer to {step.title} did not work here, so the chapter's is used.")
                with hidden(self.shell):
                    self.undo(step)
        return self._run_hidden(step, source)

    def _run_hidden(self, step: Step, source: str) -> str:
        if self.missing_need(step.needs):
            return ""
        self.note_source(step, source)
        code = without_opening_comment(with_waits(source, step))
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
        return recording.output


def _is_plain(value: object) -> bool:
    items = value if isinstance(value, list) else [value]
    return all(isinstance(item, str | int | float) for item in items)


def _client_variables() -> dict[str, str]:
    variables = chosen_environment()
    return {name: value for name, value in variables.items() if name.startswith(_CLIENT_PREFIXES)}

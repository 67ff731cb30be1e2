"""The state of a chapter with the mark `#| lab: own`, which outlasts parts and kernels.

Such a chapter has a lab to itself, so a learner can stop in the middle of a part and continue the
next day. The objects are still in the lab. What the old kernel knew is in the `journal`: the steps
that have run, and the variables with plain values. The rest, such as the definition of a class, is
restored by running the cells with the tag `resume` again.
"""

from __future__ import annotations

import os
import re
from contextlib import suppress
from dataclasses import replace
from textwrap import indent
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.paths import LabPaths
from labkit.cells.execution import execute, extension_of, hidden
from labkit.client import ownership
from labkit.client.inherited import chosen_environment
from labkit.client.lesson_variables import record_variables
from labkit.client.ownership import files, removal
from labkit.client.ownership.actor import CHAPTER_VARIABLE
from labkit.lesson_labs.labs import current_lab
from labkit.outline.lesson import Lesson, Step, without_task_label
from labkit.progress.store import parts_done, steps_done
from labkit.tutor.attempt import Attempt
from labkit.tutor.chapter_state import ChapterState
from labkit.tutor.journal import ChapterJournal, is_between_parts, journal_path
from labkit.tutor.needs import missing_need
from labkit.tutor.shared_ports import lend_ports, return_ports

if TYPE_CHECKING:
    from IPython.core.interactiveshell import InteractiveShell


_ASSIGNED = re.compile(r"^(\w[\w, ]*?) *=(?!=)", re.MULTILINE)
_SETS_ENVIRONMENT = re.compile(r"^(?:%env |os\.environ)[^#\n]*", re.MULTILINE)
_BUILD = re.compile(r"^%((docker(?: --context \w+)?) build .*-t (\S+).* (\w+))$", re.MULTILINE)
_INHERITED = (
    "You began this chapter in an earlier version, and its objects are still there. If a cell does "
    "not work with it, its card offers to start again. Your answers and progress stay."
)


class PersistentState(ChapterState):
    """A state that is built only on request, or if a part needs what the lab does not have."""

    is_persistent = True

    def __init__(self, shell: InteractiveShell, lesson: Lesson) -> None:
        super().__init__(shell, lesson)
        self.reopened = 0
        """The number of a part whose first cell has just run again, until the next step; else 0."""
        self._journal_stamp: str | None = None
        self._daemon_stamp = ""
        self._in_kernel: set[str] = set()
        """The steps that this kernel has run since the lab started."""
        self._inherited = chosen_environment()

    @property
    def has_started(self) -> bool:
        return True

    @property
    def _is_selected(self) -> bool:
        """Whether the kernel uses the chapter's lab. A drill selects another."""
        return current_lab() == self.entry.lab

    # -- from one kernel to the next -------------------------------------------------------------

    def load(self) -> None:
        path = journal_path(self.owner)
        stamp = files.stamp(str(path))
        if not self._is_selected or stamp == self._journal_stamp:
            return
        self.journal = ChapterJournal.read(path) or self._journal_from_progress()
        self._in_kernel.clear()  # another kernel may have replaced a box
        self.mark_disturbed()
        self._reset_kernel()
        if self.journal.part:
            os.environ[CHAPTER_VARIABLE] = self.lesson.number
            self.entry.enter(self.owner)
            for part in self.lesson.parts[: self.journal.part]:
                self.run_preamble(part)
            self.entry.note_directory()
            self.shell.user_ns.update(self.journal.variables)
            for name, text in self.journal.outputs.items():
                self.shell.user_ns[name] = extension_of(self.shell).output_type(text)
            os.environ.update(self.journal.environment)
            self.note_kernel_changes(by_chapter=True)
        self._journal_stamp = stamp

    def _journal_from_progress(self) -> ChapterJournal:
        """Return the journal of a lab that has none, as after an upgrade in mid-chapter."""
        recorded = [e for e in ownership.entries(self.owner) if not e.detail.get("is_cache")]
        creating = {entry.step for entry in recorded}
        if not recorded or (self.entry.lab and not any(creating)):
            return ChapterJournal()
        ran = set(steps_done(self.lesson.number))
        # Earlier releases ended a chapter with `%lab leave`, a step that is now retired. If a
        # retired step has run and the last part is finished, the progress is that of an earlier
        # visit, and only the steps whose objects are recorded show how far this one has come.
        is_finished = self.lesson.parts[-1].id in parts_done(self.lesson.number)
        reached = creating if is_finished and ran & self.lesson.retired else creating | ran
        part = max((step.part for step in self.lesson.steps if step.id in reached), default=1)
        journal = ChapterJournal(part, is_inherited=not self.entry.lab, attempted=creating)
        for step in self.lesson.steps:
            if (step.id in ran and step.part <= part) or (step.keep and step.part < part):
                journal.done.add(step.id)
                journal.attempted.add(step.id)
                journal.last_step = step.id
                journal.environment.update(re.findall(r"(?m)^%env (\w+)=([\w-]+)$", step.source))
        return journal

    def save(self) -> None:
        path = journal_path(self.owner)
        # If the file has changed, another kernel or a reset has replaced it, and ours is outdated.
        if self._is_selected and files.stamp(str(path)) == self._journal_stamp:
            self._note_variables()
            if self.entry.lab:
                record_variables(self.entry.lab.paths.home, self._shell_variables())
            self.journal.can_stop = is_between_parts(self.lesson, self.journal)
            with suppress(OSError):  # on a full disk, this kernel can still go on
                self.journal.write(path)
            self._journal_stamp = files.stamp(str(path))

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
        stamp = files.stamp(str(LabPaths.from_environment().pid_file))
        if stamp != self._daemon_stamp:
            self._daemon_stamp = stamp
            self._in_kernel.clear()

    def _run_in_this_kernel(self, step: Step) -> None:
        source = without_task_label(self.journal.answers.get(step.id, step.source))
        # If it fails, so does the cell that needs it, which then says how to start again.
        with self.acting(step.id), hidden(self.shell), suppress(Exception):
            if not missing_need(extension_of(self.shell).session, step.needs):
                execute(self.shell, source, self.shell.user_ns)
        self._in_kernel.add(step.id)

    # -- from one step to the next -----------------------------------------------------------------

    def prepare_step(self, step: Step) -> None:
        self.reopened = 0
        if self.journal.is_inherited:
            print(_INHERITED)
            self._build_missing_samples(step)
            self.journal.is_inherited = False
        if step.part < self.journal.part and self.entry.lab:
            lend_ports(Attempt(self.shell), self.lesson, step, self.journal)
        self.resume(step)
        super().prepare_step(step)
        self._in_kernel.add(step.id)
        self.save()  # the kernel may be killed during the step

    def _build_missing_samples(self, step: Step) -> None:
        """Build the sample applications of the cells above `step`, which earlier releases lacked.

        The rest of those cells must not run again: it would replace the learner's objects.
        """
        preambles = "\n".join(part.preamble for part in self.lesson.parts)
        for earlier in self.lesson.steps[: self.lesson.steps.index(step)]:
            for command, client, image, directory in _BUILD.findall(earlier.source):
                if not earlier.keep or f'labkit.sample("{directory}")' not in preambles:
                    continue
                self.fetch_images(earlier.part)
                code = f"%{client} image inspect {image} || {command}"
                # If it fails, so does the cell that needs it, which then says how to start again.
                with self.acting(earlier.id), hidden(self.shell), suppress(Exception):
                    execute(self.shell, code, self.shell.user_ns)
                    if not earlier.is_changed(f"%{command}"):
                        self.journal.done.add(earlier.id)

    def note_end_of_part(self) -> None:
        keeping = {step.id for step in self.lesson.steps if step.keep}
        with suppress(LabkitError):
            existing = removal.existing(self.owner)
            self.journal.needed = {entry.id for entry in existing if entry.step in keeping}

    def is_begun(self, number: int) -> bool:
        return number <= self.journal.part

    def is_starting_again(self, step: Step) -> bool:
        if step.part != self.reopened:
            return False
        first, *later = (other.id for other in self.lesson.steps if other.part == step.part)
        is_from_top = step.id == first and not self.journal.attempted.isdisjoint(later)
        return is_from_top or step.part < self.journal.part

    # -- from one part to the next -----------------------------------------------------------------

    def start_part(self, number: int, *, again: bool = False) -> list[Step]:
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
        ownership.act_for(self.owner, self.lesson.parts[number - 1].id)
        return rerun

    def _can_go_on(self, number: int) -> bool:
        """Return whether the lab has what a later part needs. If it does not, say why."""
        if not self.journal.part:
            return False
        required = self.lesson.kept_before(number)
        if number == self.journal.part + 1:
            self._catch_up(required)
        needed = [e for e in ownership.entries(self.owner) if e.id in self.journal.needed]
        if undone := [step for step in required if step.id not in self.journal.done]:
            reason = f"the result of {undone[0].title}"
        elif gone := removal.missing(needed):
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
        if not tasks or journal.is_inherited or journal.attempted.isdisjoint(s.id for s in steps):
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
            previous = journal_path(self.owner)
            self.entry.start_again(self.owner)
            previous.unlink(missing_ok=True)  # a shared lab stays in place
            self._journal_stamp = files.stamp(str(journal_path(self.owner)))
            self.fetch_images(number)
        self.journal = ChapterJournal(
            is_building=True,
            answers=self.journal.answers,
            missing_images=self.journal.missing_images,
        )
        self.save()
        extension.require_names(self.lesson.number, self.lesson.parts[0].names)
        self.announce()
        rerun = self._restore(number)
        self._note_daemon()
        self._in_kernel = {step.id for step in rerun}
        self.journal.done = set(self._in_kernel)
        self.journal.part, self.journal.is_building = number, False
        return rerun

    def _rerun(self, step: Step, source: str) -> None:
        """Rerun a step with the learner's answer, or with `source` if that answer fails here."""
        answer = self.journal.answers.get(step.id, source)
        if answer != source:
            try:
                super()._rerun(step, answer)
                return
            except CommandError:
                print(f"Your answer to {step.title} did not work here, so the chapter's is used.")
                with hidden(self.shell):
                    self.undo(step)
        super()._rerun(step, source)


def _is_plain(value: object) -> bool:
    items = value if isinstance(value, list) else [value]
    return all(isinstance(item, str | int | float) for item in items)

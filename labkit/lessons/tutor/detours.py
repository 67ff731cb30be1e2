"""Noticing that a learner has left a chapter's path, before a step stalls because of it.

Each step assumes that the cells above it have run once, in order, and that nothing else has changed
the lab. But a view offers every action at all times, and Jupyter runs any cell. For example, part
11.4 asks the learner to switch off the leader. If they cut the link between the followers first,
no election can succeed, and the step would time out.

So the journal records each *detour*: an action that no step asked for (an *experiment*), a skipped
cell, or a repeated one. Before a step runs, `Detours.blocking` compares that record, and the
premises that the checks file states for the step, with what it needs. The step is then held back
behind this card:

    You cut the link between manager-1 and manager-3.
    The lesson needs those two to reach each other.
    [Undo that, and go on]

A step that fails in spite of this gets the same button. `way_back.py` does what it says.
"""

from __future__ import annotations

import shlex
from dataclasses import asdict
from enum import Enum

from labkit.base.output.listing import join_names
from labkit.lessons.checks.card import Card, Remark
from labkit.lessons.checks.checks import describe_exception
from labkit.lessons.checks.state.errors import Missing
from labkit.lessons.outline.lesson import Premise, Step
from labkit.lessons.recording.terminal_record import TerminalRecord
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.cell_effects import only_looks, waits_for_lab
from labkit.lessons.tutor.chapter_state import ChapterState
from labkit.views.common.actions import Effect

_NAMED_MAX = 3
_ANYWAY = Remark("To try it in the lab as it is, run this cell again.")


class Repair(Enum):
    """The cheapest way back to a step. The value is the label of its button."""

    UNDO = "Undo that, and go on"
    RUN_SKIPPED = "Run what I skipped, and go on"
    START_AGAIN = "Start again up to here"


class Detours:
    """The record of one learner's detours, and the cards that tell them of it."""

    def __init__(self, state: ChapterState, terminal: TerminalRecord) -> None:
        self._state = state
        self._terminal = terminal
        self._premise_errors: dict[str, list[tuple[Premise, Exception]]] = {}
        """The premises that raised when they were last evaluated, by their step's ID."""

    # -- the record ------------------------------------------------------------------------------

    @property
    def experiments(self) -> list[Effect]:
        """The actions in views that still affect the lab, oldest first."""
        return [Effect(**stored) for stored in self._state.journal.experiments]

    @experiments.setter
    def experiments(self, effects: list[Effect]) -> None:
        self._state.journal.experiments = [asdict(effect) for effect in effects]

    @property
    def faults(self) -> list[Effect]:
        """The experiments that would break any step, such as a node that is switched off."""
        return [effect for effect in self.experiments if effect.breaks]

    def cancel(self, effect: Effect) -> Effect | None:
        """Forget the experiments that an action reverses, such as a cut link that it mends.

        Return what else the action has changed, or None if that is nothing.
        """
        earlier, undo = self.experiments, dict(effect.undo)
        remaining = []
        for experiment in earlier:
            reversed_things = experiment.undo.keys() & undo.keys()
            for thing in reversed_things:
                del experiment.undo[thing], undo[thing]
            if experiment.undo or not reversed_things:
                remaining.append(experiment)
        self.experiments = remaining
        return Effect(effect.did, effect.breaks, undo) if undo or not effect.undo else None

    def note_run(self, step: Step) -> None:
        """Record that a step's cell starts to run.

        The learner has then accepted any skipped cells above it, so those hold back no later step.
        If the step has run before, the finished steps below it become outdated.
        """
        journal = self._state.journal
        if self._is_at_stake(step):
            journal.passed_over |= {skipped.id for skipped in self.skipped(step)}
            journal.outdated -= {outdated.id for outdated in self._outdated_for(step)}
        if step.id in journal.attempted and not only_looks(step):
            steps = self._steps_of(step.part)
            later = [other for other in steps[steps.index(step) + 1 :] if other.id in journal.done]
            journal.outdated |= {other.id for other in later if not only_looks(other)}
            journal.repeated = step.id
        if step.gap is None:  # until it has succeeded
            journal.outdated.add(step.id)

    def note_success(self, step: Step) -> None:
        """Note that a step has done its work, so that harmless experiments are forgotten."""
        self._state.journal.outdated.discard(step.id)
        if not only_looks(step):
            self.experiments = self.faults

    def skipped(self, step: Step) -> list[Step]:
        """Return the cells above a step that it may need, and that have not run."""
        if step.part != self._state.journal.part:
            return []
        skipped = self._state.journal.skipped_before(self._state.lesson, step)
        return [other for other in skipped if not only_looks(other)]

    def outdated_above(self, step: Step) -> list[Step]:
        """Return the steps above one whose work may have been undone, or has failed."""
        steps = self._steps_of(step.part)
        above = steps[: steps.index(step)]
        return [s for s in above if s.id in self._state.journal.outdated and not only_looks(s)]

    def _outdated_for(self, step: Step) -> list[Step]:
        """Return the outdated steps above a step that justify holding back its first run."""
        journal = self._state.journal
        if step.id in journal.attempted:
            return []
        # If a cell's second run has failed, the result of its first run is usually still there.
        may_stall = waits_for_lab(step)
        return [
            other
            for other in self.outdated_above(step)
            if may_stall or other.id != journal.repeated
        ]

    def _steps_of(self, part: int) -> list[Step]:
        return [step for step in self._state.lesson.steps if step.part == part]

    # -- what a step needs -------------------------------------------------------------------------

    def unmet_premise(self, step: Step) -> Premise | None:
        """Return the first of a step's premises that does not hold now.

        One that raises anything but `Missing` holds no step back: the lab may not have answered, or
        the premise may have a bug. `take_premise_errors` reports it.
        """
        errors = self._premise_errors[step.id] = []
        if step.gap is not None and step.id in self._state.journal.attempted:
            return None  # an earlier answer has changed the lab on purpose
        for premise in step.premises:
            try:
                if not premise.holds(Attempt(self._state.shell)):
                    return premise
            except Missing:
                return premise
            except Exception as error:  # noqa: BLE001 - an author's code; the error is reported
                errors.append((premise, error))
        return None

    def take_premise_errors(self, step: Step) -> list[Card]:
        """Return a card for each of a step's premises that has raised, and forget those errors."""
        cards = []
        for premise, error in self._premise_errors.pop(step.id, ()):
            result = f"This step needs {premise.need}. It runs, but labkit could not check that."
            reason = Remark("The error:", describe_exception(error), is_folded=True)
            cards.append(Card("not checked", result, remarks=[reason]))
        return cards

    def unmet_need(self, step: Step) -> str:
        """Return a sentence on what a step certainly lacks, or ""."""
        if faults := self.faults:
            return f"The lesson needs {faults[-1].breaks}."
        premise = self.unmet_premise(step)
        return f"This step needs {premise.need}." if premise else ""

    def blocking(self, step: Step) -> Card | None:
        """Return the card that holds a step back, or None if its cell can run."""
        if not self._is_at_stake(step):
            return None
        need = self.unmet_need(step) or self._possible_need(step)
        return self.card(step, need, _ANYWAY) if need else None

    def _possible_need(self, step: Step) -> str:
        """Return a sentence on what a step may lack because of the cells' order, or ""."""
        journal = self._state.journal
        skipped = {other.id for other in self.skipped(step)} - journal.passed_over
        if skipped:
            return "This step may depend on that."
        if self._outdated_for(step):
            return "This step may depend on what the lab had before."
        if self._goes_back(step) and waits_for_lab(step):
            return "It waits for a state that the cells below it may have ended."
        return ""

    def _is_at_stake(self, step: Step) -> bool:
        """Return whether it matters that the lab is as a step assumes.

        It does if the step judges, explains or waits, or if it changes the lab for a later gap.
        """
        if step.question or step.explanation or step.gap or step.premises or waits_for_lab(step):
            return True
        steps = self._steps_of(step.part)
        is_tidying_up = not any(other.gap for other in steps[steps.index(step) :])
        return not (only_looks(step) or is_tidying_up)

    def _goes_back(self, step: Step) -> bool:
        """Return whether a finished step is repeated after later ones have changed the lab."""
        journal, steps = self._state.journal, self._steps_of(step.part)
        if step.id not in journal.done - journal.outdated or step.part != journal.part:
            return False
        later = steps[steps.index(step) + 1 :]
        return any(other.id in journal.done and not only_looks(other) for other in later)

    def repair(self, step: Step) -> Repair:
        """Return the cheapest way to the state that a step assumes."""
        journal, steps = self._state.journal, self._steps_of(step.part)
        index, experiments, skipped = steps.index(step), self.experiments, self.skipped(step)
        first_open = steps.index(skipped[0]) if skipped else index
        has_gone_on = any(other.id in journal.attempted for other in steps[first_open:])
        is_uncertain = self.outdated_above(step) or not journal.wrong.isdisjoint(
            s.id for s in steps
        )
        if step.part != journal.part or has_gone_on or is_uncertain:
            return Repair.START_AGAIN
        if skipped:
            return Repair.START_AGAIN if experiments else Repair.RUN_SKIPPED
        can_undo = experiments and all(effect.undo for effect in experiments)
        return Repair.UNDO if can_undo else Repair.START_AGAIN

    # -- telling the learner -----------------------------------------------------------------------

    def card(self, step: Step, need: str, *further: Remark) -> Card:
        """Return the card for a step that lacks something: the cause, the need, and one button."""
        deeds = self.deeds(step)
        if not deeds and (typed := self._terminal.finished()):
            deeds.append(Remark(f"You ran `{shlex.join(typed[-1].line.masked())}`."))
        if step.id in self._state.journal.done:
            deeds.insert(0, Remark("You have run this cell already."))
        first, *others = deeds or [Remark("The lab has changed since the last step.")]
        remarks = [*others, Remark(need, cell=first.cell), self.button(step), *further]
        return Card("not checked", first.sentence, remarks=remarks)

    def deeds(self, step: Step) -> list[Remark]:
        """Return a sentence on each kind of detour that the learner has taken before a step."""
        journal, deeds = self._state.journal, []
        if experiments := [effect.did for effect in self.experiments]:
            count = len(experiments) - _NAMED_MAX
            named = experiments[-_NAMED_MAX:]
            named += [f"made {count} earlier changes"] if count > 1 else experiments[:-_NAMED_MAX]
            deeds.append(Remark(f"You {join_names(named)}."))
        if skipped := self.skipped(step):
            others = f", and {len(skipped) - 1} more" if skipped[1:] else ""
            deeds.append(Remark(f"You skipped {skipped[0].title}{others}.", cell=skipped[0].id))
        if outdated := self.outdated_above(step):
            repeated = [s for s in self._state.lesson.steps if s.id == journal.repeated]
            if repeated:
                deeds.append(Remark(f"You ran {repeated[0].title} again."))
            else:
                unfinished = f"A cell above did not finish: {outdated[0].title}."
                # Every link has the same label, so a second one would look like a repetition.
                deeds.append(Remark(unfinished, cell="" if skipped else outdated[0].id))
        return deeds

    def button(self, step: Step) -> Remark:
        """Return the button that leads back to a step."""
        repair, sentence = self.repair(step), ""
        if repair is Repair.START_AGAIN:
            sentence = (
                "labkit can start this part again in a new lab, and run the cells above for you. "
                "Your answers stay."
            )
        return Remark(sentence, button=(repair.value, f"%lab again --up-to {step.id}"))

"""Which of a view's actions stand for the commands of a step, and which are experiments."""

import copy
from dataclasses import replace
from types import SimpleNamespace

import pytest

from labkit.lessons.outline.lesson import Gap, Lesson, Part, Premise, Step, Wait
from labkit.lessons.tutor import detours as detours_module
from labkit.lessons.tutor.detours import Detours, Repair
from labkit.lessons.tutor.journal import ChapterJournal
from labkit.lessons.tutor.view_steps import ViewSteps
from labkit.views.common import faults
from labkit.views.common.actions import ActionResult, Effect

BREAK, PING = "labkit host ip link set tunnel0 down", "labkit capture -- ping bob"
TUNNEL = ("host * down", "capture * ping *")
WAIT = Wait("the election", "lab raft", until="leader")
CRASH = Step("crash", 1, "%lab chaos kill a", actions=("chaos kill a",), waits=(WAIT,))
CREATE = Step("create", 1, "%docker volume create data")
LIST = Step("list", 1, "%docker volume ls")
TASK = Step(
    "task",
    1,
    "# Task 99.1\n%docker volume rm data",
    Gap("%docker volume rm data"),
    task="Task 99.1",
    caption="# Task 99.1",
)


@pytest.fixture(autouse=True)
def no_lab(monkeypatch):
    monkeypatch.setattr(detours_module, "Attempt", lambda shell: None)


class Chapter:
    """A part with these steps, without a kernel and a lab."""

    def __init__(self, *steps):
        self.journal = ChapterJournal(part=1)
        lesson = Lesson("99", "Test", (Part(1, "Test", 5),), steps)
        shell = SimpleNamespace(user_ns={})
        state = SimpleNamespace(
            journal=self.journal, lesson=lesson, shell=shell, save_journal=self.save
        )
        self.detours = Detours(state, SimpleNamespace(finished=list))
        self.view_steps = ViewSteps(state, self.detours)

    def save(self):
        self.stored = copy.deepcopy(self.journal)

    def click(self, command, effect=None, status=0):
        """Return the step that an action completes."""
        assert self.view_steps.before_action(command) == ""
        return self.view_steps.after_action(ActionResult(command, status, ""), effect)

    def run(self, *steps):
        for step in steps:
            self.detours.note_run(step)
            self.journal.attempted.add(step.id)
            self.journal.done.add(step.id)
            self.detours.note_success(step)

    def card(self, step):
        card = self.detours.blocking(step)
        return card.text if card else ""


def completions(patterns, commands):
    """Return for each command whether it completes a step with these patterns."""
    chapter = Chapter(replace(CRASH, actions=patterns))
    return [bool(chapter.click(command)) for command in commands]


def test_a_capture_from_before_the_change_is_not_its_evidence():
    assert completions(TUNNEL, [PING, BREAK, PING]) == [False, False, True]


@pytest.mark.parametrize("nodes", ["ab", "ba"])
def test_the_commands_of_one_program_may_come_in_any_order(nodes):
    commands = [f"labkit chaos kill {node}" for node in nodes]
    assert completions(("chaos kill a", "chaos kill b"), commands) == [False, True]


def test_a_fault_holds_the_step_back_until_it_is_mended():
    chapter = Chapter(CRASH)
    chapter.click("labkit chaos partition c b", faults.cut([("c", "b")]))
    assert chapter.card(CRASH).splitlines()[:3] == [
        "→ You cut the link between b and c.",
        "The lesson needs those two to reach each other.",
        "Undo that, and go on: run `%lab again --up-to crash`",
    ]
    chapter.click("labkit chaos heal", faults.mended([("b", "c")]))
    assert chapter.detours.experiments == []
    assert chapter.card(CRASH) == ""
    assert chapter.click("labkit chaos kill a", faults.switched_off("a")) == "crash"
    assert chapter.detours.experiments == []


def test_the_ordered_action_is_an_experiment_too_while_the_lab_is_not_ready():
    chapter = Chapter(CRASH)
    chapter.click("labkit chaos pause b", faults.paused("b"))
    assert chapter.click("labkit chaos kill a", faults.switched_off("a")) == ""
    assert "You paused b and switched a off." in chapter.card(CRASH)


def test_mending_one_of_two_links_leaves_the_other_to_undo():
    chapter = Chapter(CRASH)
    chapter.click("labkit chaos partition a", faults.cut([("a", "b"), ("a", "c")], "a"))
    chapter.click("labkit chaos heal a b", faults.mended([("a", "b")]))
    [remaining] = chapter.detours.experiments
    assert list(remaining.undo.values()) == [["labkit chaos heal a c"]]


def test_each_action_is_stored_at_once_and_a_steps_own_only_until_its_cell_runs():
    chapter = Chapter(CRASH)
    chapter.click("labkit chaos kill a", faults.switched_off("a"))
    assert [effect["did"] for effect in chapter.stored.unfinished] == ["switched a off"]
    chapter.view_steps.begin(CRASH)
    assert chapter.journal.unfinished == []
    chapter.click("labkit chaos pause b", faults.paused("b"))
    assert [effect["did"] for effect in chapter.stored.experiments] == ["paused b"]


def test_an_action_that_was_refused_has_changed_nothing():
    chapter = Chapter(CRASH)
    chapter.click("labkit chaos kill b", faults.switched_off("b"), status=1)
    assert chapter.card(CRASH) == ""


def test_an_experiment_between_the_actions_of_a_step_makes_them_experiments():
    step = replace(CRASH, actions=("chaos kill *", "chaos kill *"))
    chapter = Chapter(step)
    chapter.click("labkit chaos kill a", faults.switched_off("a"))
    chapter.click("labkit chaos restart a", faults.switched_on("a"))
    assert chapter.click("labkit chaos kill b", faults.switched_off("b")) == ""
    assert not chapter.view_steps.has_taken(step)
    assert "You switched b off." in chapter.card(step)


@pytest.mark.parametrize("holds", [True, False])
def test_another_change_matters_only_if_it_ends_a_premise(holds):
    step = replace(CRASH, premises=(Premise("the Pod `picky`", lambda world: holds),))
    chapter = Chapter(step)
    chapter.click("kubectl delete pod picky", Effect("deleted the Pod picky"))
    assert ("This step needs the Pod `picky`." in chapter.card(step)) != holds
    assert chapter.detours.repair(step) is Repair.START_AGAIN


def test_a_premise_that_raises_holds_no_step_back_and_is_reported_once():
    step = replace(CRASH, premises=(Premise("a leader", lambda world: 1 / 0),))
    chapter = Chapter(step)
    chapter.click("labkit chaos kill a")
    assert chapter.card(step) == ""
    [card] = chapter.detours.take_premise_errors(step)
    assert card.text.splitlines() == [
        "→ This step needs a leader. It runs, but labkit could not check that.",
        "The error:",
        "    ZeroDivisionError: division by zero",
    ]
    assert chapter.detours.take_premise_errors(step) == []


def test_a_premise_that_raises_does_not_hide_a_later_one_that_is_unmet():
    premises = Premise("a leader", lambda world: 1 / 0), Premise("a link", lambda world: False)
    step = replace(CRASH, premises=premises)
    assert "This step needs a link." in Chapter(step).card(step)


def test_only_a_skipped_cell_that_changes_the_lab_is_pointed_out_and_only_once():
    chapter = Chapter(LIST, CREATE, CRASH, TASK)
    assert chapter.card(CREATE) == ""
    assert "You skipped `%docker volume create data`.\n" in chapter.card(CRASH)
    assert chapter.detours.repair(CRASH) is Repair.RUN_SKIPPED
    chapter.run(CRASH)
    assert chapter.card(TASK) == ""
    assert chapter.detours.repair(TASK) is Repair.START_AGAIN


def test_a_card_has_one_link_if_a_cell_has_failed_and_another_was_skipped():
    chapter = Chapter(replace(CREATE, id="failed"), CREATE, CRASH)
    chapter.detours.note_run(replace(CREATE, id="failed"))
    chapter.journal.attempted.add("failed")
    card = chapter.detours.blocking(CRASH)
    assert "did not finish" in card.text
    assert [remark.cell for remark in card.remarks if remark.cell] == ["create"]


def test_an_unsolved_task_does_not_hold_back_the_cells_that_tidy_up():
    assert Chapter(TASK, CREATE).card(CREATE) == ""


def test_going_back_past_a_solved_gap_holds_the_next_one():
    """Its answer would otherwise be stored with a file that lacks the earlier answer."""
    second = replace(TASK, id="second")
    chapter = Chapter(CREATE, TASK, second)
    chapter.run(CREATE, TASK, CREATE)
    assert "You ran `%docker volume create data` again." in chapter.card(second)


@pytest.mark.parametrize(("repeated", "is_held"), [(CREATE, True), (LIST, False), (None, False)])
def test_going_back_holds_a_wait_if_later_results_may_be_gone(repeated, is_held):
    latest = Step("start", 1, "%docker run -d -v data:/data nginx")
    chapter = Chapter(CREATE, LIST, latest, CRASH)
    chapter.run(CREATE, LIST, latest, repeated or latest)
    assert ("You ran `%docker volume create data` again." in chapter.card(CRASH)) == is_held
    assert bool(chapter.card(CRASH)) == is_held

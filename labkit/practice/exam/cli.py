"""The `exam` command: a timed set of Kubernetes drills, scored by curriculum domain."""

from __future__ import annotations

import math
import time
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path
from random import Random
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict, InvalidParameter, LabkitError, NotFound
from labkit.client.lab_selection import current_name
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch, whole_number
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.terminal import run_for_lab
from labkit.lessons.checks.checklist import Checklist
from labkit.lessons.checks.checks import Check, CheckResult, Verdict
from labkit.lessons.checks.state.errors import CannotJudge
from labkit.lessons.progress.store import load_state, save_state
from labkit.practice.drills import session
from labkit.practice.drills.catalog import FAULTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.location import announce, in_lab_of
from labkit.practice.drills.model import Variant
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.session import open_runner, program, say
from labkit.practice.drills.solution import replay, run_diagnosis, show_solution, solve
from labkit.practice.exam.definition import is_exam
from labkit.practice.exam.practice_state import STATE_NAME, PracticeState, load_practice_state
from labkit.practice.exam.supervised import checked_minutes
from labkit.practice.exam.task_points import earned_share
from labkit.records.exam_journal import running_exam
from labkit.records.help_policy import pause_advice, resume_advice

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


DOMAINS = {
    "design": ("Application Design and Build", 20, 3),
    "deployment": ("Application Deployment", 20, 3),
    "observability": ("Application Observability and Maintenance", 15, 3),
    "environment": ("Application Environment, Configuration and Security", 25, 4),
    "networking": ("Services and Networking", 20, 3),
}
"""The title and weight of each domain in the public CKAD curriculum, and its number of tasks."""

_NOTICE = (
    "The tasks are labkit's own. labkit is not affiliated with the CNCF or the Linux Foundation, "
    "and a score here does not predict the result of their exams."
)
TABLE = Tree(
    program="exam",
    description="A timed practice exam, weighted like the CKAD curriculum, or a supervised one"
    f"\n\n{_NOTICE}",
    commands=(
        Command(
            "start",
            "[OPTIONS]",
            "Start the clock, and list the tasks",
            "cli:start",
            operands=(0, 0),
            flags="""
--minutes int | Time limit (default 120)
--replace     | Remove the tasks of the finished exam first
--seed int    | The same seed gives the same exam
--student string | Your name, to start the supervised exam in this directory
""",
        ),
        Command(
            "task",
            "[OPTIONS] NUMBER",
            "Submit the open task, and open another",
            "cli:task",
            (1, 1),
            flags="--again | In a supervised exam, give up your work on it and start again\n",
        ),
        Command("submit", "", "Record the state of the open task", "cli:submit", (0, 0)),
        Command("status", "", "Show the tasks, and the time or score", "cli:status", (0, 0)),
        Command("finish", "", "Show the score, and explain what was missed", "cli:finish", (0, 0)),
        Command("check", "NUMBER", "After the exam, judge a task again", "cli:check", (1, 1)),
        Command(
            "solution", "NUMBER", "After the exam, solve a copy of a task", "cli:solution", (1, 1)
        ),
        Command("remove", "", "After the exam, remove its tasks", "cli:remove", (0, 0)),
        Command(
            "assign",
            "[OPTIONS] DIR TASK...",
            "Write a supervised exam for labkit grade\n\nA TASK is a kind, a topic or a domain of "
            "drills, or the directory of an exercise.",
            "assignment:assign",
            operands=(2, 51),
            flags="--minutes int | Time limit (default 120)\n",
        ),
        Command(
            "extend",
            "--minutes N",
            "As the supervisor, give this student more time",
            "supervised:extend",
            operands=(0, 0),
            flags="--minutes int | The additional time\n",
        ),
    ),
    groups=(),
)
_LAST = "last-exam"
_SUPERVISED = {
    "cli:start": "supervised:start",
    "cli:task": "supervised:task",
    "cli:submit": "supervised:submit",
    "cli:status": "supervised:status",
    "cli:finish": "supervised:finish",
    **dict.fromkeys(("cli:check", "cli:solution", "cli:remove"), "supervised:refuse"),
}
"""The handlers that take over during a supervised exam, and in its directory."""
_SERIES = 3
_BUILD_TASKS = 2
"""How many of a domain's tasks ask to create or find something; the others are repairs."""


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit") -> int:
    """Run `exam …`."""
    tree = replace(TABLE, program=f"{prog} exam")
    has_own_flag = any(word.startswith(("--student", "--again")) for word in words)
    if has_own_flag or running_exam(lab.selection.paths) or is_exam(Path()):
        commands = (
            replace(c, handler=_SUPERVISED.get(c.handler, c.handler)) for c in tree.commands
        )
        tree = replace(tree, commands=tuple(commands))
    validators = dict.fromkeys(("minutes", "seed"), whole_number)
    return dispatch(tree, words, lab, surface, validators, package=__package__, misuse=2)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit exam …`."""
    return run_for_lab("exam", lambda lab, surface: run(argv, lab, surface), selection)


def choose_tasks(seed: int) -> list[Drill]:
    """Return the tasks of an exam. Each has a namespace of its own.

    The exams of three consecutive seeds are dealt from one deck, so that their kinds differ.
    """
    series, position = divmod(seed, _SERIES)
    dealer = Random(f"series {series}")  # noqa: S311 - must be repeatable
    random = Random(f"exam {seed}")  # noqa: S311 - must be repeatable
    names = []
    for domain, (_, _, count) in DOMAINS.items():
        for is_task, size in ((True, _BUILD_TASKS), (False, count - _BUILD_TASKS)):
            deck = [
                f.name for _, f in FAULTS.values() if f.domain == domain and f.is_task == is_task
            ]
            dealer.shuffle(deck)
            names += [deck[(position * size + index) % len(deck)] for index in range(size)]
    random.shuffle(names)
    by_namespace: dict[str, Drill] = {}
    while names:
        drill = Drill(random.randrange(10**6), (names[-1],))
        if by_namespace.setdefault(drill.values["app"], drill) is drill:
            names.pop()
    return list(by_namespace.values())


def _kind_of(task: Drill) -> Variant:
    return FAULTS[task.names[0]][1]


def score(results: Sequence[tuple[Drill, float]]) -> dict[str, tuple[int, float]]:
    """Return the number of solved tasks and the percentage points of each domain."""
    points = {}
    for domain, (_, weight, count) in DOMAINS.items():
        shares = [share for drill, share in results if _kind_of(drill).domain == domain]
        points[domain] = shares.count(1), weight * sum(shares) / count
    return points


def _current(call: Call) -> tuple[dict[int, Drill], PracticeState]:
    """Return the tasks by number, and the exam's state. Raises NotFound if there is no exam."""
    state = load_practice_state()
    if state is None:
        raise NotFound("no exam is in progress", hint=f"{program(call)} exam start")
    pairs = enumerate(zip(state["seeds"], state["names"], strict=True), 1)
    return {number: Drill(seed, (name,)) for number, (seed, name) in pairs}, state


def _number(call: Call, tasks: dict[int, Drill]) -> int:
    if number := next((number for number in tasks if str(number) == call.args[0]), 0):
        return number
    raise InvalidParameter(f"there is no task '{call.args[0]}'", hint=f"1 to {len(tasks)}")


def _finished(call: Call) -> tuple[dict[int, Drill], PracticeState]:
    tasks, state = _current(call)
    if not state.get("finished"):
        raise Conflict("the exam is still in progress", hint=f"{program(call)} exam finish")
    return tasks, state


def _time_left(state: PracticeState) -> str:
    if state.get("finished"):
        return "the exam is finished"
    minutes = math.ceil((state["ends"] - time.time()) / 60)
    return f"{minutes} min left" if minutes > 0 else "time is up"


def _ensure_time(call: Call, state: PracticeState) -> None:
    if state.get("finished"):
        raise Conflict("the exam is finished", hint=f"{program(call)} exam check NUMBER")
    if time.time() >= state["ends"]:
        raise Conflict("the time is up", hint=f"{program(call)} exam finish")


def _judge(call: Call, drill: Drill, number: int, state: PracticeState) -> bool:
    """Record a task's result. If the task is not there, keep the earlier one and return False."""
    with open_runner(call, drill, "") as runner:
        if number in state["building"] or session.is_gone(call, runner):
            return False
        session.restore_faults(call, runner, is_solved=state["results"][str(number)])
        if number not in state["kept"]:
            _record(drill, runner.check(), str(number), state)
    save_state(STATE_NAME, state)
    return True


def _record(drill: Drill, checklist: Checklist, key: str, state: PracticeState) -> None:
    """Store a task's result. A check that cannot judge takes no earlier success away."""
    if checklist.first_not_judged:
        if not state["results"][key]:
            state["not_judged"][key] = checklist.first_not_judged.problem
        return
    state["not_judged"].pop(key, None)
    state["results"][key] = checklist.outcome == "met"
    state["shares"][key] = earned_share(drill, checklist)
    losses = {result.check.title: result.losses[0] for result in checklist.results if result.losses}
    state["unmet"][key] = [[title, loss.found] for title, loss in losses.items()]
    state["expected"][key] = {title: loss.expected for title, loss in losses.items()}


def _ensure_built(call: Call, drill: Drill, number: int, state: PracticeState) -> None:
    """Build a task that is new, whose build was interrupted, or that has been deleted."""
    was_opened = str(number) in state["results"]
    with open_runner(call, drill, "") as runner:
        if number in state["building"]:
            say(call, f"The build of task {number} did not finish, so it starts again.", "")
            runner.remove()
        elif was_opened:
            if not session.is_gone(call, runner):
                session.restore_faults(call, runner, is_solved=state["results"][str(number)])
                return
            say(call, f"Task {number} was deleted from the cluster, so it is built again.", "")
            runner.remove()
        others = [other for other in state["building"] if other != number]
        runner.ensure_unused()
        if state["results"].get(str(number)):
            state["kept"] = [*state["kept"], number]
        save_state(STATE_NAME, {**state, "building": [*others, number]})
        with session.removed_on_failure(runner):
            runner.build()
            state["diagnoses"][str(number)] = run_diagnosis(runner)
            state["observations"][str(number)] = runner.observation
    state["building"] = others
    state["results"].setdefault(str(number), False)


@session.with_build_lock
def start(call: Call) -> None:
    """Run `exam start`."""
    if (previous := load_practice_state()) and not previous.get("finished"):
        raise Conflict("an exam is in progress", hint=f"{program(call)} exam status, or finish")
    checked_minutes(call.flags["minutes"])
    if previous and (previous["results"] or previous["building"]):
        if not call.flags["replace"]:
            raise Conflict(
                "cannot start an exam: the tasks of the last one, with your work, are still there",
                hint=f"to remove them and start: {program(call)} exam start --replace",
            )
        _remove_tasks(call)
    seed = session.seed_of(call)
    if not call.flags.given("seed"):
        last = load_state(_LAST, seed=int)
        seed = last["seed"] + 1 if last else seed - seed % _SERIES
        save_state(_LAST, {"seed": seed})
    tasks = choose_tasks(seed)
    with open_runner(call, tasks[0], "") as runner:
        runner.ensure_unused()  # the cluster starts before the clock does
    state = {"seeds": [t.seed for t in tasks], "names": [t.names[0] for t in tasks], "open": 0}
    ends = int(time.time()) + 60 * call.flags["minutes"]
    lab = current_name(call.client.selection.paths)
    save_state(STATE_NAME, {**state, "ends": ends, "results": {}, "lab": lab})
    say(call, f"Practice exam {seed}. {_NOTICE}", "")
    status(call)
    say(
        call,
        f"Open a task with `{program(call)} exam task 1`. Your work on it is recorded when you "
        "open another, or run `submit` or `finish`. Only what is recorded in time counts. "
        "During the exam, commands give no advice.",
    )
    announce(call, STATE_NAME)


def status(call: Call) -> None:
    """Run `exam status`."""
    tasks, state = _current(call)
    rows: list[tuple[str, ...]] = []
    for number, drill in tasks.items():
        title, weight, count = DOMAINS[_kind_of(drill).domain]
        progress = "visited" if str(number) in state["results"] else ""
        if str(number) in state["not_judged"]:
            progress = "not judged"
        progress = "open" if number == state["open"] else progress
        if state.get("finished") and number in state["attempted"]:
            progress = f"earned {_share_of(number, state) * weight / count:.1f}%"
        rows.append((str(number), f"{weight / count:.1f}%", title, progress))
    session.show_table(call, ("TASK", "WEIGHT", "DOMAIN", "STATE"), rows)
    say(call, "", f"{_time_left(state).capitalize()}.")
    if state.get("finished"):
        say(call, f"Score: {_total_score(tasks, state)}")


def _share_of(number: int, state: PracticeState) -> float:
    """Return the fraction of its points that a task of a finished exam has earned."""
    if str(number) in state["not_judged"]:
        return 0.0
    return 1.0 if number in state["solved"] else state["shares"].get(str(number), 0.0)


def _total_score(tasks: dict[int, Drill], state: PracticeState) -> str:
    total = left_out = 0.0
    for number, drill in tasks.items():
        _, weight, count = DOMAINS[_kind_of(drill).domain]
        total += _share_of(number, state) * weight / count
        left_out += weight / count if str(number) in state["not_judged"] else 0
    if left_out:
        return f"{total:.1f} of the {abs(100 - left_out):.1f} points that could be judged"
    return f"{total:.0f}%"


@in_lab_of(STATE_NAME)
def task(call: Call) -> None:
    """Run `exam task`. A task is built when it is first opened, and stays until it is removed."""
    with session.build_lock(call.selection.paths):
        tasks, state = _current(call)
        number = _number(call, tasks)
        if not state.get("finished"):
            _ensure_time(call, state)
            pause_advice(call.client.selection.paths, state["ends"])
            if state["open"] in tasks and state["open"] != number:
                _judge(call, tasks[state["open"]], state["open"], state)
                if problem := state["not_judged"].get(str(state["open"])):
                    say(call, f"Task {state['open']} could not be judged: {problem}", "")
        _ensure_built(call, tasks[number], number, state)
        save_state(STATE_NAME, {**state, "open": number})
    observation = state["observations"].get(str(number), "")
    text = session.describe(call, tasks[number], "", observation, is_exam=True)
    session.show_assignment(call, f"Task {number} of {len(tasks)} ({_time_left(state)})", text)


@session.with_build_lock
@in_lab_of(STATE_NAME)
def submit(call: Call) -> None:
    """Run `exam submit`. As in an exam, the result is not shown."""
    tasks, state = _current(call)
    _ensure_time(call, state)
    if state["open"] not in tasks:
        raise Conflict("no task is open", hint=f"{program(call)} exam task 1")
    if not _judge(call, tasks[state["open"]], state["open"], state):
        raise Conflict(
            f"cannot record task {state['open']}: it is no longer in the cluster",
            hint=f"{program(call)} exam task {state['open']} builds it again",
        )
    if problem := state["not_judged"].get(str(state["open"])):
        raise CannotJudge(
            f"task {state['open']} could not be judged, which is not your fault: {problem}",
            hint="submit it again; until it is judged, the score leaves it out",
        )
    say(call, f"Task {state['open']} is recorded ({_time_left(state)}).")


@session.with_build_lock
@in_lab_of(STATE_NAME)
def finish(call: Call) -> None:
    """Run `exam finish`. Another run shows the same result."""
    tasks, state = _current(call)
    if not state.get("finished"):
        _close(call, tasks, state)
    resume_advice(call.client.selection.paths)
    shares = {number: _share_of(number, state) for number in tasks}
    if set(state["attempted"]) - set(state["solved"]):
        say(call, "Each missed task is solved on a copy; its output has the original's names.", "")
    for number, drill in tasks.items():
        _, weight, count = DOMAINS[_kind_of(drill).domain]
        if problem := state["not_judged"].get(str(number)):
            say(call, f"Task {number} ({drill.names[0]}): could not be judged: {problem}")
            continue
        earned = f"{shares[number] * weight / count:.1f} of {weight / count:.1f} points"
        is_missed = number in state["attempted"] and number not in state["solved"]
        outcome = earned if number in state["attempted"] else "not opened"
        say(call, f"Task {number} ({drill.names[0]}): {outcome}")
        if is_missed:
            _debrief(call, drill, str(number), state)
        elif chapter := session.chapter_title(_kind_of(drill).chapter):
            say(call, f"    Taught in chapter {chapter}.")
    points = score([(drill, shares[number]) for number, drill in tasks.items()])
    rows: list[tuple[str, ...]] = [
        (title, f"{points[domain][0]} of {count}", f"{points[domain][1]:.1f} of {weight}")
        for domain, (title, weight, count) in DOMAINS.items()
    ]
    say(call, "")
    session.show_table(call, ("DOMAIN", "SOLVED", "POINTS"), rows)
    say(call, "", f"Score: {_total_score(tasks, state)}", "")
    say(
        call,
        f"Your work stays until `{program(call)} exam remove`. `task NUMBER` "
        "shows a task again, `check NUMBER` judges it, and `solution NUMBER` solves a copy of it.",
    )


def _close(call: Call, tasks: dict[int, Drill], state: PracticeState) -> None:
    """Judge what is still unsolved if there is time, and fix the result."""
    opened = {number: drill for number, drill in tasks.items() if str(number) in state["results"]}
    if time.time() < state["ends"]:
        for number, drill in opened.items():
            if number == state["open"] or not state["results"][str(number)]:
                _judge(call, drill, number, state)
    else:
        say(call, "The time is up: only what was recorded in time counts.", "")
    opened = {n: drill for n, drill in opened.items() if str(n) not in state["not_judged"]}
    solved = [number for number in opened if state["results"][str(number)]]
    state.update({"finished": True, "attempted": list(opened), "solved": solved})
    state["score"] = _total_score(tasks, state)
    save_state(STATE_NAME, state)
    for number, drill in opened.items():
        session.record_drill(drill, is_right=number in solved)


def _debrief(call: Call, drill: Drill, key: str, state: PracticeState) -> None:
    goal = drill.fill(drill.faults[0].breaks.title)
    unmet = state["unmet"].get(key) or [[goal, "it was not recorded as met"]]
    expected = state["expected"].get(key, {})
    results = []
    for title, found in unmet:
        loss = Verdict(False, expected.get(title, title), found)
        results.append(CheckResult(Check(title, bool, title), "failed", 0.0, (loss,)))
    card = Checklist(tuple(results)).card("Not solved.")
    call.surface.rich(f"{card.text}\n", card.html)
    if key not in state["outputs"]:
        try:
            with _open_copy(call, drill) as runner:
                app, copy = drill.values["app"], runner.drill.values["app"]
                diagnosis, result = (output.replace(copy, app) for output in solve(runner))
        except LabkitError as error:
            say(call, f"The solution could not be run, so it has no output: {error.message}")
        else:
            state["diagnoses"].setdefault(key, diagnosis)  # the learner's own comes first
            state["outputs"][key] = result
            save_state(STATE_NAME, state)
    with closing(Runner(drill, Path(), call.selection)) as runner:
        diagnosis, result = state["diagnoses"].get(key, ""), state["outputs"].get(key, "")
        show_solution(call, runner, "", diagnosis, result)


@contextmanager
def _open_copy(call: Call, drill: Drill) -> Iterator[Runner]:
    """Yield a runner for a copy of a task, so that the learner's attempt stays as it is."""
    with open_runner(call, replace(drill, suffix="copy"), "") as runner:
        runner.remove()  # what a killed replay has left
        yield runner


@session.with_build_lock
@in_lab_of(STATE_NAME)
def check(call: Call) -> int:
    """Run `exam check`. A success counts for review, and not for the score."""
    tasks, state = _finished(call)
    number = _number(call, tasks)
    _ensure_built(call, tasks[number], number, state)
    save_state(STATE_NAME, state)
    with open_runner(call, tasks[number], "") as runner:
        checklist = runner.check()
    if checklist.outcome != "met":
        remark = f"For the solution: {program(call)} exam solution {number}"
        session.show_checklist(call, checklist, remark)
        return 1
    session.record_drill(tasks[number], is_right=True)
    session.show_checklist(call, checklist)
    return 0


@session.with_build_lock
@in_lab_of(STATE_NAME)
def solution(call: Call) -> None:
    """Run `exam solution`."""
    tasks, _ = _finished(call)
    with _open_copy(call, tasks[_number(call, tasks)]) as runner:
        say(call, f"This is a copy of the task, in the namespace {runner.drill.values['app']}.")
        replay(call, runner, "")


@session.with_build_lock
def remove(call: Call) -> None:
    """Run `exam remove`."""
    _remove_tasks(call)


@in_lab_of(STATE_NAME)
def _remove_tasks(call: Call) -> None:
    tasks, state = _finished(call)
    for number, drill in tasks.items():
        if str(number) in state["results"] or number in state["building"]:
            with _open_copy(call, drill), open_runner(call, drill, "") as runner:
                for sentence in runner.remove():
                    say(call, f"Task {number}: {sentence}")
    save_state(STATE_NAME, None)
    say(call, "Removed the tasks of the finished exam.")

"""The `exam` command: a timed set of Kubernetes drills, scored by curriculum domain."""

from __future__ import annotations

import math
import time
from collections.abc import Sequence
from dataclasses import replace
from random import Random
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, InvalidParameter, NotFound
from labkit.commands.grammar.dispatch import dispatch, whole_number
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Table
from labkit.commands.terminal import run_for_lab
from labkit.notebook.drills import session
from labkit.notebook.drills.catalog import FAULTS
from labkit.notebook.drills.drill import Drill
from labkit.notebook.drills.session import open_runner, program, say

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface

__all__ = [
    "DOMAINS",
    "TABLE",
    "choose_tasks",
    "finish",
    "run",
    "run_in_terminal",
    "score",
    "start",
    "status",
    "submit",
    "task",
]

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
    description=f"A timed practice exam, weighted like the CKAD curriculum\n\n{_NOTICE}",
    commands=(
        Command(
            "start",
            "[OPTIONS]",
            "Start the clock, and list the tasks",
            "exam:start",
            operands=(0, 0),
            flags="""
--minutes int | Time limit (default 120)
--seed int    | The same seed gives the same exam
""",
        ),
        Command("task", "NUMBER", "Submit the open task, and open another", "exam:task", (1, 1)),
        Command("submit", "", "Record the state of the open task", "exam:submit", (0, 0)),
        Command("status", "", "Show the tasks and the remaining time", "exam:status", (0, 0)),
        Command("finish", "", "Show the score, and remove the tasks", "exam:finish", (0, 0)),
    ),
    groups=(),
)
_STATE = "exam"
_MAX_MINUTES = 24 * 60


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit") -> int:
    """Run `exam …`."""
    tree = replace(TABLE, program=f"{prog} exam")
    validators = dict.fromkeys(("minutes", "seed"), whole_number)
    return dispatch(tree, words, lab, surface, validators, package=__package__, misuse=2)


def run_in_terminal(argv: Sequence[str]) -> int:
    """Run `labkit exam …`."""
    return run_for_lab("exam", lambda lab, surface: run(argv, lab, surface))


def choose_tasks(seed: int) -> list[Drill]:
    """Return the tasks of an exam. Each has a namespace of its own."""
    random = Random(f"exam {seed}")  # noqa: S311 - must be repeatable
    names = []
    for domain, (_, _, count) in DOMAINS.items():
        pool = [fault for _, fault in FAULTS.values() if fault.domain == domain]
        built = random.choice([fault.name for fault in pool if fault.is_task])
        names += [built, *random.sample([f.name for f in pool if f.name != built], count - 1)]
    random.shuffle(names)
    by_namespace: dict[str, Drill] = {}
    while names:
        drill = Drill(random.randrange(10**6), (names[-1],))
        if by_namespace.setdefault(drill.values["app"], drill) is drill:
            names.pop()
    return list(by_namespace.values())


def score(results: Sequence[tuple[Drill, bool]]) -> dict[str, tuple[int, float]]:
    """Return the number of solved tasks and the percentage points of each domain."""
    solved = [drill.faults[0].domain for drill, is_solved in results if is_solved]
    return {
        domain: (solved.count(domain), weight * solved.count(domain) / count)
        for domain, (_, weight, count) in DOMAINS.items()
    }


def _stored() -> dict[str, Any]:
    fields = {"seeds": list, "names": list, "ends": int, "open": int, "results": dict}
    state = session.load_state(_STATE, **fields)
    is_valid = state and session.is_known(state["names"])
    return state if is_valid and len(state["seeds"]) == len(state["names"]) else {}


def _current(call: Call) -> tuple[dict[int, Drill], dict[str, Any]]:
    """Return the tasks by number, and the state.

    `results` has an entry for each opened task. `building` lists the tasks whose build has begun
    but not ended, and `kept` those that were recorded as solved before they were built again.
    """
    if not (state := _stored()):
        raise NotFound("no exam is in progress", hint=f"{program(call)} exam start")
    for name in ("building", "kept"):
        state[name] = state[name] if isinstance(state.get(name), list) else []
    pairs = enumerate(zip(state["seeds"], state["names"], strict=True), 1)
    return {number: Drill(seed, (name,)) for number, (seed, name) in pairs}, state


def _time_left(state: dict[str, Any]) -> str:
    minutes = math.ceil((state["ends"] - time.time()) / 60)
    return f"{minutes} min left" if minutes > 0 else "time is up"


def _ensure_time(call: Call, state: dict[str, Any]) -> None:
    if time.time() >= state["ends"]:
        raise Conflict("the time is up", hint=f"{program(call)} exam finish")


def _judge(call: Call, drill: Drill, number: int, state: dict[str, Any]) -> bool:
    """Record a task's result. If the task is not there, keep the earlier one and return False."""
    with open_runner(call, drill, "") as runner:
        if number in state["building"] or session.is_gone(call, runner):
            return False
        state["results"][str(number)] = number in state["kept"] or session.becomes_solved(runner)
    session.save_state(_STATE, state)
    return True


def _ensure_built(call: Call, drill: Drill, number: int, state: dict[str, Any]) -> None:
    """Build a task that is new, whose build was interrupted, or that has been deleted."""
    was_opened = str(number) in state["results"]
    with open_runner(call, drill, "") as runner:
        if number in state["building"]:
            say(call, f"The build of task {number} did not finish, so it starts again.", "")
            runner.remove()
        elif was_opened:
            if not session.is_gone(call, runner):
                return
            say(call, f"Task {number} was deleted from the cluster, so it is built again.", "")
            runner.remove()
        others = [other for other in state["building"] if other != number]
        runner.ensure_unused()
        if state["results"].get(str(number)):
            state["kept"] = [*state["kept"], number]
        session.save_state(_STATE, {**state, "building": [*others, number]})
        with session.removed_on_failure(runner):
            runner.build()
    state["building"] = others
    state["results"].setdefault(str(number), False)


def _show_table(call: Call, columns: tuple[str, ...], rows: list[tuple[str, ...]]) -> None:
    records = [dict(zip(columns, row, strict=True)) for row in rows]
    call.surface.table(Table.aligned(columns, rows, records))


@session.build_lock()
def start(call: Call) -> None:
    """Run `exam start`."""
    if _stored():
        raise Conflict("an exam is in progress", hint=f"{program(call)} exam status, or finish")
    if not 0 < call.flags["minutes"] <= _MAX_MINUTES:
        raise InvalidParameter(f"--minutes must be from 1 to {_MAX_MINUTES}")
    seed = session.seed_of(call)
    tasks = choose_tasks(seed)
    with open_runner(call, tasks[0], "") as runner:
        runner.ensure_unused()  # the cluster starts before the clock does
    state = {"seeds": [t.seed for t in tasks], "names": [t.names[0] for t in tasks], "open": 0}
    ends = int(time.time()) + 60 * call.flags["minutes"]
    session.save_state(_STATE, {**state, "ends": ends, "results": {}})
    say(call, f"Practice exam {seed}. {_NOTICE}", "")
    status(call)
    say(
        call,
        f"Open a task with `{program(call)} exam task 1`. Your work on it is recorded when you "
        "open another, or run `submit` or `finish`. Only what is recorded in time counts.",
    )


def status(call: Call) -> None:
    """Run `exam status`."""
    tasks, state = _current(call)
    rows: list[tuple[str, ...]] = []
    for number, drill in tasks.items():
        title, weight, count = DOMAINS[drill.faults[0].domain]
        progress = "visited" if str(number) in state["results"] else ""
        progress = "open" if number == state["open"] else progress
        rows.append((str(number), f"{weight / count:.1f}%", title, progress))
    _show_table(call, ("TASK", "WEIGHT", "DOMAIN", "STATE"), rows)
    say(call, "", f"{_time_left(state).capitalize()}.")


def task(call: Call) -> None:
    """Run `exam task`. A task is built when it is first opened, and stays until the exam ends."""
    with session.build_lock():
        tasks, state = _current(call)
        number = next((number for number in tasks if str(number) == call.args[0]), 0)
        if not number:
            raise InvalidParameter(f"there is no task '{call.args[0]}'", hint=f"1 to {len(tasks)}")
        _ensure_time(call, state)
        if state["open"] in tasks and state["open"] != number:
            _judge(call, tasks[state["open"]], state["open"], state)
        _ensure_built(call, tasks[number], number, state)
        session.save_state(_STATE, {**state, "open": number})
    say(call, f"Task {number} of {len(tasks)} ({_time_left(state)})", "")
    say(call, session.describe(call, tasks[number], ""))


@session.build_lock()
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
    say(call, f"Task {state['open']} is recorded ({_time_left(state)}).")


@session.build_lock()
def finish(call: Call) -> None:
    """Run `exam finish`."""
    tasks, state = _current(call)
    opened = {number: drill for number, drill in tasks.items() if str(number) in state["results"]}
    if time.time() < state["ends"]:
        for number, drill in opened.items():
            if number == state["open"] or not state["results"][str(number)]:
                _judge(call, drill, number, state)
    else:
        say(call, "The time is up: only what was recorded in time counts.", "")
    solved = {number for number in opened if state["results"][str(number)]}
    points = score([(drill, number in solved) for number, drill in tasks.items()])
    rows: list[tuple[str, ...]] = [
        (title, f"{points[domain][0]} of {count}", f"{points[domain][1]:.1f} of {weight}")
        for domain, (title, weight, count) in DOMAINS.items()
    ]
    _show_table(call, ("DOMAIN", "SOLVED", "POINTS"), rows)
    say(call, "", f"Score: {sum(value for _, value in points.values()):.0f}%")
    if missed := [(number, drill) for number, drill in opened.items() if number not in solved]:
        say(call, "", "To try an unsolved task again, with hints and a solution:")
    for number, drill in missed:
        again = f"{program(call)} drill --kind {drill.names[0]} --seed {drill.seed}"
        say(call, f"  task {number}: {again}")
    for number, drill in tasks.items():
        if number in opened or number in state["building"]:
            with open_runner(call, drill, "") as runner:
                for sentence in runner.remove():
                    say(call, f"Task {number}: {sentence}")
    for number, drill in opened.items():
        session.record_drill(drill, is_right=number in solved)
    session.save_state(_STATE, None)

"""The `drill` command, for terminal and notebook."""

from __future__ import annotations

import os
import textwrap
import time
from collections import Counter
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, Forbidden, InvalidParameter, LabkitError, NotFound
from labkit.base.files.trees import paths_below
from labkit.base.lab.paths import LabPaths
from labkit.client.lab_selection import current_name
from labkit.client.selection import Selection
from labkit.commands.grammar.dispatch import dispatch, whole_number
from labkit.commands.grammar.tree import Call, Command, Tree
from labkit.commands.surface import Table
from labkit.commands.terminal import run_for_lab
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.lessons.progress.review import DRILL_KEY, cards, due_cards
from labkit.lessons.progress.store import TOPICS, change_state, load_state, save_state
from labkit.practice.drills import choice, session
from labkit.practice.drills.catalog import FAULTS, INCIDENT_OF
from labkit.practice.drills.catalog.starters import STARTER
from labkit.practice.drills.drill import Drill, choose_drill, topic_of_fault
from labkit.practice.drills.incident import describe_loss
from labkit.practice.drills.location import announce, in_lab_of
from labkit.practice.drills.own_files import files_set_aside, replay_edits_once
from labkit.practice.drills.runner import Runner
from labkit.practice.drills.session import open_runner, program, say
from labkit.practice.drills.solution import command, lesson, replay
from labkit.records.course.course_directory import course_files
from labkit.records.course.course_panel import DRILL_NOTEBOOK, PLAYGROUND
from labkit.records.grader_mode import is_grading
from labkit.records.help_policy import set_unsolved_drill

if TYPE_CHECKING:
    from labkit.client import LabClient
    from labkit.commands.surface import Surface


_NONE = (0, 0)
TABLE = Tree(
    program="drill",
    description="Repair a broken application, given only the symptom\n\n"
    "`drill [TOPIC]` is short for `drill start [TOPIC]`.",
    commands=(
        Command(
            "start",
            "[OPTIONS] [TOPIC]",
            f"Build and break an application, replacing the previous drill\n\nTOPIC is one of: "
            f"{', '.join(TOPICS)}.",
            "cli:start",
            operands=(0, 1),
            flags="""
--assigned    | Graded work: no solution is shown
--build       | Get a build-it task instead of a fault
--faults int  | Number of faults, 1 to 3; by default the seed decides
--kind string | Practice one kind from `drill list TOPIC`
--like string | Practice another variant of an exercise's incident
--review      | Practice a kind that is due for review, or that you missed
--seed int    | The same seed and options give the same drill
""",
        ),
        Command("show", "", "Show the symptom again", "cli:show", _NONE),
        Command("check", "", "Judge the application's behavior", "cli:check", _NONE),
        Command("again", "", "Undo your changes, and build the same drill", "cli:again", _NONE),
        Command("hint", "", "Show the next hint", "cli:hint", _NONE),
        Command(
            "solution",
            "",
            "End the drill, and replay each fault with its diagnosis and repair",
            "cli:solution",
            _NONE,
        ),
        Command("stop", "", "Remove the drill and its files", "cli:stop", _NONE),
        Command("list", "[TOPIC]", "List the topics, or a topic's kinds", "cli:list_kinds", (0, 1)),
        Command(
            "incident",
            "[OPTIONS] NAME",
            "Build an exercise's incident in its lab, or show its report again",
            "incident_setup:start",
            operands=(1, 1),
            flags="""
--again    | Discard your work on the incident, and bring the fault back
--seed int | The exercise's seed, which selects the variant; needed only the first time
""",
        ),
        Command(
            "assign",
            "[OPTIONS] TOPIC DIRECTORY",
            "Write an exercise in which each student's seed gives another drill",
            "assignment:assign",
            operands=(2, 2),
            flags="--faults int | Number of faults, 1 to 3 (default 2)",
        ),
    ),
    groups=(),
)
_STATE = "drill"


def run(words: Sequence[str], lab: LabClient, surface: Surface, prog: str = "labkit") -> int:
    """Run `drill …`."""
    first = words[0] if words else "-"
    if first in TOPICS or (first.startswith("-") and first not in ("-h", "--help")):
        words = ["start", *words]
    elif first not in TABLE.index and not first.startswith("-"):
        raise InvalidParameter(
            f"'{first}' is neither a topic nor a command of drill",
            hint=f"topics: {', '.join(TOPICS)}; commands: {prog} drill --help",
        )
    tree = replace(TABLE, program=f"{prog} drill")
    validators = dict.fromkeys(("faults", "seed"), whole_number)
    return dispatch(tree, words, lab, surface, validators, package=__package__, misuse=2)


def run_in_terminal(argv: Sequence[str], selection: Selection) -> int:
    """Run `labkit drill …`."""
    return run_for_lab("drill", lambda lab, surface: run(argv, lab, surface), selection)


def _stored() -> dict[str, Any]:
    state = load_state(_STATE, seed=int, names=list, parent=str, hints=int)
    return state if session.stored_drill(state) else {}


def _current(call: Call) -> tuple[Drill, dict[str, Any]]:
    state = _stored()
    if (drill := session.stored_drill(state)) is None:
        raise NotFound("no drill is in progress", hint=f"{program(call)} drill")
    return drill.in_lab(call.selection.paths), state


def _requested(call: Call) -> Drill:
    flags, seed, paths = call.flags, session.seed_of(call), call.selection.paths
    if not flags["kind"] and not flags["review"] and not flags["like"]:
        if flags.given("faults") and not flags["faults"]:
            raise InvalidParameter("a drill has at least one fault", hint="--faults 1")
        return choose_drill(
            seed,
            "".join(call.args),
            flags["faults"] or 0,
            build=flags["build"],
            assigned=flags["assigned"],
        )
    if len(call.args) + sum(map(flags.given, ("kind", "like", "review", "faults", "build"))) > 1:
        raise InvalidParameter("--kind, --like and --review can be combined only with --seed")
    if flags["like"]:
        return choice.other_variant(flags["like"], seed, paths, is_repeatable=flags.given("seed"))
    if flags["review"]:
        missed = [card for card in cards(course_files()) if not card.was_right]
        due = (c.key.removeprefix(DRILL_KEY) for c in (*due_cards(time.time()), *missed))
        if not (name := next((kind for kind in due if _may_be_reviewed(kind, paths)), "")):
            raise NotFound("no drill is due for review", hint=f"{program(call)} review")
        return Drill(seed, (name,))
    if not session.is_known([flags["kind"]]):
        raise InvalidParameter(
            f"there is no kind {flags['kind']!r}", hint=f"{program(call)} drill list TOPIC"
        )
    # Refusing only the learner's own variant would tell them which one it is.
    incident = INCIDENT_OF.get(flags["kind"])
    if incident and choice.unrepaired_variants(incident.name, paths):
        raise Forbidden(
            f"you can choose a variant of {incident.name} once you have repaired your own",
            hint=f"{program(call)} drill --like {incident.name}",
        )
    return Drill(seed, (flags["kind"],))


def _may_be_reviewed(kind: str, paths: LabPaths) -> bool:
    if incident := INCIDENT_OF.get(kind):
        return kind not in choice.unrepaired_variants(incident.name, paths)
    return kind in FAULTS


def _buildable(call: Call) -> Drill:
    """Return the requested drill. A random one suits this lab and, by default, the learner."""
    drill = _requested(call)
    if any(map(call.flags.given, ("seed", "kind", "like", "review"))):
        return drill
    with open_runner(call, drill, str(session.working_directory())) as runner:
        possible = [name for name in FAULTS if not runner.missing_feature(FAULTS[name][1].needs)]
        if any(map(call.flags.given, ("faults", "build", "assigned"))):
            while not set(drill.names) <= set(possible):
                drill = _requested(call)
            return drill
        try:
            runner.world.require_user_ids()
        except NotGradableHere:
            possible = [name for name in possible if FAULTS[name][0].name == STARTER]
    topic, finished = "".join(call.args), choice.finished_chapters()
    drill = (
        choice.suitable_drill(drill.seed, topic, possible, finished, choice.solved_kinds()) or drill
    )
    if ahead := sorted(choice.chapters_needed(drill.names[0]) - finished):
        say(call, f"This drill goes beyond the chapters that you finished: see {', '.join(ahead)}.")
    return drill


def start(call: Call) -> None:
    """Run `drill start`."""
    drill = _buildable(call)
    begin(call, drill, str(session.working_directory()), assigned=call.flags["assigned"])


def begin(call: Call, drill: Drill, parent: str, **fields: Any) -> None:
    """Build a drill in place of the current one, and describe it. `fields` add to its state."""
    with session.build_lock(call.selection.paths):
        if _stored():
            stop(call)
        state = {"seed": drill.seed, "names": drill.names, "parent": parent, "hints": 0}
        with open_runner(call, drill, parent) as runner:
            state.update(fields, suffix=drill.suffix, in_state=drill.is_in_state)
            if fields.get("assigned") or is_grading():
                _build_beside_own_files(runner, state)
            else:
                _build(runner, state)
    _describe(call, drill, {**state, "observation": runner.observation})
    announce(call, _STATE)


@in_lab_of(_STATE)
def again(call: Call) -> None:
    """Run `drill again`. Edited files go to the trash."""
    with session.build_lock(call.selection.paths):
        drill, state = _current(call)
        with open_runner(call, drill, state["parent"]) as runner:
            change_state(_STATE, state, building=True)
            runner.remove()
            _build(runner, state, is_repeated=True)
    _describe(call, *_current(call))


def _build_beside_own_files(runner: Runner, state: dict[str, Any]) -> None:
    """Build a drill from its original files, and keep the version that a student has handed in."""
    with files_set_aside(runner.directory):
        _build(runner, state)
        originals = {p: p.read_bytes() for p in paths_below(runner.directory) if p.is_file()}
    if is_grading():
        replay_edits_once(originals)


def _build(runner: Runner, state: dict[str, Any], *, is_repeated: bool = False) -> None:
    if not is_repeated:  # otherwise, what remains under its names is the learner's addition to it
        runner.ensure_unused()
    state = {**state, "lab": current_name(runner.paths)}
    # Stored first, so that the next command can clean up or resume if this process is killed.
    save_state(_STATE, {**state, "building": True})
    try:
        runner.build()
    except BaseException:
        # If this fails too, as on a full disk, the state stays and the next command cleans up.
        with suppress(LabkitError):
            runner.remove()
            save_state(_STATE, None)
        raise
    set_unsolved_drill(runner.paths, runner.drill.values["app"])
    save_state(_STATE, {**state, "building": False, "observation": runner.observation})


def _resume(call: Call) -> tuple[Drill, dict[str, Any]]:
    """Return the current drill, built again if its build was interrupted or it was deleted."""
    with session.build_lock(call.selection.paths):
        drill, state = _current(call)
        with open_runner(call, drill, state["parent"]) as runner:
            if state.get("building"):
                say(call, "The drill's build did not finish, so it starts again.", "")
            elif session.is_gone(call, runner):
                if drill.scene.redeploy and runner.has_edited_files():
                    raise Conflict(
                        "the lab no longer has the drill, and building it again would replace "
                        f"your changes in {runner.directory}",
                        hint="rename that directory, and run this command again",
                    )
                say(call, "The lab no longer has the drill, so it is built again.", "")
            else:
                session.restore_faults(call, runner, is_solved=bool(state.get("recorded")))
                return drill, state
            runner.remove()
            _build(runner, state)
    return _current(call)


@in_lab_of(_STATE)
def show(call: Call) -> None:
    """Run `drill show`."""
    _describe(call, *_resume(call))


def _notebook_name() -> str:
    """Return the name of the kernel's notebook in JupyterLab, or ""."""
    return os.path.basename(os.getenv("JPY_SESSION_NAME", ""))


def _describe(call: Call, drill: Drill, state: dict[str, Any]) -> None:
    count = len(drill.names)
    size = "a build-it task" if drill.is_task else f"{count} fault{'s' if count > 1 else ''}"
    title = f"Drill {drill.seed} ({drill.scene.name}, {size})"
    text = session.describe(call, drill, state["parent"], str(state.get("observation", "")))
    if program(call) == "labkit":
        outlook = "Next: `labkit drill check`. There are also `hint`, `solution` and `stop`."
    elif _notebook_name() not in (DRILL_NOTEBOOK, PLAYGROUND):
        outlook = "Next: `%check` or `%hint`. There are also `%lab drill solution` and `stop`."
    else:
        if _notebook_name() == PLAYGROUND:  # the course panel then gives it a drill's buttons
            identity = {"seed": drill.seed, "names": list(drill.names)}
            change_state(_STATE, identity, is_in_playground=True)
        outlook = (
            "Next: press Check or Hint, or run `%check` or `%hint`.\n"
            "There are also Solution (`%lab drill solution`) and End drill (`stop`)."
        )
    session.show_assignment(call, title, f"{text}\n\n{outlook}")


def _record_once(
    drill: Drill, state: dict[str, Any], results: dict[str, bool], *, is_solved: bool = False
) -> None:
    if not state.get("recorded"):
        for name, is_right in results.items():
            session.record_drill(
                Drill(drill.seed, (name,)),
                is_right=is_right,
                needed_hints=is_solved and not is_right,
            )
        change_state(_STATE, state, recorded=True)


def _revealed(drill: Drill, state: dict[str, Any]) -> list[str]:
    """Return the faults that a hint was about. The first hint is about none."""
    shown = state["shown"] if isinstance(state.get("shown"), list) else []
    return [name for name in drill.names if name in shown or state.get("diagnosed")]


def count_diagnosis(*, shows_fault: bool) -> bool:
    """Count the diagnosis of a connection as a hint. Return whether a drill is in progress."""
    if state := _stored():
        diagnosed = shows_fault or bool(state.get("diagnosed"))
        change_state(_STATE, state, hints=state["hints"] + 1, diagnosed=diagnosed)
    return bool(state)


@in_lab_of(_STATE)
def check(call: Call) -> int:
    """Run `drill check`. Return 1 unless every requirement is met."""
    drill, state = _resume(call)
    with open_runner(call, drill, state["parent"]) as runner:
        checklist = runner.check()
        loss = describe_loss(runner.world, drill) if checklist.outcome == "unmet" else ""
    if loss:
        way_back = f"To start again: `{program(call)} drill again`"
        session.show_checklist(call, checklist, f"{loss} {way_back}")
        return 1
    if checklist.outcome != "met":
        how = (
            "run `labkit drill hint`" if program(call) == "labkit" else "click Hint or run `%hint`"
        )
        session.show_checklist(call, checklist, f"For a hint, {how}.")
        return 1
    # A fault that needed a hint comes back for review. A task's only hint names the manual.
    revealed = [] if drill.is_task else _revealed(drill, state)
    _record_once(drill, state, {name: name not in revealed for name in drill.names}, is_solved=True)
    set_unsolved_drill(call.selection.paths, "")
    remarks = []
    if not state.get("assigned"):
        remarks = [lesson(drill, fault) for fault in drill.faults]
        remarks.append(
            f"`{program(call)} drill solution` shows the shortest way, and `stop` cleans up."
        )
    session.show_checklist(call, checklist, *remarks)
    return 0


@in_lab_of(_STATE)
def hint(call: Call) -> None:
    """Run `drill hint`: show the hints so far and one more, except for repaired faults."""
    drill, state = _resume(call)
    with open_runner(call, drill, state["parent"]) as runner:
        faults = runner.remaining_faults()
        goals = () if faults else (drill.judge(f.breaks, runner.world) for f in drill.faults)
        unmet = next((verdict for verdict in goals if not verdict.passed), None)
    if unmet is not None:
        say(call, f"No fault of the drill shows now, but this does not hold: {unmet.expected}")
        say(
            call,
            textwrap.indent(unmet.found, "    "),
            "Wait a moment, or look at your last change.",
        )
        return
    if not faults:
        say(call, f"What was asked for now holds. To judge the rest: {program(call)} drill check")
        return
    hints = {} if drill.is_task else {"first": drill.first_hint}
    for fault in faults:
        label = f"Fault {drill.faults.index(fault) + 1}: " if len(drill.faults) > 1 else ""
        hints[fault.name] = label + fault.hint
        if not fault.is_task and not state.get("assigned"):
            line = command(call, drill, state["parent"], fault.diagnose)
            hints[f"{fault.name} diagnosis"] = (
                f"{label}Look at this:\n{textwrap.indent(line, '    ')}"
            )
    shown = state["shown"] if isinstance(state.get("shown"), list) else []
    if unseen := [key for key in hints if key not in shown]:
        shown = [*shown, unseen[0]]
        change_state(_STATE, state, hints=state["hints"] + 1, shown=shown)
    for number, (key, text) in enumerate(hints.items(), 1):
        if key in shown:
            say(call, f"Hint {number} of {len(hints)}. {drill.fill(text)}")


@in_lab_of(_STATE)
def solution(call: Call) -> None:
    """Run `drill solution`. Each fault is built again alone, because one can mask another."""
    drill, state = _current(call)
    if state.get("assigned"):
        raise Forbidden("an assigned drill has no solution", hint=f"{program(call)} drill hint")
    _record_once(drill, state, dict.fromkeys(drill.names, False))
    _remove(call, drill, state)
    for name in drill.names:
        with open_runner(call, replace(drill, names=(name,)), state["parent"]) as runner:
            say(call, name)
            replay(call, runner, state["parent"])
    say(call, f"The drill is removed. For another: {program(call)} drill")


def _remove(call: Call, drill: Drill, state: dict[str, Any]) -> None:
    with open_runner(call, drill, state["parent"]) as runner:
        for sentence in runner.remove():
            say(call, f"The drill {sentence}." if sentence.startswith("kept") else sentence)
    save_state(_STATE, None)
    if state.get("file"):  # labkit's copy of an instructor's file
        Path(state["file"]).unlink(missing_ok=True)


@in_lab_of(_STATE)
def stop(call: Call) -> None:
    """Run `drill stop`."""
    drill, state = _current(call)
    # A drill that was merely skipped says nothing about the learner.
    _record_once(drill, state, dict.fromkeys(_revealed(drill, state), False))
    _remove(call, drill, state)
    say(call, f"Removed drill {drill.seed} ({drill.values['app']}).")


def list_kinds(call: Call) -> None:
    """Run `drill list`."""
    columns: tuple[str, ...] = ("TOPIC", "FAULTS", "TASKS")
    counts = Counter((topic_of_fault(name), fault.is_task) for name, (_, fault) in FAULTS.items())
    rows: list[tuple[str, ...]] = [
        (topic, str(counts[topic, False]), str(counts[topic, True])) for topic in TOPICS
    ]
    if call.args:
        if call.args[0] not in TOPICS:
            raise InvalidParameter(
                f"there is no topic {call.args[0]!r}", hint=f"one of: {', '.join(TOPICS)}"
            )
        columns = ("KIND", "TYPE", "CHAPTER")
        rows = [
            (name, "task" if fault.is_task else "fault", fault.chapter)
            for name, (_, fault) in FAULTS.items()
            if topic_of_fault(name) == call.args[0]
        ]
    records = [dict(zip(columns, row, strict=True)) for row in rows]
    call.surface.table(Table.aligned(columns, rows, records))

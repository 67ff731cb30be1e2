"""The engine behind `labkit.checks`. A check is a requirement on the lab, written as a function.

    @check(title="the web server runs", points=2, hint="docker ps -a shows stopped ones too")
    def web_runs(world):
        web = world.container("web")
        return expect(web.running, expected="running", found=web.state, look="docker ps -a")

A check returns one Verdict, or yields several, which share its points by their weights; `out_of`
declares their total weight, so that those which it does not reach fail. Asking
the world for something the student has not made fails the check with the message of `Missing`;
any other exception is a bug in the check, reported to the grader and never charged to the
student. A blank answer fails only its own verdict.
"""

from __future__ import annotations

import ast
import inspect
import math
import re
import sys
import textwrap
import traceback
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field, replace
from pathlib import Path
from tokenize import TokenError
from types import ModuleType
from typing import Any, Literal, TypedDict, TypeVar

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.lessons.checks.state.commands import (
    RecordedCommand,
    noting_reads,
    record_command,
    recording,
)
from labkit.lessons.checks.state.errors import UNANSWERED, Missing, NotGradableHere
from labkit.lessons.checks.state.lab_view import obstacle_of
from labkit.lessons.checks.state.waiting import CheckWait
from labkit.records.course.upgrade_imports import upgrade_file
from labkit.records.course.upgrade_marks import is_optional_by_title, level_in_title

State = Literal["passed", "partial", "failed", "broken", "ungradable", "skipped"]
Outcome = Literal["met", "unmet", "not judged", "not checked"]
_OUTCOMES: dict[State, Outcome] = {
    "passed": "met",
    "partial": "unmet",
    "failed": "unmet",
    "broken": "not judged",
    "ungradable": "not judged",
    "skipped": "not checked",
}
_T = TypeVar("_T")
_MAX_OFFENDERS = 5
_MARK = "__labkit_check__"
_DECLARED: ContextVar[list[Check] | None] = ContextVar("declared", default=None)
_MAX_TEXT = 2000
_EPSILON = 1e-9
HIDDEN_POINTS = "HIDDEN_POINTS"
"""The variable in a released checks.py with the points of the checks that were removed."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of one comparison: the expected and actual values, and where to see them.

    It is true if it has passed, so `a and b` is the first verdict that fails, or else the last.
    """

    passed: bool
    expected: str
    found: str
    look: str = ""
    weight: float = 1.0
    hint: str = ""
    final: bool = False
    is_error: bool = False
    """Whether `found` is a failed command's message, with which a card begins."""
    show: Callable[[], None] | None = field(default=None, compare=False, repr=False)
    """Displays a view of the failure. `%check` calls it below the card."""
    conclude: Callable[[], str] | None = field(default=None, compare=False, repr=False)
    """Returns a debrief, and may record the success. `%check` calls it if the check has passed."""
    remedy: tuple[str, str] | None = None
    """A button's label and its magic line, if the check cannot be met without that step."""
    doubt: str = field(default="", compare=False, repr=False)
    """A reason to list the submission for review, whether the verdict passes or not."""
    added_goals: tuple[str, ...] = field(default=(), compare=False, repr=False)
    """The titles of the failed goals, if all were added after the release that did the work."""

    def __bool__(self) -> bool:
        return bool(self.passed)


def expect(
    condition: object,
    *,
    expected: object,
    found: object,
    look: str = "",
    weight: float = 1.0,
    hint: str = "",
    final: bool = False,
) -> Verdict:
    """Return a verdict that passes if `condition` is true.

    `expected` and `found` are shown to the student as text. `look` is a command or location that
    shows the actual value. `weight` is this verdict's share of the check's points. `hint` is shown
    only if this verdict fails. A `final` failure cannot pass later, so it ends any waiting.
    """
    if weight <= 0:
        raise InvalidParameter("a verdict's weight must be positive")
    verdict = Verdict(bool(condition), _clip(expected), _clip(found), look, weight, hint, final)
    return _unless_blank(verdict)


def expect_all(
    items: Iterable[_T],
    predicate: Callable[[_T], object],
    *,
    expected: object,
    describe: Callable[[_T], object] = str,
    empty: str = "nothing to examine",
    look: str = "",
    weight: float = 1.0,
    hint: str = "",
) -> Verdict:
    """Return a verdict that passes if there are items and `predicate` holds for each.

    What it found is `describe` of each offender, or `empty`, which gets no hint.
    """
    examined = list(items)
    if not examined:
        return expect(False, expected=expected, found=empty, look=look, weight=weight)
    offenders = [item for item in examined if not predicate(item)]
    descriptions = list(dict.fromkeys(_clip(describe(item)) for item in offenders or examined))
    found = "; ".join(descriptions[:_MAX_OFFENDERS])
    if len(descriptions) > _MAX_OFFENDERS:
        found += f"; and {len(descriptions) - _MAX_OFFENDERS} more"
    return expect(
        not offenders, expected=expected, found=found, look=look, weight=weight, hint=hint
    )


def eventually(function: Callable[[], Verdict], wait_s: float) -> Verdict:
    """Call `function` until its verdict passes or `wait_s` is over, and return the last verdict.

    Missing is raised only if the last call raises it. Only that call's commands are evidence.
    """
    wait = CheckWait(wait_s)
    commands: list[RecordedCommand] = []
    try:
        while True:
            try:
                with recording() as commands:
                    verdict = function()
                if verdict.passed or verdict.final or not wait.pause():
                    return verdict
            except Missing:
                if not wait.pause():
                    raise
    finally:
        for command in commands:
            record_command(command.command, command.status, command.output)


def _unless_blank(verdict: Verdict) -> Verdict:
    """Return `verdict`, or a failure of the same weight if it judges a blank answer."""
    if not (unanswered := UNANSWERED.get()):
        return verdict
    blank = unanswered[0]
    unanswered.clear()
    return Verdict(False, blank.expected, blank.found, blank.look, verdict.weight)


def _clip(value: object) -> str:
    text = value if isinstance(value, str) else repr(value)
    return text if len(text) <= _MAX_TEXT else text[: _MAX_TEXT - 1] + "…"


CheckFunction = Callable[[Any], Verdict | Iterable[Verdict] | bool]
_F = TypeVar("_F", bound=Callable[..., Any])


@dataclass(frozen=True, slots=True)
class Check:
    """A requirement: a function of a world, with its points and hints.

    `points` is its share of the exercise. `hints` help a student who fails it, from vague to
    explicit. `hidden` checks count but are never shown. `cell` is the grade_id of the solution cell
    that reports quote (default: the function's name). `out_of` is the total weight of its verdicts.
    `wait_s` is how long it may take to become true; it is evaluated again until then. With `stop`,
    it ends at its first failed verdict. A milestone ends at an unmet check that `is_gate`.
    """

    name: str
    function: CheckFunction
    title: str
    points: float = 1.0
    hints: tuple[str, ...] = ()
    hidden: bool = False
    cell: str = ""
    out_of: float | None = None
    wait_s: float = 0.0
    stop: bool = False
    is_gate: bool = False
    hints_for: Callable[[Any], Sequence[str]] | None = None
    """A function of the world that replaces `hints`, if they depend on the student's seed."""
    stated_level: int | None = None
    is_stated_optional: bool = False

    @property
    def has_hints(self) -> bool:
        return bool(self.hints or self.hints_for)

    @property
    def stage(self) -> int | None:
        """The number N if its cell is `stage-N` or `stage-N-…`, for `%check --stage N`."""
        match = re.match(r"stage-(\d+)(-|$)", self.cell)
        return int(match[1]) if match else None

    @property
    def level(self) -> int | None:
        """The exercise's level that it judges, for `%check --level N`."""
        return level_in_title(self.title) if self.stated_level is None else self.stated_level

    @property
    def is_optional(self) -> bool:
        """Whether the exercise can be finished without it. It keeps its points."""
        return self.is_stated_optional or is_optional_by_title(self.title)


class CheckOptions(TypedDict, total=False):
    """The options of `check` that a decorator which wraps it passes on unchanged."""

    points: float
    hint: str | Sequence[str]
    hidden: bool
    cell: str
    out_of: float | None


@dataclass(slots=True)
class CheckResult:
    """The result of one check. `problem` describes a grader error, never a student's mistake."""

    check: Check
    state: State
    score: float
    verdicts: tuple[Verdict, ...] = ()
    problem: str = ""
    commands: tuple[RecordedCommand, ...] = ()
    reads: frozenset[str] = field(default=frozenset(), init=False, compare=False)
    losses: tuple[Verdict, ...] = field(init=False)

    def __post_init__(self) -> None:
        self.losses = tuple(verdict for verdict in self.verdicts if not verdict.passed)

    @property
    def outcome(self) -> Outcome:
        return _OUTCOMES[self.state]

    @property
    def is_unavailable_stage(self) -> bool:
        """Whether the check belongs to a stage that this machine cannot run."""
        return self.state == "ungradable" and self.check.stage is not None

    @property
    def may_become_met(self) -> bool:
        """Whether the check is unmet in a way that waiting can change."""
        return self.outcome == "unmet" and not any(loss.final for loss in self.losses)

    @property
    def hints(self) -> tuple[str, ...]:
        """The hints of the verdicts that make the check unmet."""
        if self.outcome != "unmet":
            return ()
        return tuple(dict.fromkeys(loss.hint for loss in self.losses if loss.hint))


def check(
    *,
    title: str,
    points: float = 1.0,
    hint: str | Sequence[str] | Callable[[Any], Sequence[str]] = (),
    hidden: bool = False,
    cell: str = "",
    out_of: float | None = None,
    wait_s: float = 0.0,
    stop: bool = False,
    level: int | None = None,
    optional: bool = False,
) -> Callable[[_F], _F]:
    """Mark a function in a checks.py as a check. `Check` describes the parameters."""
    if points <= 0:
        raise InvalidParameter(f"the check {title!r} must be worth more than zero points")
    if out_of is not None and not 0 < out_of < math.inf:
        raise InvalidParameter(f"out_of of the check {title!r} must be a positive number")
    if not 0 <= wait_s < math.inf:
        raise InvalidParameter(f"wait_s of the check {title!r} must be zero or more seconds")
    if level is not None and (type(level) is not int or level < 0):
        raise InvalidParameter(f"level of the check {title!r} must be a whole number")
    hints_for = hint if callable(hint) else None
    hints = () if callable(hint) else (hint,) if isinstance(hint, str) else tuple(hint)

    def mark(function: _F) -> _F:
        name = function.__name__
        definition = Check(
            name, function, title, float(points), hints, hidden, cell or name, out_of, wait_s, stop
        )
        definition = replace(
            definition, hints_for=hints_for, stated_level=level, is_stated_optional=optional
        )
        setattr(function, _MARK, definition)
        if (declared := _DECLARED.get()) is not None:
            declared.append(definition)
        return function

    return mark


def check_of(function: Callable[..., object]) -> Check:
    """Return the Check of a function that `@check` has marked."""
    definition = getattr(function, _MARK, None)
    if not isinstance(definition, Check):
        raise InvalidParameter(f"{function!r} is not a check", hint="mark it with @check")
    return definition


def load_checks(folder: Path) -> tuple[Check, ...]:
    """Return the checks of `folder`/checks.py in definition order.

    Raises InvalidParameter when the file is missing, cannot be run or holds no check.
    """
    path = folder / "checks.py"
    if not path.is_file():
        raise InvalidParameter(
            f"{folder.name} has no checks.py",
            hint="an exercise keeps its checks beside its notebook",
        )
    module = _load_module(path)
    checks = [
        definition
        for value in vars(module).values()
        if isinstance(definition := getattr(value, _MARK, None), Check)
        and getattr(value, "__module__", None) == module.__name__
    ]
    if not checks:
        raise InvalidParameter(
            f"{folder.name}/checks.py defines no check", hint="mark one with @check"
        )
    return tuple(checks)


def replaced_checks(folder: Path) -> list[Check]:
    """Return the checks of `folder`/checks.py that are lost, because their name is used again."""
    declared: list[Check] = []
    token = _DECLARED.set(declared)
    try:
        module = _load_module(folder / "checks.py")
    finally:
        _DECLARED.reset(token)
    kept = [getattr(value, _MARK, None) for value in vars(module).values()]
    own = (entry for entry in declared if entry.function.__module__ == module.__name__)
    return [entry for entry in own if entry.name in vars(module) and entry not in kept]


def hidden_points(folder: Path) -> float:
    """Return the points of an exercise's hidden checks, also if its release has removed them."""
    removed = getattr(_load_module(folder / "checks.py"), HIDDEN_POINTS, 0)
    return float(removed + sum(check.points for check in load_checks(folder) if check.hidden))


def used_images_function(folder: Path) -> Callable[[Path], Collection[str]] | None:
    """Return `used_images` of `folder`/checks.py, if the images depend on the student's files.

    That function takes a directory with those files, and returns the images that they need.
    """
    function: Callable[[Path], Collection[str]] | None
    function = getattr(_load_module(folder / "checks.py"), "used_images", None)
    return function if callable(function) else None


def _load_module(path: Path) -> ModuleType:
    try:
        return run_checks_file(path)
    except Exception as error:
        raise InvalidParameter(
            f"cannot read the checks of {path.parent.name}: {type(error).__name__}: {error}"
        ) from error


def run_checks_file(path: Path) -> ModuleType:
    """Run an exercise's or a chapter's file of checks. Raises whatever its code raises."""
    module = ModuleType(f"labkit_checks_{path.parent.name.replace('-', '_')}")
    module.__file__ = str(path)
    # Dataclasses and postponed annotations look their module up by name while it runs.
    sys.modules[module.__name__] = module
    try:
        # Cached bytecode would survive a correction of the same size within the same second.
        code = compile(upgrade_file(path.read_bytes()), path, "exec", dont_inherit=True)
        exec(code, vars(module))  # noqa: S102 - the author's own code
    finally:
        sys.modules.pop(module.__name__, None)
    return module


def evaluate(one: Check, world: object, *, wait: bool = True) -> CheckResult:
    """Run a check against `world`, for up to its `wait_s`, and return its result. Never raises."""
    waiting = CheckWait(one.wait_s if wait else 0)
    while True:
        with recording() as commands, noting_reads() as reads:
            result = _evaluate_once(one, world)
        result.commands, result.reads = tuple(commands), frozenset(reads)
        obstacle = obstacle_of(world) if result.outcome == "unmet" else None
        is_hopeless = obstacle is not None and obstacle.nothing_runs
        if is_hopeless or not result.may_become_met or not waiting.pause():
            break
    if obstacle is None:
        return result
    loss = result.losses[0]
    problem = f"{obstacle.message}\nexpected: {loss.expected}\nobserved: {loss.found}"
    return replace(result, state="ungradable", score=0.0, problem=problem)


def verdicts_of(one: Check, world: object) -> Iterator[Verdict]:
    """Call a check's function once, and yield its verdicts. Its exceptions propagate."""
    outcome = one.function(world)
    if outcome is None:
        raise TypeError("the check returned nothing; return or yield expect(…)")
    if isinstance(outcome, bool):
        outcome = Verdict(outcome, one.title, "it holds" if outcome else "it does not hold")
    for item in [outcome] if isinstance(outcome, Verdict) else outcome:
        if not isinstance(item, Verdict):
            raise TypeError(f"the check yielded {type(item).__name__}, not a Verdict")
        verdict = _unless_blank(item)
        yield verdict
        if one.stop and not verdict.passed:
            return


def _evaluate_once(one: Check, world: object) -> CheckResult:
    verdicts: list[Verdict] = []
    unanswered: list[Missing] = []
    token = UNANSWERED.set(unanswered)
    try:
        verdicts.extend(verdicts_of(one, world))  # keeps those before an exception
        if unanswered:
            raise unanswered[0]
        if not verdicts:
            raise TypeError("the check yielded no verdict")
        remaining = (one.out_of or 0) - _weight(verdicts)
        if one.out_of and remaining < -_EPSILON:
            raise TypeError(f"its verdicts weigh {_weight(verdicts):g}, but out_of is {one.out_of}")
        if one.stop and not verdicts[-1].passed:
            return _ended_early(one, verdicts[:-1], verdicts[-1])
        if remaining > _EPSILON:
            verdicts.append(Verdict(False, "the rest of this check", "not reached", "", remaining))
    except Missing as error:
        return _ended_early(one, verdicts, _failure_of(unanswered[0] if unanswered else error))
    except NotGradableHere as error:
        return CheckResult(one, "ungradable", 0.0, tuple(verdicts), error.message)
    except Unavailable as error:
        # An unreachable lab is no evidence about the student's work.
        problem = f"{error.message} ({error.hint})" if error.hint else error.message
        return CheckResult(one, "broken", 0.0, tuple(verdicts), problem)
    except Exception as error:  # noqa: BLE001 - a check is foreign code; its fault is reported, not hidden
        if not unanswered:
            return CheckResult(one, "broken", 0.0, tuple(verdicts), describe_exception(error))
        return _ended_early(one, verdicts, _failure_of(unanswered[0]))
    finally:
        UNANSWERED.reset(token)
    return _scored(one, tuple(verdicts))


def _failure_of(missing: Missing) -> Verdict:
    return Verdict(False, missing.expected, missing.found, missing.look, is_error=missing.is_error)


def _ended_early(definition: Check, verdicts: list[Verdict], failure: Verdict) -> CheckResult:
    """Return the result of a check that ended with `failure`, so its remaining verdicts fail.

    If their total weight is unknown, the check gets no points. Otherwise a missing object could
    earn more than a wrong one.
    """
    total = total_weight(definition)
    remaining = (total or 0) - _weight(verdicts)
    if remaining > _EPSILON:
        failure = replace(failure, weight=remaining)
    if total is None:
        return CheckResult(definition, "failed", 0.0, (*verdicts, failure))
    return _scored(definition, (*verdicts, failure))


def total_weight(definition: Check) -> float | None:
    """Return the total weight of a check's verdicts, or None if that cannot be known.

    It is `out_of` if the check states that. Otherwise it is read from the function's source, which
    works only if each verdict is a literal `yield expect(…)` outside any loop. The functions in
    `expectations` count as `expect`.
    """
    if definition.out_of is not None:
        return definition.out_of
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(definition.function)))
    except (OSError, TypeError, SyntaxError, TokenError):
        return None
    known = {"expect", "expect_all", *_imported_shorthands(definition.function)}
    total = 0.0
    for node in ast.walk(tree):
        match node:
            case ast.For() | ast.While() if any(isinstance(n, ast.Yield) for n in ast.walk(node)):
                return None
            case ast.Yield(ast.Call(ast.Name(name), keywords=keywords)) if name in known:
                weights = (k.value for k in keywords if k.arg in ("weight", None))
                match next(weights, ast.Constant(1)):
                    case ast.Constant(int(weight) | float(weight)):
                        total += weight
                    case _:
                        return None
            case ast.Yield() | ast.YieldFrom():
                return None
    return total or None


def _imported_shorthands(function: CheckFunction) -> Iterator[str]:
    """Yield the names under which a check's module imports the functions of `expectations`.

    An author's own `expect_…` function is not among them: it may give its verdict any weight.
    """
    for name, value in getattr(inspect.unwrap(function), "__globals__", {}).items():
        if inspect.isfunction(value) and value.__module__ == f"{__package__}.expectations":
            yield name


def _weight(verdicts: Iterable[Verdict]) -> float:
    return sum(verdict.weight for verdict in verdicts)


def _scored(one: Check, verdicts: tuple[Verdict, ...]) -> CheckResult:
    total = sum(verdict.weight for verdict in verdicts)
    share = sum(verdict.weight for verdict in verdicts if verdict.passed) / total
    state: State = "passed" if share == 1 else "failed" if share == 0 else "partial"
    return CheckResult(one, state, round(one.points * share, 6), verdicts)


def describe_exception(error: Exception) -> str:
    """Return an exception's type and message, and its line in an author's checks file."""
    frames = traceback.extract_tb(error.__traceback__)
    check_frame = next((f for f in reversed(frames) if f.filename.endswith("checks.py")), None)
    location = (
        f" ({Path(check_frame.filename).name}, line {check_frame.lineno})" if check_frame else ""
    )
    return f"{type(error).__name__}: {error}{location}"

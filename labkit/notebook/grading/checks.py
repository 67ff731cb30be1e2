"""The check API. A check is a graded assertion about the lab, defined in an exercise's checks.py.

    @check(title="the web server runs", points=2, hint="docker ps -a shows stopped ones too")
    def web_runs(world):
        web = world.container("web")
        return expect(web.running, expected="running", found=web.state, look="docker ps -a")

A check returns one Verdict, or yields several, which share its points by their weights; `out_of`
declares their total weight, so that those which it does not reach fail. Asking
the world for something the student has not made fails the check with the message of `Missing`;
any other exception is a bug in the check, reported to the grader and never charged to the
student. A blank answer fails only its own verdict. Checks run outside the student's kernel.
"""

from __future__ import annotations

import ast
import importlib.util
import inspect
import math
import sys
import textwrap
import traceback
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from types import ModuleType
from typing import TYPE_CHECKING, Any, Literal, TypeVar

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.notebook.grading.state.errors import UNANSWERED, Missing, NotGradableHere

if TYPE_CHECKING:
    from labkit.notebook.grading.state.world import World

__all__ = [
    "Check",
    "CheckResult",
    "Missing",
    "NotGradableHere",
    "Verdict",
    "check",
    "evaluate",
    "expect",
    "load_checks",
]

State = Literal["passed", "partial", "failed", "broken", "ungradable"]
_MARK = "__labkit_check__"
_MAX_TEXT = 2000
_EPSILON = 1e-9
HIDDEN_POINTS = "HIDDEN_POINTS"
"""The variable in a released checks.py with the points of the checks that were removed."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """The result of one comparison: the expected and actual values, and where to see them."""

    passed: bool
    expected: str
    found: str
    look: str = ""
    weight: float = 1.0


def expect(
    condition: object, *, expected: object, found: object, look: str = "", weight: float = 1.0
) -> Verdict:
    """Return a verdict that passes if `condition` is true.

    `expected` and `found` are shown to the student as text. `look` is a command or location that
    shows the actual value. `weight` is this verdict's share of the check's points.
    """
    if weight <= 0:
        raise InvalidParameter("a verdict's weight must be positive")
    return _unless_blank(Verdict(bool(condition), _clip(expected), _clip(found), look, weight))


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


CheckFunction = Callable[["World"], "Verdict | Iterable[Verdict] | bool"]
_F = TypeVar("_F", bound=Callable[..., Any])


@dataclass(frozen=True, slots=True)
class Check:
    """A check function from a checks.py, with its points and hints.

    `points` is its share of the exercise. `hints` help a student who fails it, from vague to
    explicit. `hidden` checks count but are never shown. `cell` is the grade_id of the solution cell
    that reports quote (default: the function's name). `out_of` is the total weight of its verdicts.
    """

    name: str
    function: CheckFunction
    title: str
    points: float = 1.0
    hints: tuple[str, ...] = ()
    hidden: bool = False
    cell: str = ""
    out_of: float | None = None


@dataclass(slots=True)
class CheckResult:
    """The result of one check. `problem` describes a grader error, never a student's mistake."""

    check: Check
    state: State
    score: float
    verdicts: tuple[Verdict, ...] = ()
    problem: str = ""
    losses: tuple[Verdict, ...] = field(init=False)

    def __post_init__(self) -> None:
        self.losses = tuple(verdict for verdict in self.verdicts if not verdict.passed)


def check(
    *,
    title: str,
    points: float = 1.0,
    hint: str | Sequence[str] = (),
    hidden: bool = False,
    cell: str = "",
    out_of: float | None = None,
) -> Callable[[_F], _F]:
    """Mark a function in a checks.py as a check. `Check` describes the parameters."""
    if points <= 0:
        raise InvalidParameter(f"the check {title!r} must be worth more than zero points")
    if out_of is not None and not 0 < out_of < math.inf:
        raise InvalidParameter(f"out_of of the check {title!r} must be a positive number")
    hints = (hint,) if isinstance(hint, str) else tuple(hint)

    def mark(function: _F) -> _F:
        name = function.__name__
        definition = Check(
            name, function, title, float(points), hints, hidden, cell or name, out_of
        )
        setattr(function, _MARK, definition)
        return function

    return mark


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


def hidden_points(folder: Path) -> float:
    """Return the points of an exercise's hidden checks, also if its release has removed them."""
    removed = getattr(_load_module(folder / "checks.py"), HIDDEN_POINTS, 0)
    return float(removed + sum(check.points for check in load_checks(folder) if check.hidden))


def _load_module(path: Path) -> ModuleType:
    name = f"labkit_checks_{path.parent.name.replace('-', '_')}"
    spec = importlib.util.spec_from_file_location(name, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    # Dataclasses and postponed annotations look their module up by name while it runs.
    sys.modules[name] = module
    try:
        spec.loader.exec_module(module)
    except Exception as error:
        raise InvalidParameter(
            f"cannot read the checks of {path.parent.name}: {type(error).__name__}: {error}"
        ) from error
    finally:
        sys.modules.pop(name, None)
    return module


def evaluate(one: Check, world: World) -> CheckResult:
    """Run a check against `world` and return its result. Never raises."""
    verdicts: list[Verdict] = []
    unanswered: list[Missing] = []
    token = UNANSWERED.set(unanswered)
    try:
        outcome = one.function(world)
        if isinstance(outcome, bool):
            outcome = Verdict(outcome, one.title, "it does not hold" if not outcome else "it holds")
        if isinstance(outcome, Verdict):
            verdicts.append(_unless_blank(outcome))
        elif outcome is None:
            raise TypeError("the check returned nothing; return or yield expect(…)")
        else:
            for verdict in outcome:
                if not isinstance(verdict, Verdict):
                    raise TypeError(f"the check yielded {type(verdict).__name__}, not a Verdict")
                verdicts.append(_unless_blank(verdict))
        if unanswered:
            raise unanswered[0]
        if not verdicts:
            raise TypeError("the check yielded no verdict")
        remaining = (one.out_of or 0) - _weight(verdicts)
        if one.out_of and remaining < -_EPSILON:
            raise TypeError(f"its verdicts weigh {_weight(verdicts):g}, but out_of is {one.out_of}")
        if remaining > _EPSILON:
            verdicts.append(Verdict(False, "the rest of this check", "not reached", "", remaining))
    except Missing as error:
        return _ended_early(one, verdicts, unanswered[0] if unanswered else error)
    except NotGradableHere as error:
        return CheckResult(one, "ungradable", 0.0, tuple(verdicts), error.message)
    except Unavailable as error:
        # An unreachable lab is no evidence about the student's work.
        return CheckResult(one, "broken", 0.0, tuple(verdicts), error.message)
    except Exception as error:  # noqa: BLE001 - a check is foreign code; its fault is reported, not hidden
        if not unanswered:
            return CheckResult(one, "broken", 0.0, tuple(verdicts), _describe_error(error))
        return _ended_early(one, verdicts, unanswered[0])
    finally:
        UNANSWERED.reset(token)
    return _scored(one, tuple(verdicts))


def _ended_early(definition: Check, verdicts: list[Verdict], missing: Missing) -> CheckResult:
    """Return the result of a check whose remaining verdicts fail because something is missing.

    If their weight is unknown, no partial credit is certain to be less than a wrong object earns.
    """
    total = total_weight(definition)
    remaining = (total or 0) - _weight(verdicts)
    weight = remaining if remaining > _EPSILON else 1.0
    failure = Verdict(False, missing.expected, missing.found, missing.look, weight)
    if total is None:
        return CheckResult(definition, "failed", 0.0, (*verdicts, failure))
    return _scored(definition, (*verdicts, failure))


def total_weight(definition: Check) -> float | None:
    """Return the most that a check's verdicts can weigh, or None if it does not say.

    Without `out_of`, a check says so only by spelling out each `yield expect(…)`, outside loops.
    """
    if definition.out_of is not None:
        return definition.out_of
    try:
        tree = ast.parse(textwrap.dedent(inspect.getsource(definition.function)))
    except (OSError, TypeError, SyntaxError):
        return None
    total = 0.0
    for node in ast.walk(tree):
        match node:
            case ast.For() | ast.While() if any(isinstance(n, ast.Yield) for n in ast.walk(node)):
                return None
            case ast.Yield(ast.Call(ast.Name("expect"), keywords=keywords)):
                weights = (k.value for k in keywords if k.arg in ("weight", None))
                match next(weights, ast.Constant(1)):
                    case ast.Constant(int(weight) | float(weight)):
                        total += weight
                    case _:
                        return None
            case ast.Yield() | ast.YieldFrom():
                return None
    return total or None


def _weight(verdicts: Iterable[Verdict]) -> float:
    return sum(verdict.weight for verdict in verdicts)


def _scored(one: Check, verdicts: tuple[Verdict, ...]) -> CheckResult:
    total = sum(verdict.weight for verdict in verdicts)
    share = sum(verdict.weight for verdict in verdicts if verdict.passed) / total
    state: State = "passed" if share == 1 else "failed" if share == 0 else "partial"
    return CheckResult(one, state, round(one.points * share, 6), verdicts)


def _describe_error(error: Exception) -> str:
    frames = traceback.extract_tb(error.__traceback__)
    check_frame = next((f for f in reversed(frames) if f.filename.endswith("checks.py")), None)
    location = f" (checks.py, line {check_frame.lineno})" if check_frame else ""
    return f"{type(error).__name__}: {error}{location}"

"""What a check gives: verdicts, partial credit, and whose fault a failure is."""

from __future__ import annotations

import inspect
import itertools
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter, NotFound
from labkit.lessons.checks.checks import Check, Verdict, check, evaluate, expect, load_checks
from labkit.lessons.checks.report import MIME_TYPE, run_all
from labkit.lessons.checks.state.errors import Missing, NotGradableHere
from labkit.lessons.checks.state.world import World
from labkit.records.course.course_location import exercise_files
from tests.support.fake_lab import FakeLab


def world(**answers: object) -> World:
    engine = FakeLab({"/containers/web/json": NotFound("no such container")})
    return World(engine.bounded_client(), None, answers=answers)


def make_check(function: object, points: float = 4) -> Check:
    return Check("one", function, "one thing", points)  # type: ignore[arg-type]


def test_a_verdict_that_holds_earns_all_points() -> None:
    result = evaluate(make_check(lambda w: expect(True, expected=1, found=1)), world())
    assert (result.state, result.score) == ("passed", 4)


def test_several_verdicts_share_the_points_by_weight() -> None:
    def three(_: World) -> Iterator[Verdict]:
        yield expect(True, expected="a", found="a", weight=2)
        yield expect(False, expected="b", found="c")
        yield expect(True, expected="d", found="d")

    result = evaluate(make_check(three), world())
    assert (result.state, result.score) == ("partial", 3)
    assert [loss.expected for loss in result.losses] == ["b"]


def test_a_missing_object_fails_the_check_with_an_explanation() -> None:
    result = evaluate(
        make_check(lambda w: expect(w.container("web"), expected=1, found=1)), world()
    )
    assert (result.state, result.score) == ("failed", 0)
    assert result.losses[0].expected == "a container named web"
    assert result.losses[0].look == "docker ps -a"


def test_a_missing_answer_fails_the_check() -> None:
    result = evaluate(
        make_check(lambda w: expect(w.answer("n") == 1, expected=1, found=2)), world()
    )
    assert result.state == "failed"


@pytest.mark.parametrize("blank", "abc")
def test_a_blank_answer_costs_as_much_as_a_wrong_one_in_any_position(blank: str) -> None:
    def three(w: World) -> Iterator[Verdict]:
        for key in "abc":
            yield expect(w.answer(key) != 0, expected="not 0", found=w.answer(key))

    answers = {key: 1 for key in "abc" if key != blank}
    result = evaluate(make_check(three, 3), world(**answers))
    assert result.score == evaluate(make_check(three, 3), world(**answers, **{blank: 0})).score == 2
    assert [loss.expected for loss in result.losses] == [f"an answer for {blank!r}"]


def test_a_blank_answer_never_breaks_a_check() -> None:
    result = evaluate(make_check(lambda w: int(w.answer("n")) == 1), world())
    assert (result.state, result.losses[0].found) == ("failed", "no answer recorded")


def test_a_missing_object_fails_every_verdict_that_was_not_reached() -> None:
    def four(w: World) -> Iterator[Verdict]:
        yield expect(True, expected="a", found="a")
        web = w.container("web")
        yield expect(web.running, expected="running", found=web.state)
        yield expect(web.running, expected="running", found=web.state)
        yield expect(web.running, expected="running", found=web.state)

    assert evaluate(make_check(four), world()).score == 1


def test_verdicts_before_something_missing_still_count() -> None:
    def two(w: World) -> Iterator[Verdict]:
        yield expect(True, expected="a", found="a")
        w.container("web")

    assert evaluate(make_check(two), world()).score == 2


@pytest.mark.parametrize(
    "fault",
    [
        lambda w: 1 / 0,
        lambda w: None,
        lambda w: iter(()),
        lambda w: ["not a verdict"],
        lambda w: w.no_such_method(),
    ],
)
def test_a_check_that_raises_is_the_graders_problem(fault: object) -> None:
    result = evaluate(make_check(fault), world())
    assert result.state == "broken"
    assert result.problem


def test_an_unenforceable_limit_makes_a_check_ungradable() -> None:
    def needs_memory(w: World) -> Verdict:
        raise w.not_gradable("no memory controller")

    result = evaluate(make_check(needs_memory), world())
    assert (result.state, result.problem) == ("ungradable", "no memory controller")
    assert isinstance(world().not_gradable("x"), NotGradableHere)


def test_a_check_about_boxes_is_not_gradable_on_a_foreign_engine() -> None:
    assert evaluate(
        make_check(lambda w: expect(w.box("b"), expected=1, found=1)), world()
    ).state == ("ungradable")


def test_checks_are_loaded_in_the_order_they_are_written(tmp_path: Path) -> None:
    (tmp_path / "checks.py").write_text(
        "from labkit.lessons.checks.checks import check, expect\n"
        "@check(title='second', points=2, hidden=True)\n"
        "def b(world): return expect(True, expected=1, found=1)\n"
        "@check(title='first', hint=['vague', 'plain'], cell='level-1')\n"
        "def a(world): return True\n"
        "def helper(world): return False\n"
    )
    checks = load_checks(tmp_path)
    assert [(item.title, item.points, item.hidden, item.cell) for item in checks] == [
        ("second", 2, True, "b"),
        ("first", 1, False, "level-1"),
    ]
    assert checks[1].hints == ("vague", "plain")


@pytest.mark.parametrize("text", [None, "x = 1", "raise SystemError('no')", "def broken(:"])
def test_a_folder_without_usable_checks_says_so(tmp_path: Path, text: str | None) -> None:
    if text is not None:
        (tmp_path / "checks.py").write_text(text)
    with pytest.raises(InvalidParameter, match="check"):
        load_checks(tmp_path)


def test_a_check_must_be_worth_something() -> None:
    with pytest.raises(InvalidParameter, match="more than zero"):
        check(title="nothing", points=0)


def test_a_report_shows_itself_as_text_html_and_data_without_hidden_checks() -> None:
    checks = [
        Check("a", lambda w: expect(False, expected="<b>", found="x", look="ps"), "open"),
        Check("b", lambda w: expect(False, expected="SECRET", found="x"), "covert", hidden=True),
    ]
    report = run_all("07", checks, world())
    bundle = report.visible()._repr_mimebundle_()
    assert bundle[MIME_TYPE]["max"] == 1
    assert "&lt;b&gt;" in bundle["text/html"]
    assert "not met: open" in bundle["text/html"]
    assert "expected: <b>" in bundle["text/plain"]
    assert "SECRET" not in repr(bundle)
    assert "covert" not in repr(bundle)
    assert (report.score, report.max_score) == (0, 2)


def test_the_look_command_is_shown() -> None:
    failing_check = Check(
        "a", lambda w: expect(False, expected="x", found="y", look="docker ps -a"), "t"
    )
    assert "docker ps -a" in run_all("07", [failing_check], world())._repr_html_()


def test_long_values_are_clipped_in_a_verdict() -> None:
    assert len(expect(False, expected="x" * 10_000, found="").expected) == 2000


def test_missing_formats_its_expected_and_found_values() -> None:
    error = Missing("a volume", found="none", look="docker volume ls")
    assert str(error) == "expected a volume, found none"


def five_containers(states: str):
    """Return a check of five containers, each right (r), wrong (w), missing (m) or skipped (s)."""

    def five(w: World) -> Iterator[Verdict]:
        for state in states:
            if state == "s":
                return
            if state == "m":
                w.container("web")
            yield expect(state == "r", expected="r", found=state)

    return five


@pytest.mark.parametrize("out_of", [5, None])
def test_a_missing_object_never_earns_more_than_a_wrong_one(out_of: int | None) -> None:
    def score(states: str) -> float:
        return evaluate(Check("c", five_containers(states), "t", 10, out_of=out_of), world()).score

    for states in map("".join, itertools.product("rwm", repeat=5)):
        assert score(states) <= score(states.replace("m", "w")), states
    assert score("rmmmm") == (2 if out_of else 0)


def test_out_of_scales_a_short_check_and_breaks_one_that_exceeds_it() -> None:
    assert evaluate(Check("c", five_containers("rwsss"), "t", 10, out_of=5), world()).score == 2
    result = evaluate(Check("c", five_containers("rrrrr"), "t", 10, out_of=4), world())
    assert (result.state, "out_of is 4" in result.problem) == ("broken", True)


def test_unreached_verdicts_fail_with_their_own_weights() -> None:
    def two(w: World) -> Iterator[Verdict]:
        yield expect(True, expected="a", found="a")
        yield expect(w.container("web").running, expected="running", found="?", weight=3)

    assert evaluate(make_check(two), world()).score == 1


def test_every_check_of_the_course_declares_its_partial_credit() -> None:
    checks = [definition for folder in exercise_files() for definition in load_checks(folder)]
    generators = [c for c in checks if inspect.isgeneratorfunction(c.function)]
    assert generators
    assert [c.title for c in generators if c.out_of is None] == []

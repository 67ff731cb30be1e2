"""What the author of a checks file relies on, in an exercise, a chapter or a drill."""

from types import SimpleNamespace

import pytest

from labkit import checks
from labkit.checks import (
    Chapter,
    ExecResult,
    Missing,
    check,
    check_of,
    evaluate,
    expect_all,
    expect_equal,
    expect_in,
)
from labkit.lessons.checks.checks import replaced_checks, total_weight
from labkit.practice.drills.model import Goal

# test_docs.py ensures that the manual has each name that these modules export.
SERVICE = {"Spec": {"TaskTemplate": {"ContainerSpec": {"Image": "redis"}}}}
WORLD = SimpleNamespace(
    find=lambda _: None,
    services=list,
    service=lambda _: SimpleNamespace(details=SERVICE),
    tasks=lambda _: [],
    objects=lambda *_: [],
    object=lambda *_: {"spec": {"containers": [{"image": "redis"}]}},
)


def in_exercise(function, **options):
    return check_of(check(title="it works", **options)(function))


def in_chapter(function, **options):
    step = Chapter().step("task")
    step.check(title="it works", **options)(function)
    return step.checks[0]


@pytest.mark.parametrize(
    "function",
    [
        lambda n: expect_equal(n, 2) and expect_equal(3, 3),
        lambda n: expect_equal(3, 4) or expect_equal(n, 2),
        lambda n: all([expect_equal(3, 3), expect_equal(n, 2)]),
        lambda n: expect_all([2, n], lambda item: expect_equal(item, 2), expected="twos"),
    ],
)
def test_a_failed_verdict_is_false(function):
    assert [evaluate(in_exercise(function), n).score for n in (1, 2)] == [0, 1]


@pytest.mark.parametrize(
    "declare",
    [lambda f: in_exercise(f, stop=True), in_chapter, lambda f: Goal("it works", "", f).check],
)
def test_a_check_that_stops_fails_the_verdicts_that_it_does_not_reach(declare):
    def function(ports):
        yield expect_equal(1, 1)
        yield expect_equal(len(ports), 1)
        yield expect_equal(ports[0], 80, weight=2)

    results = [evaluate(declare(function), ports) for ports in ([], [81], [80])]
    assert [result.score for result in results] == [0.25, 0.5, 1]
    assert [loss.found for loss in results[0].losses] == ["0"]


@pytest.mark.parametrize("declare", [in_exercise, in_chapter])
def test_the_options_are_the_same(declare):
    verdicts = [expect_equal(1, 2), expect_equal(3, 3)]
    one = declare(lambda _: verdicts, hint="Look.", points=8, out_of=4, wait_s=3, stop=False)
    assert (one.hints, one.wait_s, evaluate(one, None, wait=False).score) == (("Look.",), 3, 2)


@pytest.mark.parametrize(
    ("name", "arguments"),
    [
        ("equal", (1, 2)),
        ("in", (1, [])),
        ("output", (ExecResult(1, "", ""),)),
        ("running", (WORLD, "web")),
        ("image", ("redis", "nginx")),
        ("command", ([], "true")),
        ("service", (WORLD, "web")),
        ("tasks", (WORLD, "web", 1)),
        ("template", (WORLD, "web", "nginx", "")),
        ("template", (WORLD, "web", "redis", "true")),
        ("object", (WORLD, "pods", "web")),
        ("pod_running", (WORLD, "web")),
    ],
)
def test_a_shorthand_takes_a_weight_and_a_hint(name, arguments):
    verdict = getattr(checks, f"expect_{name}")(*arguments, weight=3, hint="Look.")
    assert (verdict.passed, verdict.weight, verdict.hint) == (False, 3, "Look.")


def test_a_missing_object_leaves_the_points_of_earlier_shorthands():
    def find():
        raise Missing("a container")

    def function(_):
        yield expect_in(1, [1], weight=3)
        yield expect_equal(find(), 1)

    assert evaluate(in_exercise(function), None).score == 0.75


def expect_much():
    return expect_equal(1, 1, weight=9)


def test_the_weight_of_an_authors_own_shorthand_is_unknown():
    def function(_):
        yield expect_much()

    assert total_weight(in_exercise(function)) is None


def test_values_that_only_print_alike_are_shown_with_their_types():
    verdicts = [
        expect_equal("80", 80),
        expect_in(80, ["80"]),
        expect_equal(81, 80),
        expect_equal(80, 80),
    ]
    assert [(verdict.expected, verdict.found) for verdict in verdicts] == [
        ("80 (int)", "'80' (str)"),
        ("80 (int)", "['80'] (list)"),
        ("80", "81"),
        ("80", "80"),
    ]


@pytest.mark.parametrize(
    ("rest", "lost"),
    [
        ("@check(title='second')\ndef runs(world): ...", ["first"]),
        ("def runs(container): ...", ["first"]),
        ("@check(title='second')\ndef stops(world): ...", []),
    ],
)
def test_a_check_whose_name_is_used_again_is_reported(tmp_path, rest, lost):
    first = "from labkit.checks import check\n@check(title='first')\ndef runs(world): ...\n"
    (tmp_path / "checks.py").write_text(first + rest)
    assert [entry.title for entry in replaced_checks(tmp_path)] == lost

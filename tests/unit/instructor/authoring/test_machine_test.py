"""`labkit doctor --course` selects its parts, and gives each the verdict that its steps earn."""

import os
from types import SimpleNamespace

import pytest

from labkit import cli
from labkit.base.lab.paths import LabPaths
from labkit.instructor.authoring.course import machine_test
from labkit.instructor.authoring.course.kernel import Shown
from labkit.instructor.authoring.course.machine_test import FAILED, IMPOSSIBLE, PASSED
from labkit.lessons.outline.lesson import Part
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course

LACKS = "→ Skipped: this cell needs OverlayFS."


def names(*selection):
    items = machine_test.select_items(load_course(builtin_course()), selection)
    return [item.name for item in items]


def test_it_runs_the_workshops_parts_in_their_order_and_then_the_exercise():
    assert names("exercise", "11", "12", "12.1") == ["11.4", "12.1", "12.2", "exercise"]
    assert names("12") == ["12.2"]
    assert names()[0] == "00.1"


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        ("--course 04.9", "has no part '04.9'"),
        ("--course --json", "prints no JSON"),
        ("--course -o missing/report", "invalid output path"),
        ("04.1", "'04.1' needs --course"),
        ("-o report", "--output needs --course"),
    ],
)
def test_a_mistake_is_reported_before_anything_runs(arguments, message, capsys):
    assert cli.main(["doctor", *arguments.split()]) != 0
    output = capsys.readouterr()
    assert message in output.err
    assert not output.out


def verdict_for(*outputs):
    """Return the verdict of a part whose cells show these texts, and the number of cells run."""
    plain = {"task": "", "name": "", "question": "", "gap": None, "why": None, "explanation": ""}
    steps = [
        SimpleNamespace(id=f"s{n}", source=f"cell {n}", part=1, needs="x", may_fail=False, **plain)
        for n in range(len(outputs))
    ]
    notebook = load_course(builtin_course()).chapters["00"]
    walk = machine_test.ModelAnswers(SimpleNamespace(steps=steps), notebook)
    shown = [Shown(text, errors=[("E", text)] if "Error" in text else []) for text in outputs]
    walk.kernel = SimpleNamespace(run=lambda *_: shown.pop(0))
    verdict, details = machine_test.run_steps(walk, Part(1, "Title", 5))
    assert not walk.problems  # the next part begins afresh
    return verdict, "\n".join(details), len(outputs) - len(shown)


def test_a_part_ends_at_its_first_failure_and_names_the_step_and_the_reason():
    details = "the cell `cell 1` (s1): the step fails\nError: no space"
    assert verdict_for("ok", "Error: no space", "ok") == (FAILED, details, 2)


def test_a_part_says_what_the_machine_lacks():
    assert verdict_for("ok", "ok") == (PASSED, "", 2)
    assert verdict_for(LACKS, LACKS) == (IMPOSSIBLE, "it needs OverlayFS", 2)
    details = "1 of 2 steps are not possible here. They need:\nOverlayFS"
    assert verdict_for("ok", LACKS) == (PASSED, details, 2)


@pytest.mark.parametrize(
    ("verdicts", "status", "summary"),
    [
        ([PASSED, IMPOSSIBLE], 0, "1 passed, 0 failed, 1 not possible"),
        ([PASSED, FAILED], 1, "1 passed, 1 failed"),
        ([IMPOSSIBLE, IMPOSSIBLE], 1, "2 not possible"),
        ([PASSED], 130, "1 not run"),
    ],
)
def test_every_end_gives_an_anonymous_report_and_leaves_no_lab(
    verdicts, status, summary, tmp_path, monkeypatch
):
    homes = []

    def run_items(_course, items, _lab, results, _problems):
        homes.append(LabPaths.from_environment().home)
        assert not {"LABKIT_ANSWERS", "LABKIT_LESSON_ENGINE"} & set(os.environ)
        assert os.environ["DOCKER_HOST"] == f"unix://{homes[0].parent}/run/docker.sock"
        for item, verdict in zip(items, verdicts, strict=False):
            results.add(item, verdict, ["cannot open '/home/mkurz/x' as mkurz"])
        if len(verdicts) < len(items):
            raise KeyboardInterrupt

    monkeypatch.setattr(machine_test, "_run_items", run_items)
    monkeypatch.setattr(machine_test, "diagnose", lambda _: [])
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setenv("USER", "mkurz")
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "own"))
    monkeypatch.setenv("LABKIT_LESSON_ENGINE", "inherit")
    monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/other.sock")
    monkeypatch.chdir(tmp_path)
    assert cli.main(["doctor", "--course", "12.1", "12.2", "-o", "report"]) == status
    report = (tmp_path / "report").read_text()
    assert summary in report
    assert "cannot open '~/x' as [user]" in report
    assert homes[0].parent.name.startswith("labkit-nb-")
    assert [path.name for path in tmp_path.iterdir()] == ["report"]
    assert os.environ["LABKIT_HOME"] == str(tmp_path / "own")

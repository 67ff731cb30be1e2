"""Drills, review and the exam, as far as they need no lab."""

from __future__ import annotations

import hashlib
import json
import re
import shlex
import time
from pathlib import Path

import pytest
import yaml

from labkit import cli
from labkit.checks import Check, evaluate_all
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.copy.start_page import start_page
from labkit.lessons.outline.lesson import read_lesson
from labkit.lessons.progress.review import DAY_S, ReviewCard, cards, due_cards, record_result
from labkit.lessons.progress.store import TOPICS
from labkit.lessons.progress.upgrade import _current_key
from labkit.lessons.tutor.questions import read_question
from labkit.practice.drills.catalog import FAULTS, SHOPS
from labkit.practice.drills.catalog.exam_tasks import EXAM_TASKS
from labkit.practice.drills.catalog.shop import PAGE
from labkit.practice.drills.catalog.starters import STARTERS
from labkit.practice.drills.choice import suitable_drill
from labkit.practice.drills.drill import Drill, choose_drill, topic_of_fault
from labkit.practice.drills.model import Scene
from labkit.practice.drills.scripts import command_lines
from labkit.practice.exam.cli import DOMAINS, choose_tasks, score
from labkit.practice.exam.task_points import earned_share
from labkit.records.course.answers import answers_file, record
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.notebook_file import read_notebook
from tests.lab.practice.drills.drill_fakes import FAKES, WRONG_REPAIRS, wrong_answers
from tests.support.exercises import untouched

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def home(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.delenv("LABKIT_ANSWERS", raising=False)
    monkeypatch.setattr("labkit.client.ensure_daemon", lambda *_: pytest.fail("started"))
    monkeypatch.chdir(tmp_path)


def test_the_catalog_has_sixty_faults_with_unique_names() -> None:
    assert len(FAULTS) == sum(len(scene.variants) for scene in (*SHOPS, *EXAM_TASKS, *STARTERS))
    names = [name for name, (_, fault) in FAULTS.items() if not fault.is_task]
    assert len(names) >= 60
    assert {topic_of_fault(name) for name in names} == set(TOPICS)


def test_every_declaration_is_complete(lab_paths) -> None:
    for name, (scene, fault) in FAULTS.items():
        drill = Drill(1, (name,)).in_lab(lab_paths)
        broken, healthy = drill.files(broken=True), drill.files(broken=False)
        assert broken != healthy or fault.repair, name
        assert fault.repair or scene.redeploy, name
        scripts, texts = fault.repair, [fault.hint, fault.breaks.symptom, *broken.values()]
        if not fault.is_task:
            assert fault.diagnose, name
            assert fault.shows, name
            scripts = f"{fault.diagnose}\n{fault.after}\n{fault.repair}"
            texts += [fault.cause, fault.report]
        scripts = drill.fill(scripts)
        texts.append(scripts)
        assert set(re.findall(r"<(\w+)>", drill.fill("".join(texts)))) <= {"node"}, name
        for line, stdin in command_lines(scripts):
            assert shlex.split(line), name
            list(yaml.safe_load_all(stdin))


def test_every_kind_has_a_plausible_wrong_repair() -> None:
    assert set(WRONG_REPAIRS) == {name for name in FAULTS if FAULTS[name][0].url}
    assert all(map(wrong_answers, FAULTS))
    assert set(FAKES) >= {name for name in WRONG_REPAIRS if FAULTS[name][1].breaks is not PAGE}
    assert not [name for name, (repair, _) in WRONG_REPAIRS.items() if repair == FAKES.get(name)]
    for name, (repair, _) in WRONG_REPAIRS.items():
        texts = "".join(Drill(1, (name,)).files(broken=True).values())
        if isinstance(repair, tuple):
            assert all(Drill(1, (name,)).fill(old) in texts for old in repair[::2]), name


@pytest.mark.parametrize("scene", SHOPS[:2], ids=lambda scene: scene.name)
def test_half_of_the_faults_are_in_no_file(scene: Scene) -> None:
    faults = [fault for fault in scene.variants if not fault.is_task]
    hidden = [Drill(1, (fault.name,)) for fault in faults if fault.in_state]
    assert 2 * len(hidden) >= len(faults)
    for drill in hidden:
        assert drill.given_files(broken=True) == drill.given_files(broken=False), drill.names
        assert "deploy.sh" not in drill.given_files(broken=True)


def test_an_assigned_drill_keeps_its_files() -> None:
    for seed in range(20):
        drill = choose_drill(seed, "volumes", 2, assigned=True)
        assert drill.given_files(broken=True) == drill.files(broken=True)


def test_every_outage_has_a_report_of_its_own() -> None:
    for scene in SHOPS:
        reports = [fault.report for fault in scene.variants if fault.breaks is PAGE]
        assert all(reports)
        assert len(set(reports)) == len(reports)


def test_a_seed_determines_the_drill() -> None:
    drills = [choose_drill(seed) for seed in range(60)]
    assert drills == [choose_drill(seed) for seed in range(60)]
    assert {len(drill.names) for drill in drills} == {1, 2, 3}
    assert len({drill.values["app"] for drill in drills}) > 55
    assert {topic_of_fault(drill.names[0]) for drill in drills} == set(TOPICS)


def test_drills_grow_with_what_the_learner_has_finished_and_solved() -> None:
    possible = [name for name, (_, fault) in FAULTS.items() if "freezer" not in fault.needs]
    assert FAULTS.keys() - possible == {"paused-container", "compose-paused"}
    short_route = {"00", "02", "05", "07", "08"}
    for seed in range(8):
        first = suitable_drill(seed, "", possible, {"00"}, set())
        assert (first.faults[0].chapter, first.prepare.count("docker run")) == ("00", 1)
        second = suitable_drill(seed, "", possible, {"00"}, set(first.names))
        assert second.faults[0].chapter == "00"
        assert second.names != first.names
        assert suitable_drill(seed, "volumes", possible, short_route, set()).scene in STARTERS
        later = suitable_drill(seed, "containers", possible, short_route, {"first-stopped"})
        assert later == choose_drill(later.seed, "containers")
        [fault] = later.faults
        assert fault.chapter in short_route
        assert fault.name in possible


def test_the_topology_varies_with_the_seed() -> None:
    drills = [Drill(seed, ("swarm-constraint",)) for seed in range(60)]
    companions = {tuple(re.findall(r"--name <(\w+)>", drill.prepare)) for drill in drills}
    assert len(companions) == 8
    assert {"--internal" in drill.fill(drill.prepare) for drill in drills} == {True, False}
    for drill in drills:
        assert ("<proxy>" in drill.visit) == ("<proxy>" in drill.prepare)
        assert not re.search(r"<\w+>", drill.fill(drill.prepare + drill.description))


@pytest.mark.parametrize("topic", TOPICS)
def test_every_topic_has_drills_with_three_faults(topic: str) -> None:
    for seed in range(20):
        drill = choose_drill(seed, topic, 3)
        assert len(drill.names) == 3
        assert all(FAULTS[name][0] is drill.scene for name in drill.names)


def test_an_exam_is_weighted_by_domain() -> None:
    tasks = choose_tasks(3)
    assert tasks == choose_tasks(3) != choose_tasks(4)
    assert len({task.names for task in tasks}) == len({t.values["app"] for t in tasks}) == 16
    full = score([(task, True) for task in tasks])
    assert [points for _, points in full.values()] == [20, 20, 15, 25, 20]
    partial = score([(task, task.faults[0].domain == "environment") for task in tasks])
    assert sum(points for _, points in partial.values()) == DOMAINS["environment"][1]


def test_the_first_three_exams_repeat_no_kind() -> None:
    for first in range(0, 30, 3):
        names = [task.names for seed in range(first, first + 3) for task in choose_tasks(seed)]
        assert len(set(names)) == 48


@pytest.mark.parametrize(
    ("name", "unmet", "share"),
    [
        ("kube-policy-port", "nothing", 1),
        ("kube-policy-port", "A visitor sees", 0),
        ("kube-policy-port", "Only the pods", 2 / 3),
        ("kube-crash-loop", "No server runs as root", 1 / 2),
        ("kube-secret-pod", "The pod runs as", 2 / 3),
    ],
)
def test_each_requirement_of_a_task_earns_points(name: str, unmet: str, share: float) -> None:
    drill = Drill(1, (name,))
    titles = [drill.fill(requirement.title) for requirement in drill.requirements]
    checks = [Check(t, lambda _, t=t: not t.startswith(unmet), t) for t in titles]
    assert earned_share(drill, evaluate_all(checks, None)) == share


def test_an_assigned_seed_gives_the_drill_of_the_release() -> None:
    """The digest is that of 205f6bbe, whose students' notebooks are graded by later releases."""
    drills = [
        choose_drill(seed, topic, count, assigned=True)
        for topic in TOPICS
        for count in (1, 2, 3)
        for seed in range(20)
    ]
    text = repr([(drill.names, sorted(drill.values.items())) for drill in drills])
    assert hashlib.sha256(text.encode()).hexdigest()[:16] == "b8ec5de33e929d6b"


def test_a_missed_drill_can_be_made_up_at_once(capsys: pytest.CaptureFixture[str]) -> None:
    card = ReviewCard("drill:volume-name", "volumes")
    record_result(card, is_right=False, now=time.time())
    assert cli.main(["review"]) == 0
    assert "Drills missed: 1" in capsys.readouterr().out
    record_result(card, is_right=True, now=time.time())
    assert cli.main(["review"]) == 0
    output = capsys.readouterr().out
    assert "1 of 1 right" in output
    assert "The next review is within a day" in output


def test_intervals_grow_and_a_wrong_answer_resets_them() -> None:
    card, now, days = ReviewCard("drill:volume-name", "volumes"), 0.0, []
    for is_right in (False, True, True, False, True, True, True, True):
        due = record_result(card, is_right=is_right, now=now).due
        assert due is not None
        assert record_result(card, is_right=True, now=due - 1).due == due  # too early to count
        days.append((due - now) / DAY_S)
        now = due
    assert days == [1, 3, 7, 1, 3, 7, 16, 35]
    assert record_result(card, is_right=True, now=now).due is None


def test_a_wrong_prediction_of_an_earlier_release_is_reviewed(
    capsys: pytest.CaptureFixture[str],
) -> None:
    steps = read_lesson("07", chapter_document("07")).steps
    asked = [(step, read_question(step.question)) for step in steps if step.expected]
    # Only a question that such a release had is stored under its wording.
    step, question = next(pair for pair in asked if _current_key(pair[1].key))
    wrong = next(choice for choice in question.choices if choice != step.expected)
    record(f"predicted:{question.key}", wrong, exercise="notebook")
    assert "| Volumes | ○○○○○ | 0 of 1 right |" in start_page(course_files())
    assert cli.main(["review"]) == 0
    assert "1 due. From chapter 07" in capsys.readouterr().out
    assert cli.main(["review", "99"]) != 0
    assert cli.main(["review", str(question.choices.index(step.expected) + 1)]) == 0
    output = capsys.readouterr().out
    assert "Correct." in output
    assert "The next review is in 3 days" in output
    assert "| Volumes | ●●●●● | 1 of 1 right |" in start_page(course_files())


@pytest.mark.parametrize("junk", [None, 3, {"topic": 1}, {"seed": 1, "names": [[]]}, "x", []])
def test_damaged_progress_is_ignored(junk: object) -> None:
    path = answers_file("practice")
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps(dict.fromkeys(("card:x", "drill", "exam"), junk)))
    assert cards(course_files()) == due_cards(1e12) == []
    assert cli.main(["review"]) == 0


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("drill volums", "neither a topic nor a command"),
        ("drill --faults 4", "1 to 3 faults"),
        ("drill --faults 0", "at least one fault"),
        ("drill images --build", "these have one: compose, containers"),
        ("drill --seed x", "whole number"),
        ("drill --kind nothing", "no kind"),
        ("drill volumes --kind volume-name", "only with --seed"),
        ("drill --review", "no drill is due"),
        ("drill check", "no drill is in progress"),
        ("drill assign volumes .", "already exists"),
        ("exam start --minutes 0", "--minutes"),
        ("exam task 1", "no exam is in progress"),
        ("review 1", "nothing to answer"),
    ],
)
def test_a_bad_command_line_is_explained(
    line: str, message: str, capsys: pytest.CaptureFixture[str]
) -> None:
    assert cli.main(line.split()) != 0
    assert message in capsys.readouterr().err


@pytest.mark.parametrize("topic", ["compose", "kubernetes"])
def test_an_assignment_is_an_exercise_without_its_solution(topic: str, tmp_path: Path) -> None:
    assert cli.main(["drill", "assign", topic, "week"]) == 0
    exercise = Exercise.load(tmp_path / "week")
    assert exercise.max_score == 10
    assert not exercise.is_blank(read_notebook(exercise.solution_path))
    assert b"repair_assignment" not in untouched(exercise.folder)


def test_the_curriculum_map_names_only_existing_drills() -> None:
    page = (Path(__file__).parents[4] / "docs/practice.md").read_text(encoding="utf-8")
    rows = [line for line in page.partition("## The CKAD")[2].splitlines() if line[:1] == "|"]
    names = {name for row in rows for name in re.findall(r"`([\w-]+)`", row)} - set(TOPICS)
    assert names
    assert not {f"kube-{name}" for name in names} - set(FAULTS)
    in_exam_form = {scene.variants[0].name.removeprefix("kube-") for scene in EXAM_TASKS}
    subjects = [row for row in rows if ".ipynb" in row]
    lacking = [row for row in subjects if not in_exam_form & set(re.findall(r"`([\w-]+)`", row))]
    assert subjects
    assert not lacking


def test_a_build_names_every_container_so_that_a_killed_one_can_be_removed() -> None:
    for name, (_, fault) in FAULTS.items():
        drill = Drill(7, (name,))
        for line, _ in command_lines(drill.fill(f"{drill.prepare}\n{fault.after}")):
            if line.startswith(("docker run", "docker create")):
                assert f"--name {drill.values['app']}" in line, name

"""Variants, seeds and written answers in the grades of exercise 07, whose lab is imitated."""

import json
import re
import shutil
from copy import deepcopy
from dataclasses import asdict, replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.grading.review_reason import ReasonKind
from labkit.grading.runner import Grader
from labkit.grading.submissions.discovery import find_submissions
from labkit.grading.submissions.receipt import RECEIPT_FILE, Receipt
from labkit.grading.submissions.upgrade import CAUSE_QUESTION
from labkit.instructor.gradebook import grade_class
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.pages.marking_page import answer_groups
from labkit.instructor.gradebook.record.contents import work_digest
from labkit.instructor.gradebook.record.facts import Replay
from labkit.instructor.gradebook.upgrade import earlier_work_digests
from labkit.lessons.checks.checks import expect
from labkit.lessons.checks.exercise import Exercise
from labkit.practice.drills import variants
from labkit.practice.drills.catalog import INCIDENTS
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident import debrief, drill_of, evidence_of, hint_texts
from labkit.practice.drills.model import Goal, Scene
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.incident_question import ANSWER_ID, incident_cells
from labkit.records.course.judged_by import JudgedBy
from labkit.records.labs.incident_records import VariantRecord
from tests.unit.grading.fake_labs import FakeLabs, InProcessLab
from tests.unit.instructor.gradebook.pages.pages import parse, text
from tests.unit.instructor.gradebook.review.instructor import opened
from tests.unit.instructor.gradebook.test_grade_sheets import MOODLE
from tests.unit.instructor.gradebook.test_gradebook import rows

pytestmark = pytest.mark.release

NAME = "07-volumes"
DRAWN = {}
for _seed in range(10**9, 10**9 + 40):
    DRAWN.setdefault(drill_of("volumes", _seed).names[0], []).append(_seed)
OWNER, MOUNT = DRAWN["volumes-owner"], DRAWN["volumes-mount-point"]
OLD_GOAL = Goal("the shop runs", "", bool)
NEW_GOAL = Goal("<app> reads its orders", "", bool, added_after="0.8.0")
OWN_WORDS = "A full disk would do that too, but df showed 3 % in use. A smoke test would catch it."


class ShopLab(InProcessLab):
    """Only a cell that calls `record` runs. It stands for what the student did to the lab."""

    def run(self, source, timeout_s, on_check):
        return super().run(source if source.startswith("record") else "", timeout_s, on_check)

    def world(self, seed=0, variants=None, exercise=None):
        world = super().world(seed)
        world.exercise = exercise
        world.variants, world.require_user_ids = variants or {}, bool
        return world


class ShopLabs(FakeLabs):
    def open(self, _exercise, *, attachments=(), **_):
        self.opened.append(ShopLab(self, attachments))
        return self.opened[-1]


def judge_shop(goal, app):
    return expect(goal.title not in app.world.answer("unmet"), expected=goal.title, found="no")


@pytest.fixture
def course(classroom, monkeypatch):
    """An instructor's course with personal seeds, and only the incident's checks of 07."""
    head = 'id = "t"\ntitle = "T"\npersonal_seeds = true\nincident_question = 2\n'
    week = f'[[weeks]]\ntitle = "V"\nexercises = ["labkit:{NAME}"]\n'
    Path("course.toml").write_text(head + week)
    whole = Exercise.load(builtin_course() / "exercises" / NAME)
    checks = tuple(replace(c, wait_s=0) for c in whole.checks if c.name.startswith("incident"))
    exercise = replace(whole, checks=checks, lab=False, images=(), needs=())
    classroom.exercise, classroom.shops = whole.folder, ShopLabs()
    classroom.notebook = replace(whole, question_points=2).notebook
    monkeypatch.setattr(grade_class, "Exercise", SimpleNamespace(load=lambda _: exercise))
    monkeypatch.setattr(grade_class, "open_grader", classroom.shops.open_grader)
    monkeypatch.setattr(grade_class, "_check_editions", lambda *_: True)
    monkeypatch.setattr(Grader, "_own_failure", lambda *_: "")
    goals = property(lambda drill: [drill.faults[0].breaks, OLD_GOAL, NEW_GOAL])
    monkeypatch.setattr(Drill, "requirements", goals)
    monkeypatch.setattr(Goal, "verdict", judge_shop)
    monkeypatch.setattr(Drill, "disturbances", [])
    monkeypatch.setattr(Scene, "loss", property(lambda _: None))
    return classroom


def variant_of(seed):
    drill = drill_of("volumes", seed)
    return VariantRecord(seed, drill.names[0], drill.seed)


def hand_in(room, student, seed, *, unmet=(), saved=None, receipt=None, answer="", is_old=False):
    """Hand in the right evidence for the `saved` variant, which the incident's output records."""
    packed = receipt.variants if receipt else {}
    evidence = evidence_of(drill_of("volumes", seed, packed.get("volumes", saved))).answer
    sources = {
        "parameters": f"seed = {seed}",
        "incident-evidence": f"record('evidence', {evidence!r})",
        "incident-repair": f"record('unmet', {[goal.title for goal in unmet]})",
        ANSWER_ID: answer,
    }
    if is_old:
        sources[f"{ANSWER_ID}-text"] = (
            f"## Explain your incident\n\n{CAUSE_QUESTION} "
            "Your instructor marks this, for 2 points."
        )
    document = deepcopy(room.notebook.document)
    for raw, cell in zip(document["cells"], room.notebook.cells, strict=True):
        raw["source"] = sources.get(cell.grade_id) or cell.source
        if cell.id == "incident" and saved:
            entry = asdict(saved) if isinstance(saved, VariantRecord) else saved
            raw["outputs"] = [{"metadata": {"labkit": {"variants": {"volumes": entry}}}}]
    folder = Path("handed-in", student)
    folder.mkdir(parents=True, exist_ok=True)
    (folder / f"{NAME}.ipynb").write_text(json.dumps(document))
    if receipt:
        (folder / RECEIPT_FILE).write_bytes(receipt.encode())


def grades(room=None, *options):
    if room:
        assert room.grade(*options) == 0, room.err
    return {row.student: row for row in GradeDirectory(Path("grades")).grades()}


def reasons(row, word):
    return [reason for reason in row.review if word in reason]


def test_the_grader_builds_and_judges_the_recorded_variant_in_a_later_catalogue(
    course, monkeypatch
):
    recorded = variant_of(MOUNT[0])
    hand_in(course, "bare", MOUNT[0], saved=recorded)
    hand_in(course, "packed", MOUNT[1], receipt=Receipt(variants={"volumes": variant_of(MOUNT[1])}))
    hand_in(course, "released", MOUNT[2])
    incident = INCIDENTS["volumes"]
    monkeypatch.setattr(incident, "variants", dict(reversed(incident.variants.items())))
    for row in grades(course).values():
        assert (row.score, row.variants) == (4, ["volumes-mount-point"])
        assert not reasons(row, "variant")
    _, file = course.shops.opened[0].attachments
    assert json.loads(file.data) == {"volumes": asdict(recorded)}


@pytest.mark.parametrize(
    ("change", "reason", "graded_with"),
    [
        ({"name": "volumes-owner"}, "but its seed selects volumes-mount-point", "volumes-owner"),
        ({"values_seed": 7}, "other values", "volumes-mount-point"),
        ({"name": "tunnel-mtu"}, "unknown variant 'tunnel-mtu'", "volumes-mount-point"),
        ({"name": "=1+1"}, "unknown variant", "volumes-mount-point"),
        ({"name": "\x1b[2J"}, "variants is damaged", "volumes-mount-point"),
    ],
)
def test_an_edited_record_is_listed(course, change, reason, graded_with):
    edited = replace(variant_of(MOUNT[0]), **change)
    hand_in(course, "bare", MOUNT[0], saved=edited)
    hand_in(course, "packed", MOUNT[0], receipt=Receipt(variants={"volumes": edited}))
    for row in grades(course).values():
        assert len(reasons(row, reason)) == 1
        assert (row.score, row.variants) == (4, [graded_with])


def test_a_chosen_seed_is_listed_without_a_flag(course):
    seeds = {"zero": 0, "public": 6, "small": 4711, "own": MOUNT[0], "a": OWNER[0], "b": OWNER[0]}
    for student, seed in seeds.items():
        hand_in(course, student, seed)
    hand_in(course, "borrowed", OWNER[1], receipt=Receipt(drawn_seed=OWNER[2]))
    hand_in(course, "kept", MOUNT[1], receipt=Receipt(drawn_seed=MOUNT[1]))
    listed = {name: "".join(reasons(row, "seed")) for name, row in grades(course).items()}
    assert listed.pop("own") == listed.pop("kept") == ""
    assert "default" in listed["zero"]
    assert "public solution" in listed["public"]
    assert f"drew {OWNER[2]}" in listed["borrowed"]
    assert all(listed.values())


def test_outside_a_course_the_default_seed_is_accepted_if_nobody_drew_one(course):
    Path("course.toml").unlink()
    hand_in(course, "ada", 0)
    assert not grades(course)["ada"].review
    hand_in(course, "bo", OWNER[0])
    assert reasons(grades(course)["ada"], "seed")


def test_seeds_that_were_handed_out_are_accepted_but_not_the_solutions(course):
    hand_in(course, "ada", 4711)
    hand_in(course, "bo", 6)
    ada, bo = grades(course, "--seed", "each").values()
    assert not reasons(ada, "seed")
    assert reasons(bo, "public solution")


def test_the_tables_and_the_report_show_each_variant(course):
    hints = {"incident_repair": 2, "incident_evidence": 1, "total": 2}
    hand_in(course, "ada", MOUNT[0], receipt=Receipt(hints=hints))
    hand_in(course, "bo", MOUNT[1], unmet=[OLD_GOAL])
    hand_in(course, "cy", OWNER[0], receipt=Receipt(hints={}))
    grades(course)
    table = rows(Path("grades/grades.csv"))
    assert list(table[0])[-3:] == ["variant", "incident_points", "incident_hints"]
    assert [list(row.values())[-3:] for row in table] == [
        ["volumes-mount-point", "4", "3"],
        ["volumes-mount-point", "1", ""],
        ["volumes-owner", "4", "0"],
    ]
    report = text(parse(Path("grades/exercise-report.html").read_text()))
    assert "volumes-mount-point 2 2.5 of 4 3 (for 1 of them) volumes-owner 1 4 of 4 0" in report
    course.labkit("gradebook", "report", "--anonymous", "grades")
    assert "volumes-owner" not in Path("class-report.html").read_text()


@pytest.mark.parametrize("folder", sorted((builtin_course() / "exercises").glob("[0-9]*")))
def test_an_incidents_cells_are_those_of_its_two_checks(folder):
    exercise = Exercise.load(folder)
    source = (folder / "checks.py").read_text()
    expected = {}
    for check, name in re.findall(r'def (\w+)\(.*\n.*incident\.judge_\w+\(world, "(.*)"', source):
        expected.setdefault(name, []).append(check)
    cells = incident_cells(exercise.notebook)
    assert expected == {n: [c.name for c in exercise.checks if c.cell in cells[n]] for n in cells}


def test_earlier_work_that_fails_only_a_newer_goal_is_listed_with_that_goal(course):
    hand_in(course, "bare", MOUNT[0], unmet=[NEW_GOAL])
    hand_in(
        course,
        "packed",
        MOUNT[1],
        unmet=[NEW_GOAL],
        receipt=Receipt(4, 4, judged_by=JudgedBy(labkit="0.8.0")),
    )
    hand_in(course, "new", MOUNT[2], unmet=[NEW_GOAL], saved=variant_of(MOUNT[2]))
    hand_in(course, "wrong", MOUNT[3], unmet=[NEW_GOAL, OLD_GOAL])
    results = grades(course)
    assert {row.checks_score for row in results.values()} == {1}
    for row, seed in zip((results["bare"], results["packed"]), MOUNT, strict=False):
        [reason] = row.review
        assert reason.startswith("earns less than with labkit 0.8.0")
        assert f"“{drill_of('volumes', seed).values['app']} reads its orders”" in reason
        assert (row.saved_score, row.evidence) == (4, {})
    assert results["new"].review == results["wrong"].review == []


def as_stored_by_0_9_0(room, **changes):
    """Leave only the results in the directory, as 0.9.0 stored them. Return the last `work`."""
    facts = GradeDirectory(Path("grades")).record.facts
    results = {fact.student: fact.result for fact in facts if isinstance(fact, Replay)}
    shutil.rmtree("grades")
    Path("grades/grader").mkdir(parents=True)
    for submission in find_submissions(Path("handed-in"), Exercise.load(room.exercise)):
        [work] = earlier_work_digests(submission) - {work_digest(submission)}
        stored = asdict(results[submission.student]) | {"work": work} | changes
        for key in ("judged_by", "version", "correction", "incidents", "quoted_share"):
            del stored[key]
        stored["review"] = list(map(str, stored["review"]))
        Path(f"grades/grader/{submission.student}.json").write_text(json.dumps(stored))
    return work


def test_a_regrade_in_place_never_lowers_a_mark_of_the_release_silently(course):
    hand_in(course, "ada", MOUNT[0], unmet=[OLD_GOAL])
    grades(course)
    as_stored_by_0_9_0(course, score=4)
    ada = grades(course)["ada"]
    assert (ada.score, ada.variants, ada.review) == (4, ["volumes-mount-point"], [])
    for _ in range(2):
        ada = grades(course, "--no-resume")["ada"]
        assert (ada.score, ada.saved_score) == (1, 4)
        assert ada.review == [
            "the same files got 4 before; labkit was upgraded from 0.9.0 or earlier"
        ]


@pytest.mark.parametrize("was_decided", [False, True])
def test_a_fall_that_was_decided_with_0_9_0_stays_decided(course, was_decided):
    hand_in(course, "ada", MOUNT[0], unmet=[OLD_GOAL])
    grades(course)
    work = as_stored_by_0_9_0(course, earlier_score=4)
    reviewed = ["earns less than with labkit 0.8.0, which gave 4 to the same files"]
    marks = {"ada": {"work": work, "reviewed": reviewed}} if was_decided else {}
    Path("grades/marks.json").write_text(json.dumps(marks))
    expected = (
        [] if was_decided else ["the same files got 4 before; labkit was upgraded from 0.8.0"]
    )
    assert grades()["ada"].review == grades(course)["ada"].review == expected


def test_a_goal_that_the_next_release_adds_is_held_against_no_earlier_work(course, monkeypatch):
    """1.0.0 added a goal, and 0.10.0 comes after 0.9.0 although its text sorts before it."""
    next_goal = Goal("<app> keeps its orders", "", bool, added_after="0.10.0")
    goals = [NEW_GOAL, next_goal]
    monkeypatch.setattr(Drill, "requirements", property(lambda d: [d.faults[0].breaks, *goals]))
    hand_in(course, "bare", MOUNT[0], unmet=[next_goal], saved=variant_of(MOUNT[0]))
    hand_in(course, "both", MOUNT[1], unmet=goals, saved=variant_of(MOUNT[1]))
    for seed, release in zip(OWNER, ("0.9.0", "0.10.0", "1.0.0"), strict=False):
        receipt = Receipt(judged_by=JudgedBy(labkit=release))
        hand_in(course, release, seed, unmet=[next_goal], receipt=receipt)
    results = grades(course)
    assert {row.checks_score for row in results.values()} == {1}
    assert results["1.0.0"].review == results["both"].review == []
    for student, release in {"bare": "0.9.0", "0.9.0": "0.9.0", "0.10.0": "0.10.0"}.items():
        [reason] = results[student].review
        assert reason.kind == ReasonKind.EARLIER_MARK
        assert reason.startswith(f"earns less than with labkit {release},")
        assert "keeps its orders" in reason
        assert results[student].saved_score == 4


def marking_pages():
    directory = GradeDirectory(Path("grades"))
    with opened() as instructor:
        return {
            ", ".join(row.student for row in group.rows): instructor.get(
                f"answers/{group.key}"
            ).text
            for group in answer_groups(directory.grades())[ANSWER_ID]
        }


def test_one_text_for_two_faults_is_marked_separately_and_listed(course):
    for student, seed in {"ada": MOUNT[0], "bo": MOUNT[1], "cy": OWNER[0]}.items():
        hand_in(course, student, seed, answer=OWN_WORDS)
    hand_in(course, "di", OWNER[1])
    hand_in(course, "ed", MOUNT[2])
    results = grades(course)
    assert "unlike cy (volumes-owner)" in reasons(results["ada"], "different fault")[0]
    assert reasons(results["cy"], "different fault")
    assert not results["di"].review
    pages = marking_pages()
    assert sorted(pages) == ["ada, bo", "cy", "di, ed"]
    assert "Variant: volumes-owner" in pages["cy"]
    assert "Variant: volumes-owner" not in pages["ada, bo"]
    with opened() as instructor:
        [group] = answer_groups([results["cy"]])[ANSWER_ID]
        instructor.get(f"answers/{group.key}").press("Save", points="2")
    assert [grades()[name].written[0].score for name in ("ada", "bo", "cy")] == [None, None, 2]


def test_a_pasted_debrief_or_hint_is_listed_but_not_a_quoted_command(course):
    own, other = drill_of("volumes", MOUNT[0]), drill_of("volumes", OWNER[3])
    hand_in(course, "debrief", MOUNT[0], answer=f"I think: {debrief('volumes', own)}")
    hand_in(course, "hint", MOUNT[1], answer=hint_texts("volumes", own)[1])
    hand_in(course, "classmate", MOUNT[2], answer=debrief("volumes", other).upper())
    hand_in(course, "own", MOUNT[3], answer=f"{OWN_WORDS} {evidence_of(own).command}")
    listed = [name for name, row in grades(course).items() if reasons(row, "debrief or hints")]
    assert listed == ["classmate", "debrief", "hint"]
    assert "from the incident's debrief or hints" in marking_pages()["debrief"]


def test_the_question_of_the_release_and_its_stored_mark_still_count(course):
    hand_in(course, "ada", MOUNT[0], answer=OWN_WORDS, is_old=True)
    hand_in(course, "bo", MOUNT[1], is_old=True)
    hand_in(course, "cy", MOUNT[2], answer="Other words.")
    assert grades(course)["bo"].written[0].text == ""
    as_stored_by_0_9_0(course)
    entry = {"points": 1.5, "comment": "", "digest": "0166fee6ac84c6a67e00255e"}
    Path("grades/written-marks.json").write_text(json.dumps({ANSWER_ID: {"ada": entry}}))
    assert grades()["ada"].score == grades(course)["ada"].score == 5.5
    pages = marking_pages()
    assert CAUSE_QUESTION in pages["ada"]
    assert "What to look for" not in pages["ada"]
    assert "What to look for" in pages["cy"]


def test_give_0_decides_a_case_whole(course):
    Path("handed-in/Ada Quill_1_assignsubmission_file").mkdir(parents=True)
    Path(f"handed-in/Ada Quill_1_assignsubmission_file/{NAME}.ipynb").write_text("a wrong upload")
    [row] = grades(course).values()
    with opened() as instructor:
        instructor.get("cases").press("Give 0")
    for options in ((), ("--no-resume",)):
        [row] = grades(course, *options).values()
        assert (row.score, row.max, row.unmarked, row.review) == (0, 6, 0, [])
        assert not answer_groups([row])
    Path("sheet.csv").write_text(MOODLE.format("", "", ""))
    course.labkit("gradebook", "fill", "grades", "sheet.csv")
    assert "1 marks entered" in course.out
    course.labkit("gradebook", "mark", "grades", row.student, 3)
    assert grades()[row.student].unmarked == 1


def test_0_for_the_checks_leaves_the_written_answer_to_be_marked(course):
    hand_in(course, "ada", MOUNT[0], answer=OWN_WORDS)
    grades(course)
    course.labkit("gradebook", "mark", "grades", "ada", 0)
    assert grades()["ada"].unmarked == 1


def test_the_students_of_a_withdrawn_variant_are_named_and_undecided(course, monkeypatch):
    hand_in(course, "ada", MOUNT[0], saved=variant_of(MOUNT[0]), unmet=[OLD_GOAL])
    hand_in(course, "bo", OWNER[0], saved=variant_of(OWNER[0]))
    hand_in(course, "cy", MOUNT[1])  # it records no variant
    monkeypatch.setattr(variants, "read_withdrawn", lambda _: {"volumes-mount-point": "Faulty."})
    results = grades(course)
    assert "2 had a withdrawn variant, and need your decision: ada, cy" in course.out
    assert results["ada"].review == ["had the variant volumes-mount-point, which is withdrawn"]
    assert [row.is_undecided for row in results.values()] == [True, False, True]
    assert [row.checks_score for row in results.values()] == [1, 4, 4]

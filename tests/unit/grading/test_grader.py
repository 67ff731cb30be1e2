"""From a submission to its result, by the rules in docs/grading.md."""

import json
import sys
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from labkit.base.errors import InvalidParameter, Unavailable
from labkit.client.selection import Selection
from labkit.grading import runner
from labkit.grading.reports.output_files import OutputFiles
from labkit.grading.review_reason import ReasonKind
from labkit.grading.runner import Cancelled, open_grader
from labkit.grading.submissions.attempts import Submission
from labkit.grading.submissions.receipt import Receipt
from labkit.lessons.checks.report import MIME_TYPE
from labkit.lessons.checks.state.world import World
from labkit.lessons.recording.cell_source import heading
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.notebook_file import Attachment
from labkit.records.labs.incident_records import VariantRecord
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import SOLVED, InProcessLab, submission, tiny_grader


@pytest.fixture
def grader(tmp_path):
    return tiny_grader(tmp_path)


def stream(name, text):
    return {"output_type": "stream", "name": name, "text": text}


def display(data):
    return {"output_type": "display_data", "data": data, "metadata": {}}


def showing(*outputs):
    """Return a cell that has these outputs when it is replayed."""
    return f"outcome.outputs = {list(outputs)!r}"


def saved(source, *outputs):
    """Return a cell that was saved with these outputs."""
    return {**tiny.cell(source), "outputs": outputs}


def test_a_solution_gets_all_points_in_one_lab_that_is_removed(grader):
    result = grader.grade(submission(SOLVED))
    assert (result.status, result.score, result.review, result.troubles) == ("ok", 5, [], [])
    assert [lab.is_closed for lab in grader.factory.opened] == [True]


def test_with_files_only_the_instructors_notebook_runs_and_not_the_students(grader):
    grader.exercise = replace(grader.exercise, files_only=True)
    files = (Attachment("project/app.py", b"print()"),)
    result = grader.grade(submission(SOLVED, attachments=files))
    assert (result.status, result.score) == ("partial", 0)
    assert [file.path for file in grader.factory.opened[0].attachments] == ["project/app.py"]


def test_the_best_check_counts_so_cleaning_up_costs_nothing(grader):
    assert grader.grade(submission(SOLVED, "check()", "lab.answers.clear()")).score == 5


def test_the_report_quotes_answer_cells_and_hides_the_graders_paths(grader):
    source = f"record('sum', 1); record('words', [{sys.prefix!r}])"
    result = grader.grade(submission(tiny.cell(source, "words", solution=True)))
    assert (result.status, result.score, result.quotes) == ("partial", 1, {"words": source})
    assert [entry["hidden"] for entry in result.report["checks"]] == [False, False, True]
    assert sys.prefix == "/usr" or sys.prefix not in json.dumps(result.report)


@pytest.mark.parametrize(("is_missing", "status"), [(True, "missing"), (False, "unreadable")])
def test_a_student_without_a_notebook_is_listed_without_a_score(grader, is_missing, status):
    result = grader.grade(Submission("ada", "", "", b"", None, "why", is_missing=is_missing))
    assert (result.score, result.review) == (None, [f"{status}: why"])


def test_a_blank_notebook_gets_zero_and_an_unmet_need_no_score(grader):
    blank = grader.grade(submission("# nothing"))
    unmet = replace(grader, unmet_needs=("memory", "pids")).grade(submission(SOLVED))
    assert [(r.status, r.score, r.reason) for r in (blank, unmet)] == [
        ("blank", 0, "no code was written"),
        ("not-gradable-here", None, "this machine cannot enforce: memory, pids"),
    ]
    assert grader.factory.opened == []


@pytest.mark.parametrize("error", [Unavailable("no lab"), RuntimeError("no lab")])
def test_a_failure_of_the_grader_costs_the_student_nothing(grader, error):
    def fail(*_, **__):
        raise error

    grader.factory.open = fail
    result = grader.grade(submission(SOLVED))
    assert (result.status, result.score) == ("not-gradable-here", None)
    assert "no lab" in result.review[0]


def test_an_interrupted_run_has_no_result(grader):
    grader.cancelled = lambda: True
    with pytest.raises(Cancelled):
        grader.grade(submission("outcome.ending = 'cancelled'"))


@pytest.mark.parametrize(("source", "is_reviewed"), [(SOLVED, False), (tiny.SUM, True)])
def test_an_edited_given_file_is_noted_and_reviewed_if_points_were_lost(
    grader, source, is_reviewed
):
    result = grader.grade(submission(source, discarded=("app.py",)))
    assert "app.py was edited" in result.notes[0]
    assert result.review == result.notes * is_reviewed
    assert [reason.kind for reason in result.review] == [ReasonKind.FILES] * is_reviewed


def test_identical_code_and_cgroups_that_remain_are_reviewed(grader):
    grader.factory.stuck_cgroups = ["/sys/fs/cgroup/pids/1"]
    twins, cgroups = grader.grade(submission(SOLVED, twins=("bob",))).review
    assert "as: bob" in twins
    assert "could not be removed" in cgroups


def seeded(seed, *cells, **fields):
    return submission(tiny.cell(f"seed = {seed}", tags=["parameters"]), *cells, **fields)


@pytest.mark.parametrize(("option", "expected"), [(None, 11), (4, 4)])
def test_a_notebook_runs_with_its_own_seed_unless_one_is_given(grader, option, expected):
    grader.seed = option
    assert grader.grade(seeded(11, SOLVED)).score == 5
    assert grader.factory.opened[0].names["seed"] == expected


@pytest.mark.parametrize(
    ("seed", "twins", "reason"),
    [(11, (), None), (3, (), "no seed of its own"), (11, ("bob",), "the same seed, 11, as: bob")],
)
def test_with_a_seed_each_a_default_or_shared_seed_is_reviewed(grader, seed, twins, reason):
    grader.seeds_differ = True
    review = grader.grade(seeded(seed, SOLVED, seed_twins=twins)).review
    assert [reason in line for line in review] == [True] * bool(reason)


ERROR = {"output_type": "error", "ename": "KeyError", "evalue": "'port'", "traceback": []}


@pytest.mark.parametrize(
    ("source", "text"),
    [
        (showing(stream("stdout", "before\n"), ERROR), "KeyError: 'port'\nbefore"),
        ("outcome.exit_code = 3", "a command failed with exit code 3"),
        (
            showing(
                stream("stderr", "No such "),
                stream("stdout", "pulling"),
                stream("stderr", "image"),
                display({"text/plain": "exit code 125"}),
            ),
            "a command failed with exit code 125\nNo such image",
        ),
    ],
    ids=["exception", "shell-command", "magic"],
)
def test_the_report_has_what_a_failed_cell_printed(grader, source, text):
    [trouble] = grader.grade(seeded(3, source, SOLVED)).troubles
    assert (trouble["cell"], trouble["error"]) == (2, text)
    assert source.startswith(trouble["source"].removesuffix("…"))


def test_an_internal_error_of_the_lab_is_no_mark(grader):
    failure = showing(stream("stderr", "internal error in request 4"), ERROR)
    assert grader.grade(submission(failure, tiny.SUM)).score == 3  # any cell can print that
    grader.factory.api.routes["/v1/internal-errors"] = 1
    assert grader.grade(submission(failure, tiny.SUM)).score is None


def test_a_slow_cell_is_a_timeout_that_runs_again_and_is_reviewed(grader):
    result = grader.grade(submission("outcome.is_interrupted = True", tiny.SUM, twins=("bob",)))
    assert (result.status, result.score, len(grader.factory.opened)) == ("timeout", 3, 2)
    assert result.review[0].startswith("timeout: ")
    assert result.reason.endswith("cell 1")


def test_exit_names_its_cell_and_the_cells_that_did_not_run(grader):
    result = grader.grade(submission("outcome.ending = 'left'", SOLVED))
    assert result.status == "killed"
    assert result.reason.startswith("cell 1 ends the notebook with exit; 1 later")


def test_reading_a_private_directory_is_forbidden_whatever_the_checks_give(grader, tmp_path):
    grader.private = (tmp_path,)
    result = grader.grade(submission(SOLVED, f"lab.trips.append(('path', '{tmp_path}/bob'))"))
    assert (result.status, result.score) == ("forbidden", None)


def test_dropped_output_and_redefined_names_are_noted(grader):
    cells = ("outcome.dropped_bytes = 2000", "def expect(): pass\nWorld = lab.run_all = port = 1")
    dropped, *redefined = grader.grade(submission(*cells)).notes
    assert dropped.startswith("cell 1 printed 2,000 bytes more")
    assert [note.split()[3] for note in redefined] == ["World;", "expect;", "run_all;"]


def test_a_mark_below_the_saved_check_is_reviewed_with_the_cell_that_differs(grader):
    report = display({MIME_TYPE: {"exercise": tiny.NAME, "score": 4}})
    cells = (saved(tiny.SUM, stream("stdout", "recorded")), saved(showing(report), report))
    result = grader.grade(submission(*cells))
    assert (result.score, result.saved_score) == (3, 5)
    assert "cell 1 has another output" in result.review[0]
    assert len(grader.factory.opened) == 2


@pytest.mark.parametrize(
    ("is_corrected", "kind", "runs"),
    [(False, ReasonKind.MISMATCH, 2), (True, ReasonKind.EARLIER_MARK, 1)],
)
def test_a_mark_below_the_receipt_is_tried_again_unless_the_checks_were_corrected(
    grader, is_corrected, kind, runs
):
    record = JudgedBy(1, "0" * 16, "0.10.0") if is_corrected else grader.exercise.judged_by
    result = grader.grade(submission(tiny.SUM, receipt=Receipt(4, 4, judged_by=record)))
    assert (result.score, result.saved_score, len(grader.factory.opened)) == (3, 5, runs)
    assert [reason.kind for reason in result.review] == [kind]


def test_only_the_first_run_skips_the_waits_that_hand_in_has_made(grader, monkeypatch):
    receipts = []
    monkeypatch.setattr(
        runner.Judge, "_matches_receipt", lambda judge: receipts.append(judge.receipt_score)
    )
    grader.grade(submission(tiny.SUM, receipt=Receipt(3, 4)))
    assert receipts == [3, None]


def test_a_wrong_answer_is_replayed_once(grader):
    assert (grader.grade(submission("x = 1")).score, len(grader.factory.opened)) == (0, 1)


def test_the_checks_get_the_release_and_the_variant_that_the_work_records(grader, monkeypatch):
    variant = VariantRecord(3, "volumes-owner", 7)
    monkeypatch.setattr(runner, "incident_names", lambda _: ["volumes"])
    monkeypatch.setattr(InProcessLab, "world", worlds := MagicMock(return_value=World(None)))
    receipt = Receipt(judged_by=JudgedBy(labkit="0.8.0"))
    grader.grade(submission(SOLVED, receipt=receipt, variants={"volumes": variant}))
    assert worlds.call_args.kwargs["variants"] == {"volumes": variant}
    assert worlds.return_value.release == "0.8.0"


@pytest.mark.parametrize("has_records", [False, True])
def test_a_pasted_id_is_replaced_by_the_replays(grader, has_records):
    theirs, ours = "a" * 12, "b" * 12
    record = {"text": theirs, "id": theirs, "kind": "network", "name": "n", "group": "", "rank": 0}
    output = stream("stdout", theirs)
    if has_records:
        output = {"metadata": {"labkit": {"pasted": [record]}}}
    activity = {"nodes": {}, "has_swarm": False, "has_kubernetes": False}
    grader.factory.api.routes["/v1/activity"] = activity
    grader.factory.docker.routes |= {
        "/containers/json": [],
        "/volumes": {"Volumes": []},
        "/networks": [{"Id": ours, "Name": "n"}],
    }
    grader.grade(submission(saved(showing(stream("stdout", ours)), output), f"used = '{theirs}'"))
    assert grader.factory.opened[0].names["used"] == ours


def with_a_container(grader, monkeypatch, slowdown):
    monkeypatch.setattr(runner.SlowdownMeter, "factor", lambda _: slowdown)
    container = {"id": "c1", "name": "web", "is_starting": False, "health": ""}
    clusters = dict.fromkeys(("has_swarm", "has_raft", "has_kubernetes"), False)
    observations = iter([[container]])
    grader.factory.api.routes["/v1/activity"] = lambda _: {
        **clusters,
        "containers": next(observations, []),
        "last_fault": None,
    }
    grader.exercise = replace(grader.exercise, lab=True)


def test_a_loss_on_an_idle_machine_gets_one_run(grader, monkeypatch):
    with_a_container(grader, monkeypatch, slowdown=1)
    assert (grader.grade(submission(tiny.SUM)).score, len(grader.factory.opened)) == (3, 1)


def test_a_loss_on_a_busy_machine_gets_a_second_run_and_both_are_saved(
    grader, tmp_path, monkeypatch
):
    with_a_container(grader, monkeypatch, slowdown=9)
    out = tmp_path / "out"
    grader.executed, grader.products = out, OutputFiles(out)
    result = grader.grade(submission(f"if len(lab.labs.opened) > 1: {tiny.SUM}"))
    assert result.score == 3
    assert "depends on timing" in result.review[0]
    for path in (out / "ada.ipynb", out / "second-runs/ada.ipynb"):
        assert path.stat().st_mode & 0o777 == 0o600
        assert len(json.loads(path.read_text())["cells"]) == 2
        assert grader.products.place(path) == path  # not taken for a file edited by hand


def test_the_executed_notebook_is_replaced_only_when_the_replay_has_ended(grader, tmp_path):
    out = tmp_path / "out"
    grader.executed, grader.products = out, OutputFiles(out)
    look = (
        f"import pathlib; lab.seen = [p.read_text() for p in pathlib.Path('{out}').glob('*.ipynb')]"
    )
    grader.grade(submission(look))
    first = (out / "ada.ipynb").read_text()
    grader.grade(submission(look, tiny.SUM))
    # A grader that is killed during a cell leaves what that cell saw.
    assert [lab.seen for lab in grader.factory.opened] == [[], [first]]
    assert (out / "ada.ipynb").read_text() != first
    assert not grader.products.changed


@pytest.mark.parametrize(("slowdown", "turn"), [(1, "shared"), (9, "exclusive")])
def test_a_second_run_has_the_students_files_and_after_a_slow_one_the_machine(
    grader, monkeypatch, slowdown, turn
):
    with_a_container(grader, monkeypatch, slowdown)
    grader.lock, files = MagicMock(), (Attachment("app.py", b"print()"),)
    grader.grade(submission(tiny.SUM, receipt=Receipt(4, 4), attachments=files))
    assert [name for name, *_ in grader.lock.method_calls] == ["shared", turn]
    assert [lab.attachments[0].path for lab in grader.factory.opened] == ["app.py"] * 2


@pytest.mark.parametrize(("pause_s", "score", "runs"), [(2, 5, 2), (0, 3, 1)])
def test_a_typed_command_that_came_too_early_gets_the_students_pause(
    grader, monkeypatch, pause_s, score, runs
):
    waits = grader.factory.waits = []
    monkeypatch.setattr("time.sleep", waits.append)
    typed = f"{heading('a', pause_s)}\nif lab.labs.waits: {tiny.WORDS}\nelse: outcome.exit_code = 1"
    result = grader.grade(submission(tiny.SUM, typed))
    assert (result.score, result.review, len(grader.factory.opened)) == (score, [], runs)
    assert sum(waits) == pause_s


def test_a_pause_is_no_reason_for_a_second_run_if_no_command_failed(grader):
    typed = f"{heading('a', 2)}\nprint('docker exec')"
    assert (grader.grade(submission(tiny.SUM, typed)).score, len(grader.factory.opened)) == (3, 1)


def test_no_grader_opens_without_papermill(grader, monkeypatch):
    monkeypatch.setattr("importlib.util.find_spec", lambda _: None)
    with (
        pytest.raises(InvalidParameter, match="papermill"),
        open_grader(grader.exercise, Selection.from_environment()),
    ):
        pass

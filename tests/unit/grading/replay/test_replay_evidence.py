"""The evidence for a mark below a saved `%check` (docs/grading.md), from nbformat 4 outputs."""

import json

import pytest

from labkit.grading.replay.difference import first_difference
from labkit.grading.replay.saved_outputs import (
    SavedCheck,
    saved_checks,
    saved_ids,
    saved_texts,
)
from labkit.grading.replay.second_run import (
    better_run,
    compare_with_saved,
    could_be_timing,
)
from labkit.grading.reports.result import Result
from labkit.lessons.checks.report import MIME_TYPE
from labkit.records.course.notebook_file import parse_notebook

ERROR = {"ename": "KeyError", "evalue": "'port'"}


def notebook(*outputs):
    """Return a notebook with a cell for each output."""
    cells = [
        {"cell_type": "code", "source": [f"cell {number}"], "outputs": [output]}
        for number, output in enumerate(outputs, 1)
    ]
    return parse_notebook(json.dumps({"cells": cells}).encode())


def text(value):
    return {"text": value}


def test_a_saved_check_has_its_scores_images_and_warnings():
    report = {
        "exercise": "07",
        "score": 3,
        "images": {"busybox": "sha256:a"},
        "checks": [{"name": "web_runs", "score": 3}, {"name": "damaged", "score": "3"}],
        "unsaved": [
            {"reason": "it ran in a terminal", "code": "docker start web", "objects": ["web"]}
        ],
    }
    assert saved_checks(notebook({"data": {MIME_TYPE: report}}), "07") == [
        SavedCheck(
            3,
            {"busybox": "sha256:a"},
            {"web_runs": 3},
            ("it ran in a terminal: docker start web",),
            {"it ran in a terminal: docker start web": ("web",)},
        )
    ]


def test_pasted_ids_are_read_from_output_metadata_and_from_saved_checks():
    in_metadata = {"metadata": {"labkit": {"pasted": [{"text": "a"}]}}}
    in_check = {"data": {MIME_TYPE: {"pasted": [{"text": "b"}]}}}
    assert saved_ids(notebook(in_metadata, in_check)) == [{"text": "a"}, {"text": "b"}]
    assert saved_ids(notebook(text("saved by 0.2.0"))) is None


def test_the_saved_text_is_that_of_streams_and_of_plain_results():
    saved = notebook(text(["a\n", "b\n"]), {"data": {"text/plain": "42", "text/html": "<b>"}})
    assert saved_texts(saved) == {"cell 1": ["a\nb\n"], "cell 2": ["42\n"]}


@pytest.mark.parametrize(
    ("replayed", "expected"),
    [
        ([text("web"), text("web")], []),
        ([text("Unable to find image\nweb 3f2a 5 seconds"), text("web")], []),
        ([{"data": {MIME_TYPE: {}}}, text("web")], []),
        ([text("… 263,292 more bytes of output were not kept"), text("web")], []),
        ([text("db"), text("db")], [(1, False)]),
        ([text("db"), ERROR], [(1, False), (2, True)]),
        ([text("web\nexit code 1"), ERROR], [(1, True)]),
    ],
)
def test_the_evidence_is_the_first_difference_and_the_first_failure(replayed, expected):
    outputs = [(number, [output]) for number, output in enumerate(replayed, 1)]
    cells = first_difference(notebook(text("web"), text("web")), outputs)["cells"]
    assert [(cell["cell"], cell["is_failure"]) for cell in cells] == expected


@pytest.mark.parametrize(
    ("saved", "replay", "differs"),
    [
        ("north Ready\nubuntu Leader", "lab Leader\nnorth Ready", False),
        ("north Ready\npc-12 Leader", "lab Leader\nnorth Ready", False),
        ("north Ready\nubuntu Leader", "lab Leader\nnorth Down", True),
        ("north Ready\npc-12 Leader", "lab Leader\nnorth Down", True),
        ("web Up\ndb Exited", "web Exited\ndb Up", True),
        ("web\noverall progress: 3 out of 4 tasks", "web", False),
    ],
)
def test_the_hostname_the_order_of_rows_and_progress_are_no_difference(saved, replay, differs):
    cells = first_difference(notebook(text(saved)), [(1, [text(replay)])])["cells"]
    assert bool(cells) == differs


def run(visible=1, hidden=2, status="partial"):
    checks = [
        {"name": "web_runs", "title": "web runs", "score": visible, "max": 3, "hidden": False},
        {"name": "is_safe", "title": "it is safe", "score": hidden, "max": 2, "hidden": True},
    ]
    return Result(
        student="ada",
        exercise="07",
        status=status,
        reason="",
        score=visible + hidden,
        max=5,
        attempt="",
        seconds=0,
        fingerprint="",
        report={"checks": checks},
    )


def test_the_review_names_the_check_the_cell_and_the_warning_that_applies():
    result = run()
    result.evidence = {"cells": [{"cell": 4, "is_failure": True}]}
    warnings = {"about something else": ("db", "we"), "it ran in a terminal": ("web",)}
    compare_with_saved(result, [SavedCheck(3, {}, {"web_runs": 3}, tuple(warnings), warnings)])
    (figures,) = result.notes
    assert result.review[0].split("; ") == [
        figures,
        "“web runs” gives 1, not 3",
        "cell 4 fails only in the replay",
        "the lab recorded work outside the notebook: it ran in a terminal",
    ]
    assert (result.score, result.saved_score) == (3, 5)


def test_a_mark_that_equals_the_saved_check_needs_no_evidence():
    result = run()
    result.evidence = {"cells": [{"cell": 4, "is_failure": False}]}
    compare_with_saved(result, [SavedCheck(1, {})])
    assert (result.review, result.evidence, result.saved_score) == ([], {}, None)


@pytest.mark.parametrize(("hidden", "runs_again"), [(2, False), (0, True)])
def test_a_saved_check_cannot_explain_a_loss_in_a_hidden_check(hidden, runs_again):
    assert could_be_timing(run(hidden=hidden), [SavedCheck(1, {})], was_active=True) == runs_again


def test_runs_with_equal_totals_from_other_checks_are_reviewed_and_the_student_is_told():
    result = better_run(run(1, 2), run(3, 0))
    assert "depends on timing" in result.review[0]
    assert result.notes == result.review


def test_a_second_run_counts_if_the_first_has_no_mark_or_it_is_forbidden():
    assert better_run(run(status="not-gradable-here"), run(0, 0)).score == 0
    assert better_run(run(), run(status="forbidden")).status == "forbidden"


def test_the_evidence_shows_both_outputs():
    (cell,) = first_difference(notebook(text("web")), [(1, [ERROR])])["cells"]
    assert (cell["source"], cell["saved"], cell["replay"]) == ("cell 1", "web", "KeyError: 'port'")


@pytest.mark.parametrize(("execution_count", "blamed"), [(None, []), (4, [2])])
def test_a_cell_that_the_student_never_ran_is_not_blamed(execution_count, blamed):
    cells = [
        {"cell_type": "code", "source": "%docker ps", "outputs": [text("web")]},
        {"cell_type": "code", "source": "%docker build .", "execution_count": execution_count},
    ]
    saved = parse_notebook(json.dumps({"cells": cells}).encode())
    evidence = first_difference(saved, [(1, [text("web")]), (2, [ERROR])])
    assert [cell["cell"] for cell in evidence["cells"]] == blamed

"""A replay is compared with what the student saw, and with a second run."""

from __future__ import annotations

import json
import threading

import pytest

from labkit.grading.handin.comparison import describe_rehearsal
from labkit.grading.replay.exclusive import RunLock
from labkit.grading.replay.saved_outputs import SavedCheck, saved_checks
from labkit.grading.replay.second_run import (
    better_run,
    compare_with_saved,
    could_be_timing,
)
from labkit.grading.replay.upgrade_pasted_ids import PastedIds
from labkit.grading.reports.result import Result
from labkit.grading.reports.student_view import student_view
from labkit.lessons.checks.report import MIME_TYPE
from labkit.records.course.notebook_file import parse_notebook


def run(score, status="partial"):
    entry = {"title": "web", "score": score, "max": 10, "hidden": False, "state": "partial"}
    checks = [{**entry, "losses": []}]
    report = {"score": score, "max": 10, "checks": checks, "images": {"busybox": "sha256:b"}}
    return Result(
        student="ada",
        exercise="07",
        status=status,
        reason="",
        score=score,
        max=10,
        attempt="",
        seconds=0,
        fingerprint="",
        report=report,
    )


def test_only_well_formed_results_of_this_exercise_are_read():
    reports = [{"exercise": "07", "score": score} for score in (7, "9", float("nan"), 10**400)]
    outputs = [{"data": {MIME_TYPE: r}} for r in (*reports, {"exercise": "08", "score": 9}, [])]
    notebook = parse_notebook(json.dumps({"cells": [{"outputs": [*outputs, 1]}, 2]}).encode())
    assert saved_checks(notebook, "07") == [SavedCheck(7, {})]


def test_a_mark_below_the_saved_check_is_reviewed_with_both_figures_and_images():
    result = run(7)
    compare_with_saved(result, [SavedCheck(10, {"busybox": "sha256:a"})])
    (reason,) = result.review
    assert all(text in reason for text in ("shows 10", "give 7", "sha256:a", "sha256:b"))
    assert result.score == 7


@pytest.mark.parametrize(
    ("result", "saved", "was_active", "expected"),
    [
        (run(10, "ok"), None, True, False),
        (run(7), None, True, True),
        (run(7), None, False, False),
        (run(7), 7, True, False),
        (run(7), 10, False, True),
        (run(7, "timeout"), 7, False, True),
        (run(7, "forbidden"), 10, True, False),
    ],
)
def test_only_losses_that_could_be_due_to_timing_are_rerun(result, saved, was_active, expected):
    checks = [] if saved is None else [SavedCheck(saved, {})]
    assert could_be_timing(result, checks, was_active=was_active) == expected


def test_runs_that_differ_give_the_higher_mark_and_go_to_review():
    assert better_run(run(7), run(7)).review == []
    for first, second in ((5, 10), (10, 5)):
        result = better_run(run(first), run(second))
        assert result.score == 10
        assert f"{first} in the first run, {second} in a second" in result.review[0]


def test_an_exclusive_run_starts_after_the_shared_ones_end():
    lock, order = RunLock(), []

    def second_run():
        with lock.exclusive():
            order.append("exclusive")

    thread = threading.Thread(target=second_run)
    with lock.shared():
        thread.start()
        thread.join(0.05)
        order.append("shared")
    thread.join()
    assert order == ["shared", "exclusive"]


def test_a_rehearsal_names_the_checks_that_differ():
    view = student_view(run(7), "")
    assert "≠ web: 7 of 10, but 10 of 10 in your lab" in describe_rehearsal(view, run(10).report)
    assert "the same in every check" in describe_rehearsal(view, run(7).report)
    assert "not compared" in describe_rehearsal(view, None)


A, B, C, D = (letter * 64 for letter in "abcd")


@pytest.mark.parametrize(
    ("saved", "replay", "pasted", "expected"),
    [
        (A, B, f"rm {A} {A[:12]} {A[:6]} {C}", f"rm {B} {B[:12]} {B[:6]} {C}"),
        (f"{A[:12]} 1s web\n{B[:12]} db", f"{D[:12]} db\n{C[:12]} 2s web", A[:12], C[:12]),
        (f"--token SWMTKN-1-a-b {A}", "--token SWMTKN-1-c-d " + A, "SWMTKN-1-a-b", "SWMTKN-1-c-d"),
        (f"{A}\n{C}", f"{B}\n{C}", f"{A} {C}", f"{B} {C}"),
        (f"{A}\n{B}", f"{C}\n{D}", A, A),
    ],
    ids=["prefix", "table", "token", "one-new", "ambiguous"],
)
def test_pasted_ids_are_mapped_when_the_output_identifies_them(saved, replay, pasted, expected):
    ids = PastedIds({"cell": [saved]})
    ids.learn("cell", replay)
    assert ids.rewrite(pasted) == expected


def test_a_word_of_the_given_cells_is_never_mapped():
    ids = PastedIds({"cell": ["summer".ljust(25, "0")]}, given_text="TIMETABLE: summer")
    ids.learn("cell", "winter".ljust(25, "0"))
    assert ids.rewrite("summer summer0") == "summer winter0"


def test_containers_in_a_bare_list_are_matched_by_their_order():
    listing = "%docker ps -q --filter name=shop"
    ids = PastedIds({listing: [f"{'a' * 12}\n{'b' * 12}\n{'c' * 12}\n"]})
    ids.learn(listing, f"{'1' * 12}\n{'2' * 12}\n")
    assert ids.rewrite(f"%docker kill {'b' * 12} {'a' * 6} {'c' * 12}") == (
        f"%docker kill {'2' * 12} {'1' * 6} {'c' * 12}"
    )

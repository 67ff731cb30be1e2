"""A replay that overtakes the self-check writes nothing, and gives the usual result."""

import json
from contextlib import closing
from dataclasses import replace

import pytest

from labkit.base.polling import wait_until
from labkit.grading.head_start import HeadStart
from labkit.grading.runner import Cancelled
from tests.lab.grading import tiny
from tests.unit.grading.fake_labs import SOLVED, submission, tiny_grader


@pytest.fixture
def grader(tmp_path):
    (tmp_path / "out").mkdir()
    return tiny_grader(tmp_path, executed=tmp_path / "out")


def has_answered(grader):
    return wait_until(lambda: any(lab.answers for lab in grader.factory.opened), 30)


@pytest.mark.parametrize("source", [SOLVED, tiny.SUM])
def test_an_early_replay_counts_once_the_self_check_has_passed(grader, source):
    work = submission(source)
    with closing(HeadStart(grader, [work])) as head_start:
        head_start.start()
        assert has_answered(grader)
        assert list(grader.executed.iterdir()) == []
        grader.images = {"busybox": "sha256:1"}
        head_start.confirm()
        early = head_start.grade(work)
        assert len(grader.factory.opened) == 1
        assert (grader.executed / "ada.ipynb").exists()
        usual = head_start.grade(submission(source))
    assert len(grader.factory.opened) == 2
    assert replace(early, seconds=0) == replace(usual, seconds=0)


@pytest.mark.parametrize("source", [SOLVED, tiny.SUM])
def test_after_a_failed_self_check_an_early_replay_leaves_nothing(grader, source):
    work = submission(source)
    with closing(HeadStart(grader, [work])) as head_start:
        head_start.start()
        assert has_answered(grader)
    assert [lab.is_closed for lab in grader.factory.opened] == [True]
    assert list(grader.executed.iterdir()) == []
    with pytest.raises(Cancelled):
        head_start.grade(work)


@pytest.mark.parametrize("tags", [[], ["parameters"]])
def test_the_same_cells_run_whether_or_not_papermill_records_them(grader, tags):
    work = submission("x = 1", " ", tiny.cell("seed = 7", tags=tags), "outcome.ok = False", SOLVED)
    results, sources = [], []
    for executed in (grader.executed, None):
        sources.append([])
        replay = replace(grader, executed=executed)
        replay.after_cell = lambda _shell, source: sources[-1].append(source)
        results.append(replace(replay.grade(work), seconds=0))
    assert sources[0] == sources[1]
    assert results[0] == results[1]
    assert len(json.loads((grader.executed / "ada.ipynb").read_text())["cells"]) == 6

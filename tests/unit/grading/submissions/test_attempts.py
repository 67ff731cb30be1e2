"""Which of a student's notebooks counts, and when a person must look (docs/grading.md)."""

import json

import pytest

from labkit.grading.submissions.attempts import CandidateFile, choose_submission
from tests.unit.grading.submissions.walls import NAME, OTHER_TEXTS, SOLUTION, notebook

NAMED = f"{NAME}.ipynb"
WORK, OTHER_WORK, UNTOUCHED = notebook(), notebook("other_work()"), notebook("# write here")
ONLY_CODE = notebook(texts=[], has_ids=False)
FOREIGN = notebook(texts=OTHER_TEXTS)


def choose(exercise, files):
    """Choose among files by path, which are given from the oldest to the newest."""
    candidates = [
        CandidateFile("ada", path, (age, path), NAME in path.split("/"), lambda data=data: data)
        for age, (path, data) in enumerate(files.items())
    ]
    return choose_submission("ada", candidates, exercise)


@pytest.mark.parametrize(
    ("files", "chosen", "doubt"),
    [
        ({NAMED: WORK, f"{NAME} (1).ipynb": OTHER_WORK}, f"{NAME} (1).ipynb", ""),
        ({f"a/{NAMED}": WORK, f"b/{NAMED}": WORK}, f"b/{NAMED}", ""),
        ({f"a/{NAMED}": WORK, f"b/{NAMED}": OTHER_WORK}, f"b/{NAMED}", "different students'"),
        ({f"a/{NAMED}": WORK, f"b/{NAMED}": UNTOUCHED}, f"a/{NAMED}", ""),
        ({NAMED: WORK, "copy.ipynb": WORK}, NAMED, ""),
        ({NAMED: WORK, "copy.ipynb": OTHER_WORK}, NAMED, "copy.ipynb is newer"),
        ({NAMED: UNTOUCHED, f"{NAME} (1).ipynb": b"{"}, NAMED, "(1).ipynb cannot be read"),
        ({NAMED: ONLY_CODE}, NAMED, "none of its cells"),
        ({f"{NAME}/walls.ipynb": ONLY_CODE}, f"{NAME}/walls.ipynb", "none of its cells"),
        ({NAMED: notebook(SOLUTION)}, NAMED, ""),
    ],
    ids=[
        "the newest",
        "the same work twice",
        "other work in another directory",
        "an untouched copy",
        "a copy",
        "newer work under another name",
        "damaged work beside an untouched copy",
        "only the name",
        "only the subject in the exercise's directory",
        "the solution",
    ],
)
def test_the_choice_is_listed_for_review_if_it_is_doubtful(exercise, files, chosen, doubt):
    submission = choose(exercise, files)
    assert (submission.label, submission.unreadable) == (chosen, "")
    assert [doubt in text for text in submission.doubts] == ([True] if doubt else [])


def test_cell_ids_alone_identify_a_notebook_only_with_a_doubt(exercise):
    submission = choose(exercise, {"mine.ipynb": notebook(texts=["Done.", "Done."])})
    assert "cell IDs, but not its name or texts" in submission.doubts[0]


def test_the_student_is_told_of_another_name_and_of_a_damaged_file(exercise):
    renamed, skipped = choose(exercise, {"mine.ipynb": WORK, NAMED: b"{"}).notes
    assert "the file is called mine.ipynb" in renamed
    assert skipped.startswith(f"{NAMED} cannot be read")


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({NAMED: FOREIGN}, f"does not belong to {NAME}"),
        ({"a.ipynb": ONLY_CODE}, f"does not belong to {NAME}"),
        ({"a.ipynb": FOREIGN, "b.ipynb": FOREIGN}, "none of these notebooks"),
        ({"a.ipynb": b"", "b.ipynb": FOREIGN}, "the file is empty"),
    ],
)
def test_without_a_notebook_of_the_exercise_the_likeliest_reason_is_given(exercise, files, reason):
    submission = choose(exercise, files)
    assert submission.notebook is None
    assert reason in submission.unreadable


def test_an_answer_in_a_markdown_cell_is_graded_as_code_and_listed_for_review(exercise):
    document = json.loads(WORK)
    document["cells"][-1]["cell_type"] = "markdown"
    submission = choose(exercise, {NAMED: json.dumps(document).encode()})
    assert [cell.source for cell in submission.notebook.code] == ["my_work()"]
    assert "no longer a code cell" in submission.doubts[-1]

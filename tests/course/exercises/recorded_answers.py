"""The honest and the plausible wrong answers to each exercise, which answers/NN.toml records.

An answer is the reference solution with some cells replaced (`cells`, by grade id; a list gives
several cells) or some text replaced (`replace`, pairs of old and new). `score` is the mark that the
grader gave it, and `unmet` names the checks that it failed. A file's `variants` are those of the
exercise's incidents at that time. An answer with `only_levels` is graded without the incidents,
which take most of the time. The exercises build-* have their planted mistakes elsewhere.

Never calculate a mark: run the answer, read why it lost points, and record that. For each level,
record two right answers that differ in kind from the solution, and a wrong one for each
requirement.
"""

import json
import tomllib
from pathlib import Path

import pytest
from nbformat.v4 import new_code_cell

from tests.support.exercises import solution_text

ROOT = Path(__file__).resolve().parents[3]
SEED = 0
"""The seed of the solutions, and so of every answer."""
RECORDS = {
    path.stem: tomllib.loads(path.read_text())
    for path in sorted(Path(__file__).with_name("answers").glob("*.toml"))
}
ANSWERS = [
    pytest.param(number, answer, id=f"{number}-{answer['name']}")
    for number, record in RECORDS.items()
    for answer in record["answer"]
]


def exercise_directory(number: str) -> Path:
    return next((ROOT / "exercises").glob(f"{number}-*"))


def checks_for(checks, answer: dict) -> tuple:
    """Return those of an exercise's checks that judge an answer."""
    return tuple(check for check in checks if not _is_left_out(check.cell, answer))


def _is_left_out(grade_id: str, answer: dict) -> bool:
    return answer.get("only_levels", False) and grade_id.startswith("incident")


def notebook_of(number: str, answer: dict) -> dict:
    document = json.loads(solution_text(exercise_directory(number)))
    cells, pairs = dict(answer.get("cells", {})), answer.get("replace", [])
    unused = {old for old, _ in pairs}
    originals, document["cells"] = document["cells"], []
    for cell in originals:
        marks = cell["metadata"].get("nbgrader", {})
        if _is_left_out(marks.get("grade_id", ""), answer):
            continue
        source = cells.pop(marks.get("grade_id"), "".join(cell["source"]))
        source, *more = source if isinstance(source, list) else [source]
        for old, new in pairs if marks.get("solution") else ():
            if old in source:
                source = source.replace(old, new)
                unused.discard(old)
        document["cells"].append({**cell, "source": source})
        document["cells"] += [new_code_cell(text) for text in more]
    assert not cells, "the solution has no such cells"
    assert not unused, "the solution has no such text"
    return document

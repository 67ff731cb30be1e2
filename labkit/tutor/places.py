"""Where the learner stopped, in places.json of the answers directory.

The tutor records the part in which a cell last ran. JupyterLab also records the cell on screen.
"""

from __future__ import annotations

from contextlib import suppress

from labkit.base.errors import LabkitError
from labkit.coursefiles.answers import answers_file, read_answers, record, update

FILE = "places"


def last_part() -> str:
    """Return the part in which a step last succeeded, such as "05.2", or ""."""
    return str(read_answers(answers_file(FILE)).get("last-part", ""))


def record_last_part(number: str, part: int) -> bool:
    """Record the part in which a step has succeeded, and return whether it has changed."""
    if last_part() != f"{number}.{part}":
        with suppress(LabkitError):  # a bookmark must not replace the learner's feedback
            record("last-part", f"{number}.{part}", exercise=FILE)
            return True
    return False


def visited_cells() -> dict[str, str]:
    """Return the ID of the last visited cell by the notebook's path, the latest visit last."""
    cells = read_answers(answers_file(FILE)).get("last-cells")
    return cells if isinstance(cells, dict) else {}


def record_visit(notebook: str, cell_id: str) -> None:
    """Record the cell that the learner looks at. Raises LabkitError."""

    def move_to_end(_: object) -> dict[str, str]:
        cells = visited_cells()
        cells.pop(notebook, None)
        return {**cells, notebook: cell_id}

    update("last-cells", move_to_end, exercise=FILE)

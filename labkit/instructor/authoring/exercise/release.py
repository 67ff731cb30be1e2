"""`labkit exercise release`: the students' version of an exercise."""

from __future__ import annotations

import json
import re
import shutil
import tempfile
from collections.abc import Sequence
from copy import deepcopy
from pathlib import Path

from labkit.base.errors import Conflict, InvalidParameter
from labkit.base.files.git_ignore import hide_from_git
from labkit.base.files.private_directory import make_private
from labkit.base.files.text_files import read_text
from labkit.base.output.listing import abbreviate
from labkit.grading.reports.result import slug
from labkit.grading.submissions.given_cells import notebook_seed
from labkit.instructor.authoring.exercise.incident_mistakes import incident_mistakes
from labkit.instructor.authoring.exercise.solution_files import ADVICE, solution_leftovers
from labkit.instructor.authoring.exercise.source_mistakes import source_mistakes
from labkit.instructor.authoring.exercise.undefined_names import undefined_names
from labkit.instructor.authoring.toml_text import toml_lines
from labkit.instructor.gradebook.lms.roster import Person
from labkit.instructor.gradebook.seeds import seeds_of, write_deliveries
from labkit.lessons.checks.checks import HIDDEN_POINTS, load_checks
from labkit.lessons.checks.exercise import Exercise
from labkit.lessons.checks.hidden_checks import without_checks
from labkit.records.course.exercise_settings import read_exercise_settings
from labkit.records.course.given_files import HANDOUT, is_leftover, listed_entries, unlisted
from labkit.records.course.incident_files import INCIDENTS_FILE, read_variant_lists
from labkit.records.course.links import links_in, links_of_text
from labkit.records.course.merge_conflicts import refuse_conflicts
from labkit.records.course.notebook_file import (
    Cell,
    clear_outputs,
    read_document,
    serialize,
)
from labkit.records.course.private_content import check_private_marks
from labkit.records.course.seed_cell import with_seed

_PICTURES = (".gif", ".jpeg", ".jpg", ".png", ".svg", ".webp")


def release_exercise(exercise: Exercise, out: Path, people: Sequence[Person] = ()) -> Path:
    """Write OUT/NAME and return it. Raises LabkitError.

    With `people`, it holds STUDENT/NAME for each student or group, and seeds.csv.
    """
    target = out / exercise.name
    _refuse_unfit(exercise, target, has_seeds=bool(people))
    out.mkdir(parents=True, exist_ok=True)
    # The rename makes a release whole or absent.
    with tempfile.TemporaryDirectory(dir=out, prefix=".releasing-") as staging:
        handout = Path(staging, exercise.name)
        _write_handout(exercise, handout)
        if not people:
            _keep_original(handout)
            return handout.rename(target)
        copies = Path(staging, "students", exercise.name)
        seeds = seeds_of(exercise, people)
        for owner, seed in seeds.items():
            folder = shutil.copytree(handout, copies / slug(owner) / exercise.name)
            _write_notebook(exercise, folder, seed)
            _keep_original(folder)
        write_deliveries(copies, exercise.name, people, seeds)
        hide_from_git(copies)
        make_private(copies)
        return copies.rename(target)


def _keep_original(folder: Path) -> None:
    """Keep a copy that the student's work does not change. A rehearsal grades against it."""
    shutil.copytree(folder, folder / HANDOUT / folder.name, ignore=shutil.ignore_patterns(HANDOUT))


def _leaked_answer(exercise: Exercise) -> str:
    """Return the grade_id of an answer in solution.ipynb that the students' notebook holds too."""

    def lines(cell: Cell) -> set[str]:
        texts = (line.strip().lstrip("# ") for line in cell.source.splitlines())
        return set(filter(None, texts))

    def code(cell: Cell) -> set[str]:
        texts = map(str.strip, cell.source.splitlines())
        return {line for line in texts if line and not line.startswith("#")}

    solution = exercise.solution()
    given = {cell.normal for cell in solution.code if cell.grade_id and not cell.solution}
    candidates = [c for c in exercise.notebook.code if c.solution or c.normal not in given]
    for answer in solution.code:
        is_answer = answer.solution and answer.does_something
        if is_answer and any(code(answer) <= lines(cell) for cell in candidates):
            return answer.grade_id
    return ""


def _leaked_file(exercise: Exercise) -> Path | None:
    """Return a given file that is a copy of the solution or of checks.py, or its picture."""
    hidden = [f"def {check.name}(".encode() for check in exercise.checks if check.hidden]
    solution = exercise.solution_path.read_bytes() if exercise.solution_path.is_file() else None
    texts = [c.source for c in exercise.solution().cells if not c.is_code] if solution else []
    solution_links = {link for text in texts for link in links_of_text("", text)}
    solution_links -= {*links_in("", exercise.notebook_path), *(exercise.listed_files or ())}
    for path in exercise.given_files:
        name = path.relative_to(exercise.folder).as_posix()
        if name in solution_links and path.suffix.lower() in _PICTURES:
            return path
        data = path.read_bytes()
        if data == solution or (b"@check" in data and any(line in data for line in hidden)):
            return path
    return None


def _refuse_unlisted(exercise: Exercise, prefix: str) -> None:
    """Ask the author of an exercise without `files`, which had given all that lay beside it."""
    if exercise.listed_files is not None:
        return
    names = [path.name for path in unlisted(exercise.folder, None)]
    if exercise.edition:  # it cannot be edited, and only its former students read it
        given = {path for handout in exercise.handouts for path in handout.files}
        files = [path.relative_to(exercise.folder).as_posix() for path in exercise.given_files]
        names = [name for name in files if name.split("/")[0] in names and name not in given]
    if not names:
        return
    text = "\n".join(cell.source for cell in exercise.notebook.cells)
    mentioned = set(re.findall(r"[\w.-]*\w", text))
    used = [name for name in names if name in mentioned or exercise.is_editable(name)]
    raise InvalidParameter(
        f"{prefix}: exercise.toml does not say whether students get {abbreviate(names)}",
        hint="list what they get at its top. For what the notebook mentions, write: "
        f"files = {json.dumps(used, ensure_ascii=False)}",
    )


def _refuse_unfit(exercise: Exercise, target: Path, *, has_seeds: bool) -> None:
    prefix = f"cannot release {exercise.name}"
    if target.exists():
        raise Conflict(f"{prefix}: {target} exists", hint="remove it, or give another --out")
    if target.resolve().is_relative_to(exercise.folder):
        raise InvalidParameter(f"{prefix} into its own directory", hint="give another --out")
    refuse_conflicts(exercise.folder)
    check_private_marks(read_document(exercise.notebook_path), exercise.notebook_path.name)
    if exercise.solution_path.is_file():
        _refuse_answers(exercise, prefix)
    for mistake in (*undefined_names(exercise.folder / "checks.py"), *incident_mistakes(exercise)):
        raise InvalidParameter(f"{prefix}: {mistake}")
    for pattern in exercise.listed_files or ():
        if not listed_entries(exercise.folder, [pattern]):
            raise InvalidParameter(
                f"{prefix}: files in exercise.toml names {pattern!r}, which cannot be given",
                hint="name a file or a whole directory beside the notebook, but no notebook",
            )
    if leak := _leaked_file(exercise):
        raise InvalidParameter(
            f"{prefix}: {leak.relative_to(exercise.folder)} holds the solution or a hidden check",
            hint="remove it, or list what students get under files in exercise.toml",
        )
    if leftovers := solution_leftovers(exercise):
        raise InvalidParameter(
            f"{prefix}: students would get what solution.ipynb writes in {exercise.folder}: "
            + ", ".join(leftovers),
            hint=ADVICE,
        )
    _refuse_unlisted(exercise, prefix)
    if all(check.hidden for check in exercise.checks):
        raise InvalidParameter(
            f"{prefix}: every check is hidden, so %check would have none",
            hint="add a visible check, for example that an answer was recorded",
        )
    if has_seeds and notebook_seed(exercise.notebook) is None:
        raise InvalidParameter(
            f"{prefix} with a seed for each student: its notebook has no seed",
            hint="add a cell `seed = 0` with the tag `parameters`",
        )


def _refuse_answers(exercise: Exercise, prefix: str) -> None:
    if exercise.is_blank(exercise.solution()):
        raise InvalidParameter(
            f"{prefix}: the students' notebook contains all the code of solution.ipynb",
            hint="tag each answer's cell answer-NAME",
        )
    if grade_id := _leaked_answer(exercise):
        raise InvalidParameter(
            f"{prefix}: the students' notebook holds the answer to {grade_id!r}",
            hint="remove it; if the cell is meant to be given, tag it given-NAME",
        )
    for mistake in source_mistakes(exercise):
        raise InvalidParameter(f"{prefix}: {mistake}")


def _write_handout(exercise: Exercise, folder: Path) -> None:
    folder.mkdir()
    for path in exercise.files:
        target = folder / path.relative_to(exercise.folder)
        target.parent.mkdir(parents=True, exist_ok=True)
        if path.is_dir():
            shutil.copytree(path, target, ignore=lambda _, names: list(filter(is_leftover, names)))
        elif path.exists():
            shutil.copy(path, target)
    settings = exercise.folder / "exercise.toml"
    if settings.exists():
        text = toml_lines(**read_exercise_settings(exercise.folder))
        (folder / settings.name).write_text(text, encoding="utf-8")
    incidents = exercise.folder / INCIDENTS_FILE
    if incidents.is_file() and read_variant_lists(exercise.folder):
        public = without_checks(read_text(incidents).encode(), (), ())
        (folder / INCIDENTS_FILE).write_text(public, encoding="utf-8")
    _write_notebook(exercise, folder, None)
    hidden = [check.name for check in exercise.checks if check.hidden]
    visible = [check.name for check in exercise.checks if not check.hidden]
    source = without_checks((exercise.folder / "checks.py").read_bytes(), hidden, visible).encode()
    if hidden:
        points = sum(check.points for check in exercise.checks if check.hidden)
        source += f"{HIDDEN_POINTS} = {points}\n".encode()
    (folder / "checks.py").write_bytes(source)
    try:
        is_clean = [check.name for check in load_checks(folder)] == visible
    except InvalidParameter:
        is_clean = False
    if not is_clean:
        raise InvalidParameter(
            f"cannot release {exercise.name}: its hidden and visible checks cannot be separated",
            hint="write each as a function of its own at the top level of checks.py",
        )
    shutil.rmtree(folder / "__pycache__", ignore_errors=True)


def _write_notebook(exercise: Exercise, folder: Path, seed: int | None) -> None:
    """Write the notebook without saved outputs, which may show the author's results."""
    document = deepcopy(exercise.notebook.document)
    clear_outputs(document)
    for raw, cell in zip(document["cells"], exercise.notebook.cells, strict=True):
        if cell.grade_id:  # also unlocks an answer that its author copied from a given cell
            is_editable = bool(cell.solution or cell.points or "parameters" in cell.tags)
            raw["metadata"].update(deletable=False, editable=is_editable)
        if seed is not None and "parameters" in cell.tags:
            raw["source"] = with_seed(cell.source, seed)
    text = serialize(document)
    (folder / exercise.notebook_name).write_text(text, encoding="utf-8")

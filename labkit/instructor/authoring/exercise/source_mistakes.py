"""The mistakes in an exercise's source by which students would get an answer or a wrong text."""

from __future__ import annotations

from collections.abc import Iterator

from labkit.base.errors import InvalidParameter
from labkit.instructor.authoring.exercise.conversion import one_source
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.exercise_source import lacks_role
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document


def source_mistakes(exercise: Exercise) -> Iterator[str]:
    """Yield each mistake, with its remedy. The exercise must have a solution."""
    if exercise.edition:  # it stays as it was handed out
        return
    solution = read_document(exercise.solution_path)
    if exercise.notebook_path != exercise.solution_path:
        try:
            one_source(read_document(exercise.notebook_path), solution, exercise.name)
        except InvalidParameter as error:
            yield f"{error.message}\n{error.hint}"
        return
    for position, cell in enumerate(solution["cells"], 1):
        if lacks_role(cell):
            first_line = source_of(cell).strip().partition("\n")[0][:50]
            yield (
                f"cell {position} of solution.ipynb (`{first_line}`) may be an answer: tag it "
                "answer-NAME or given-NAME, or add the line `#| example` if students get it"
            )

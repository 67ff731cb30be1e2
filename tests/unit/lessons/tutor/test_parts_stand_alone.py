"""Each part can begin in a new kernel: its variables come from its own cells or from kept ones."""

import ast
import builtins
import inspect
import re

import pytest
from IPython.core.inputtransformer2 import TransformerManager

from labkit.lessons.outline.lesson import without_opening_comment
from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.records.course.course_directory import course_files
from labkit.records.course.files import chapter_document
from labkit.records.course.markup import source_of

pytestmark = pytest.mark.long

NUMBERS = sorted(path.name[:2] for path in (course_files() / "notebooks").glob("[0-9]*.ipynb"))


def names_in(source: str) -> tuple[set[str], set[str]]:
    """Return the names that a cell binds, and those that its Python or its `{…}` reads."""
    bound, read = set(), set(re.findall(r"(?<![{$])\{([a-z_]\w*)[}\[.]", source))
    code = without_opening_comment(source)
    for node in ast.walk(ast.parse(TransformerManager().transform_cell(code))):
        if isinstance(node, ast.Name):
            (read if isinstance(node.ctx, ast.Load) else bound).add(node.id)
        elif isinstance(node, ast.alias):
            bound.add((node.asname or node.name).partition(".")[0])
        elif isinstance(node, ast.FunctionDef | ast.ClassDef):
            bound.add(node.name)
        elif isinstance(node, ast.arg):
            bound.add(node.arg)
    return bound, read


@pytest.mark.parametrize("number", NUMBERS)
def test_a_part_reads_no_variable_that_only_an_earlier_part_sets(number):
    document = chapter_document(number)
    lesson = load_lesson(number)
    cells = [source_of(cell) for cell in document["cells"] if cell["cell_type"] == "code"]
    variables = set().union(*(names_in(source)[0] for source in cells)) - set(dir(builtins))
    missing = []
    for part in lesson.parts:
        [opening] = [source for source in cells if f'part("{number}.{part.number}")' in source]
        defined = names_in(opening)[0]
        for earlier in lesson.parts[: part.number - 1]:  # their first cells are rerun
            defined |= names_in(earlier.preamble)[0]
        steps = [step for step in lesson.steps if step.part == part.number]
        for step in (*lesson.kept_before(part.number), *steps):
            bound, read = names_in(step.source)
            defined |= bound
            if step.read_outcome:
                code = inspect.getsource(step.read_outcome)
                read.update(re.findall(r'variables\["(\w+)"', code))
            missing += [(part.number, step.id, name) for name in read & variables - defined]
    assert missing == []

"""Digests of the part of an exercise on which marks depend.

Comments, hints, prose and outputs are left out. So an instructor can correct a hint's spelling
without regrading the class, whereas a change to a check's code makes the stored marks outdated.
"""

from __future__ import annotations

import ast
import hashlib
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tokenize import TokenError

from labkit.base.errors import InvalidParameter
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import paths_below
from labkit.base.version import __version__
from labkit.lessons.checks.checks import HIDDEN_POINTS, Check
from labkit.lessons.checks.hidden_checks import without_checks
from labkit.records.course.editions import Editions
from labkit.records.course.exercise_source import (
    BEFORE_CONVERSION,
    CONVERSION_KEY,
    SOLUTION_FILE,
    exercise_file,
)
from labkit.records.course.given_files import HANDOUT, given_files
from labkit.records.course.incident_files import INCIDENTS_FILE, VARIANTS_TABLE, read_variant_lists
from labkit.records.course.judged_by import JudgedBy
from labkit.records.course.notebook_file import Notebook, notebook_as_stored
from labkit.records.course.upgrade_imports import fingerprinted

_NOT_FOR_MARKS = ("hint", "level", "optional")
PLANTED = "planted"
"""The directory of an exercise with the wrong answers that `labkit exercise validate` grades."""
_UNGRADED = frozenset(
    {"__pycache__", ".ipynb_checkpoints", ".git", ".DS_Store", HANDOUT, BEFORE_CONVERSION}
)


def graded_files(folder: Path, listed: Sequence[str] | None) -> list[Path]:
    """Return all files of an exercise, except wrong answers, backups and tools' caches."""
    # A given directory may be a link to one elsewhere, which `paths_below` does not enter.
    linked = [p for p in given_files(folder, listed) if not p.resolve().is_relative_to(folder)]
    return [
        path
        for path in sorted({*paths_below(folder), *linked})
        if path.is_file()
        and (parts := path.relative_to(folder).parts)[0] != PLANTED
        and _UNGRADED.isdisjoint(parts)
    ]


def exercise_digest(folder: Path, listed: Sequence[str] | None) -> bytes:
    """Return the digest of what marks depend on in `graded_files`, which is stored with them."""
    hashes = {
        path.relative_to(folder): hashlib.sha256(graded_content(path)).digest()
        for path in graded_files(folder, listed)
    }
    # A release has no source, and a source that was never converted has no record.
    with suppress(InvalidParameter, LookupError, TypeError, ValueError):
        record = notebook_as_stored(folder / SOLUTION_FILE).document["metadata"][CONVERSION_KEY]
        if record["source"] == hashes[Path(SOLUTION_FILE)].hex():
            hashes |= {
                Path(SOLUTION_FILE): bytes.fromhex(record["solution"]),
                Path(f"{folder.name}.ipynb"): bytes.fromhex(record["students"]),
            }
    return hashlib.sha256(b"".join(bytes(name) + hashes[name] for name in sorted(hashes))).digest()


def conversion_record(source: Notebook, students: Notebook, solution: Notebook) -> dict[str, str]:
    """Return the hashes of an exercise's source, and of the two notebooks that it has replaced.

    That changes its files, but no mark. So `exercise_digest` goes on using the earlier two hashes
    until the author changes the source's code.
    """
    notebooks = {"source": source, "students": students, "solution": solution}
    return {key: hashlib.sha256(notebook_content(n)).hexdigest() for key, n in notebooks.items()}


def notebook_content(notebook: Notebook) -> bytes:
    """Return the part of a notebook that can affect marks."""
    facts = [(fingerprinted(c.source), c.grade_id, c.solution, c.tags) for c in notebook.code]
    return ascii(facts).encode()


def graded_content(path: Path) -> bytes:
    """Return the part of a file that can affect marks, for its exercise's digest."""
    with suppress(InvalidParameter):  # the self-check reports a damaged notebook
        if _is_own(path, SOLUTION_FILE, f"{path.parent.name}.ipynb"):
            return notebook_content(notebook_as_stored(path))
    if _is_own(path, "exercise.toml"):
        # The lists of variants change only with the edition, which the notebook records. Leaving
        # them out keeps the marks valid that were given before exercise.toml had them.
        return VARIANTS_TABLE.sub("", path.read_bytes().decode("latin-1")).encode("latin-1")
    if not _is_own(path, "checks.py"):
        return path.read_bytes()
    tree = _parse_checks(path)
    for hint in _verdict_hints(tree):
        hint.value = ""
    return ast.dump(tree).encode()


def judged_by(folder: Path, checks: Sequence[Check]) -> JudgedBy:
    """Return the record for a mark that the `checks` of the exercise in `folder` give now."""
    editions = Editions(folder)
    return JudgedBy(editions.number(editions.own), checks_identity(folder, checks), __version__)


def checks_identity(folder: Path, checks: Sequence[Check]) -> str:
    """Return a digest of the code of the visible checks and of the exercise's own incidents.

    It is the same for the author's directory and for a student's copy, which lacks the hidden
    checks and the comments, and with any version of Python. It is "" without a checks.py.
    """
    if not (folder / "checks.py").is_file():
        return ""
    hidden = [check.name for check in checks if check.hidden]
    visible = [check.name for check in checks if not check.hidden]
    sources = [without_checks(_checks_source(folder / "checks.py"), hidden, visible)]
    if (folder / INCIDENTS_FILE).is_file() and read_variant_lists(folder):
        with suppress(SyntaxError, TokenError, UnicodeError):  # its checks report that
            sources.append(without_checks(read_text(folder / INCIDENTS_FILE).encode(), (), ()))
    trees = [_without_check_hints(ast.parse(source)) for source in sources]
    for hint in _verdict_hints(trees[0]):
        hint.value = ""
    return hashlib.sha256(ascii(_portable(trees)).encode()).hexdigest()[:16]


def _portable(node: object) -> object:
    """Return a syntax tree as lists. `ast.dump` has other empty fields in each Python version."""
    match node:
        case ast.Expr(ast.Constant(str())):  # a docstring
            return None
        case ast.Assign([ast.Name(name)]) if name == HIDDEN_POINTS:
            return None
        case ast.Constant(value):
            return ascii(value)
        case ast.JoinedStr(values):  # some versions add empty pieces to an f-string
            return [piece for piece in map(_portable, values) if piece != "''"]
        case ast.AST():
            fields = [(name, _portable(value)) for name, value in ast.iter_fields(node)]
            return [type(node).__name__, *(pair for pair in fields if pair[1] not in (None, []))]
        case list():
            return [item for item in map(_portable, node) if item is not None]
    return node


def hint_texts(path: Path) -> list[str]:
    """Return the hints that reports quote. Equal `graded_content` has them in the same places."""
    if not _is_own(path, "checks.py"):
        return []
    return [str(hint.value) for hint in _verdict_hints(_parse_checks(path))]


def _is_own(path: Path, *names: str) -> bool:
    """Return whether a file is an exercise's or an exam task's own, with one of these names."""
    return path.name in names and _is_exercise(path.parent)


def _is_exercise(folder: Path) -> bool:
    path = exercise_file(folder)
    return path.is_file() and (path.name != SOLUTION_FILE or (folder / "checks.py").is_file())


def _parse_checks(path: Path) -> ast.Module:
    """Parse a checks.py, without its docstrings and the hints that only `%hint` shows."""
    return _without_check_hints(ast.parse(_checks_source(path)))


def _checks_source(path: Path) -> bytes:
    return fingerprinted(path.read_bytes().decode("latin-1")).encode("latin-1")


def _without_check_hints(tree: ast.Module) -> ast.Module:
    for node in ast.walk(tree):
        match node:
            case ast.Module() | ast.FunctionDef() | ast.ClassDef() if ast.get_docstring(node):
                del node.body[0]
            case ast.Call(ast.Name("check")):
                node.keywords = [each for each in node.keywords if each.arg not in _NOT_FOR_MARKS]
    return tree


def _verdict_hints(tree: ast.Module) -> list[ast.Constant]:
    """Return the string literals that are used only as the `hint` of a verdict."""
    arguments: list[ast.expr] = []
    assigned: list[tuple[str, ast.expr]] = []
    variables: list[ast.Name] = []
    for node in ast.walk(tree):
        match node:
            case ast.Call(ast.Name(name)) if name.startswith("expect"):
                arguments += [keyword.value for keyword in node.keywords if keyword.arg == "hint"]
            case ast.Assign([ast.Name(name)], value):
                assigned.append((name, value))
            case ast.Name(ctx=ast.Load()):
                variables.append(node)
    hint_names = {variable.id for variable in variables if variable in arguments}
    hint_names -= {variable.id for variable in variables if variable not in arguments}
    arguments += [value for name, value in assigned if name in hint_names]
    return [node for node in arguments if isinstance(node, ast.Constant)]

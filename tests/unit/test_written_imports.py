"""What labkit writes into a user's files imports only documented names, so no move can break it."""

from importlib import import_module

import pytest

from labkit.cli import main
from labkit.lessons.recording import cell_source
from labkit.records.course.course_directory import builtin_course
from tests.support.public_names import PUBLIC_MODULES, code_in, labkit_imports

PUBLIC = {
    *PUBLIC_MODULES,
    *(f"{module}.{name}" for module in PUBLIC_MODULES for name in import_module(module).__all__),
}


def assert_imports_are_public(paths):
    imports = {path: labkit_imports(code) for path, code in code_in(paths)}
    assert any(imports.values())
    assert {path: names - PUBLIC for path, names in imports.items() if names - PUBLIC} == {}


@pytest.mark.parametrize("pattern", ["notebooks/**/*", "exercises/*/**/*"])
def test_the_course(pattern):
    assert_imports_are_public(builtin_course().glob(pattern))


@pytest.mark.parametrize(
    "lines",
    [
        ["drill assign networks out"],
        ["project assign 3 out"],
        ["exam assign out kube-expose networks"],
        ["exercise new 30-own"],
        ["exercise new 30-own --incident own"],
        ["exercise new 30-own --borrow volumes"],
        ["course new .", "course add chapter 30-own"],
    ],
    ids=lambda lines: lines[-1],
)
def test_generated_files(lines, tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (folder := tmp_path / "work").mkdir()
    monkeypatch.chdir(folder)
    for line in lines:
        assert main(line.split()) == 0
    assert_imports_are_public(folder.rglob("*"))


def test_the_cells_that_hand_in_adds():
    assert labkit_imports(cell_source.IMPORT) == {"labkit.repeat"}


@pytest.mark.parametrize("module", PUBLIC_MODULES)
def test_every_public_name_exists(module):
    for name in import_module(module).__all__:
        assert getattr(import_module(module), name) is not None

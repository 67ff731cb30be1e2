"""`%%writefile` is IPython's, and also runs a command after `&&`."""

import json
from pathlib import Path

import pytest
from IPython.core.error import UsageError

from labkit.records.course.writefile_cell import parse_writefile


def test_without_a_command_it_expands_quotes_and_appends_as_in_ipython(shell):
    shell.user_ns["name"] = "a && b"
    shell.run_cell_magic("writefile", '"{name}.txt"', "{name}\n")
    shell.run_cell_magic("writefile", "-a 'a && b.txt'", "more\n")
    assert Path("a && b.txt").read_text() == "{name}\nmore\n"


def test_the_command_sees_the_file_and_reports_its_status(shell):
    shell.run_cell_magic("writefile", "a.txt && cp a.txt b.txt && exit 3", "text\n")
    assert (Path("b.txt").read_text(), shell.user_ns["_exit_code"]) == ("text\n", 3)


@pytest.mark.parametrize("line", ["missing/a.txt && touch a.txt", "a.txt &&"])
def test_nothing_happens_after_an_error(shell, line):
    with pytest.raises((OSError, UsageError)):
        shell.run_cell_magic("writefile", line, "text\n")
    assert not Path("a.txt").exists()


def test_a_task_that_was_copied_out_of_its_chapter_still_runs(shell):
    shell.run_cell("# Task 17.1\n%%writefile a.yaml\nspec:\n  ports: []\n").raise_error()
    assert Path("a.yaml").read_text() == "spec:\n  ports: []\n"


def test_the_header_is_read_as_in_javascript():
    cases = Path(__file__).parents[3] / "external/jupyter/writefile_cells.json"
    for source, parts in json.loads(cases.read_text()):
        cell = parse_writefile(source)
        assert (cell and [cell.name, cell.appends, cell.body]) == parts


@pytest.mark.parametrize("escape", ["", "%", "rows = %"])
def test_a_magic_gets_the_same_arguments_as_on_a_line_of_its_own(shell, docker, escape):
    shell.user_ns["name"] = "a {b}"
    line = "docker inspect {name} --format '{{.Name}}'"
    shell.run_cell(f"%%writefile f && {escape}{line}\nx").raise_error()
    shell.run_cell(f"%{line}").raise_error()
    assert docker.calls == [["inspect", "a", "{b}", "--format", "{{.Name}}"]] * 2


@pytest.mark.parametrize(
    ("line", "output"),
    [
        ("!cat {name}", "content"),
        ("cat {name}", "content"),
        ("print(name * 2)", "ff"),
        ("%explain --help", "SOURCE DESTINATION"),
        ("host --help", "lab host"),
        ("true && compose version", "Compose version"),
    ],
)
def test_any_line_may_follow(shell, capfd, line, output):
    shell.user_ns["name"] = "f"
    shell.run_cell(f"%%writefile f && {line}\ncontent").raise_error()
    assert output in capfd.readouterr().out


def test_the_file_may_be_named_by_a_local_variable(shell):
    name = "local.txt"
    shell.run_cell_magic("writefile", "{name}", "text\n")
    assert Path(name).exists()

"""Every magic explains itself, and a terminal gets each line of progress once."""

import pytest

from labkit.client.selection import Selection
from labkit.commands.docker_cli import main
from labkit.jupyter.magics.definitions import MAGICS
from labkit.jupyter.magics.surface import NotebookSurface


@pytest.mark.parametrize("name", [magic.prefix + magic.name for magic in MAGICS])
def test_a_magic_has_help_and_an_example(shell, capfd, monkeypatch, name):
    monkeypatch.setattr("labkit.commands.docker_cli.main", main)
    shell.run_cell(f"{name} --help").raise_error()
    output = capfd.readouterr()
    assert "usage:" in output.out.lower(), output
    assert not shell.user_ns.get("_exit_code"), output
    assert name in shell.object_inspect(name)["docstring"].partition("Example:")[2]


def test_an_unknown_flag_is_not_taken_for_an_exercise(shell, capsys):
    shell.run_cell("%check --stgae 1")
    assert "unknown flag: --stgae" in capsys.readouterr().err


def test_progress_in_a_terminal_repeats_no_line(shell, capsys):
    shell.simple_prompt = True
    capsys.readouterr()
    surface = NotebookSurface(Selection.from_environment())
    for text in ("db Created", "db Created\nweb Created", "db Started\nweb Created"):
        surface.activity([], text)
    assert capsys.readouterr().out == "db Created\nweb Created\ndb Started\n"

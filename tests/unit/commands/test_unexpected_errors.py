"""An exception that no command expects is printed as one sentence and logged without secrets."""

import stat
from types import SimpleNamespace

import pytest

from labkit import cli
from labkit.client.selection import Selection
from labkit.commands.explain import RuleGuard
from labkit.jupyter.magics.line import NotebookKernel
from labkit.jupyter.magics.session import KernelSession


def crash(*_, **__):
    try:
        raise KeyError("s3cret")
    except KeyError as error:
        raise ValueError("Bearer s3cret") from error


@pytest.fixture(autouse=True)
def log(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setattr("labkit.cli.terminal.entry_points.kubectl", crash)
    return tmp_path / "home" / "client-errors.log"


def test_a_crash_in_a_terminal_is_logged_privately_without_secrets(log, capsys):
    assert cli.main(["kubectl", "--token=s3cret"]) == 1
    stderr, logged = capsys.readouterr().err, log.read_text()
    assert f"internal error (ValueError); its stack trace is in {log}\n" in stderr
    assert "in crash\ncaused by KeyError" in logged
    assert "s3cret" not in stderr + logged
    assert stat.S_IMODE(log.stat().st_mode) == 0o600


def test_a_crash_says_when_its_log_could_not_be_saved(log, capsys):
    log.mkdir(parents=True)
    assert cli.main(["kubectl"]) == 1
    assert "could not be saved" in capsys.readouterr().err


def test_a_crash_in_a_magic_sets_the_exit_code_and_hides_secrets(log, capsys):
    shell = SimpleNamespace(user_ns={})
    NotebookKernel(shell, KernelSession(), Selection.from_environment()).guard(crash, keep=False)
    output = "".join(capsys.readouterr())
    assert (shell.user_ns["_exit_code"], "internal error (ValueError)" in output) == (1, True)
    assert "s3cret" not in output + log.read_text()


def test_the_python_of_a_cell_keeps_its_traceback():
    cell = eval("lambda surface: 1 / 0", {"__name__": "__main__"})
    with pytest.raises(ZeroDivisionError):
        NotebookKernel(None, KernelSession(), Selection.from_environment()).guard(cell, keep=False)


@pytest.mark.rule_raises
def test_a_rule_that_raises_is_logged_unless_a_request_has_failed(log):
    with RuleGuard():
        raise ConnectionResetError
    assert not log.exists()
    with RuleGuard():
        raise TypeError
    assert "TypeError" in log.read_text()

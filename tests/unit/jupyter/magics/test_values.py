"""Python's values reach a magic, and a magic's output reaches Python."""

import os

import pytest


def test_an_expression_in_single_quotes_gets_a_hint(shell, docker, capsys):
    shell.run_cell("n = 3\n%docker run busybox sh -c 'sleep {n}'\n%docker run busybox sleep {2*n}")
    assert [call[-1] for call in docker.calls] == ["sleep {n}", "6"]
    assert capsys.readouterr().out.count("in single quotes, `{n}` stays text") == 1


@pytest.mark.long
def test_the_output_of_helm_can_be_assigned(shell, tmp_path, monkeypatch):
    (tmp_path / "helm").write_text('#!/bin/sh\nshift 2\nprintf "%s\\n" "$@"\nexit 3\n')
    (tmp_path / "helm").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    shell.run_cell("name = 'shop'\nlines = %helm status {name}\n%helm status {name} >shown")
    assert shell.user_ns["lines"] == ["status", "shop"]
    assert shell.user_ns["lines"].exit_code == 3
    assert (tmp_path / "shown").read_text() == "status\nshop\n"
    shell.run_cell("%alias helm echo mine\n%helm >shown")
    assert (tmp_path / "shown").read_text() == "mine\n"

"""One package that apt lacks blocks neither the others nor the remaining steps."""

import os

import pytest

from labkit.base.errors import SystemFailure
from labkit.client.selection import Selection
from labkit.setup import cli, machine, packages


@pytest.fixture
def installed(tmp_path, monkeypatch):
    """Return the directory in which a mock apt, which lacks uidmap, records what it installs."""
    directory = tmp_path / "installed"
    directory.mkdir()
    (directory / "dpkg").touch()
    programs = {
        "dpkg-query": f'[ -e {directory}/"$3" ] && printf "install ok installed"',
        "apt-get": f'case "$*" in *uidmap*) exit 100;; esac; cd {directory} && touch -- "$@"',
    }
    for name, script in programs.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.defpath}")
    monkeypatch.setattr(os, "geteuid", lambda: 0)
    return directory


def test_make_goes_on_and_does_not_advise_the_failed_command(installed, capsys):
    packages.provide(["kmod", "uidmap", "bc"])
    assert {"kmod", "bc"} <= set(os.listdir(installed))
    output = capsys.readouterr().out
    assert "going on without uidmap;" in output
    assert "apt-get install" not in output


def test_setup_runs_its_other_steps_and_names_what_is_left(installed, monkeypatch):
    steps = [*machine.package_steps(), machine.SetupStep("Next", (f"touch {installed}/next",))]
    monkeypatch.setattr(machine, "package_steps", lambda **_: steps)
    with pytest.raises(SystemFailure, match="could not install uidmap; everything else"):
        cli.main(["--yes", "--user", "root"], Selection.from_environment())
    assert {"slirp4netns", "next"} <= set(os.listdir(installed))

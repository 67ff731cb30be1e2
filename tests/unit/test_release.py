"""Tests of the version, of installation advice, and of the client's warning about version skew."""

from __future__ import annotations

import re
import subprocess
import sys
import tomllib
from pathlib import Path

import pytest

from labkit import __version__
from labkit.base import source_identity
from labkit.base.errors import Unsupported
from labkit.base.lab.paths import LabPaths
from labkit.base.source_identity import lab_identity
from labkit.client import Client, ensure_daemon
from labkit.client.selection import Selection

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[2]


def test_the_version_is_stated_in_one_file() -> None:
    settings = tomllib.loads((ROOT / "pyproject.toml").read_text())
    assert "version" not in settings["project"]
    source = ROOT / settings["tool"]["scikit-build"]["metadata"]["version"]["input"]
    assert f'__version__ = "{__version__}"' in source.read_text()


def test_the_course_in_a_wheel_is_no_part_of_the_labs_identity(tmp_path, monkeypatch) -> None:
    """A graded notebook cannot see it, and would take its own lab for an outdated one."""
    monkeypatch.setattr(source_identity, "_ROOT", str(tmp_path))
    (tmp_path / "cli.py").touch()
    hidden = lab_identity()
    (tmp_path / "records/course/builtin").mkdir(parents=True)
    (tmp_path / "records/course/builtin/checks.py").touch()
    assert lab_identity() == hidden


def test_nothing_advises_installing_labkit_from_pypi() -> None:
    """The project of that name on PyPI is unrelated."""
    advice = re.compile(r"""pip install (-\S+ )*[\\"']*labkit(\[\w+\])?(?![\w\[-]| @)""")
    patterns = ("*.md", "docs/*.md", "labkit/**/*.py", "notebooks/*.*", "exercises/*/*.ipynb")
    paths = [path for pattern in patterns for path in ROOT.glob(pattern) if path.is_file()]
    assert [path for path in paths if advice.search(path.read_text(errors="replace"))] == []


def test_on_macos_the_default_engine_is_docker_desktop(
    tmp_path: Path, lab_paths: LabPaths, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name in ("DOCKER_HOST", "DOCKER_CONTEXT", "DOCKER_CONFIG"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.setattr(sys, "platform", "darwin")
    assert Client.selected(Selection.from_environment()).address == "unix:///var/run/docker.sock"
    (tmp_path / ".docker/run").mkdir(parents=True)
    (tmp_path / ".docker/run/docker.sock").touch()
    assert (
        Client.selected(Selection.from_environment()).address
        == f"unix://{tmp_path}/.docker/run/docker.sock"
    )
    with pytest.raises(Unsupported, match="needs Linux"):
        ensure_daemon(lab_paths)


@pytest.mark.parametrize(
    ("manager", "line"),
    [
        ("dnf", "dnf install glibc-devel glibc-static shadow-utils"),
        ("pacman", "pacman -S --needed glibc shadow"),
        ("zypper", "zypper install glibc-devel glibc-devel-static shadow"),
    ],
)
def test_missing_packages_are_named_for_other_package_managers(
    manager: str, line: str, tmp_path: Path
) -> None:
    for program in (manager, "rpm"):  # fakes, for which only gcc is installed
        (tmp_path / program).write_text('#!/bin/sh\ncase "$*" in *gcc) exit 0;; esac; exit 1\n')
        (tmp_path / program).chmod(0o755)
    (tmp_path / "apt.txt").write_text("gcc\nlibc6-dev\nuidmap\nlinux-source\n")
    argv = [sys.executable, "-m", "labkit.setup.packages", tmp_path / "apt.txt"]
    output = subprocess.check_output(argv, env={"PATH": str(tmp_path)}, text=True)
    assert f"    {line}\n" in output
    assert "no equivalent of Debian's linux-source" in output

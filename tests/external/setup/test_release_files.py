"""The release files and a git URL install outside the checkout, and chapter 01 runs."""

from __future__ import annotations

import re
import sys
from pathlib import Path

import pytest

from labkit import __version__

from .conftest import ROOT, run, run_chapters

pytestmark = pytest.mark.timeout(1800)


def pip_install(folder: Path, requirement: str, **variables: str) -> Path:
    """Install `requirement` with pip into a new environment, and return its Python."""
    python = folder / "venv/bin/python"
    run(sys.executable, "-m", "venv", folder / "venv")
    options = ("--no-compile", "-c", ROOT / "constraints.txt")
    run(python, "-m", "pip", "install", *options, requirement, "resvg-py", cwd=folder, **variables)
    return python


def test_make_dist_builds_an_sdist_and_a_manylinux_abi3_wheel(dist: Path, wheel: Path) -> None:
    assert (dist / f"labkit-{__version__}.tar.gz").is_file()
    assert re.fullmatch(rf"labkit-{__version__}-cp311-abi3-manylinux.*\.whl", wheel.name)


@pytest.mark.namespaces
def test_the_wheel_installs_without_a_compiler(wheel: Path, short_tmp: Path) -> None:
    run_chapters(pip_install(short_tmp, f"{wheel}[grading]", CC="false"), ["01"], short_tmp)


@pytest.mark.namespaces
def test_a_git_url_installs(source: Path, short_tmp: Path) -> None:
    # Older releases of pip reject a URL without a host.
    python = pip_install(short_tmp, f"labkit[grading] @ git+file://localhost{source}")
    run_chapters(python, ["01"], short_tmp)


def test_the_site_extra_resolves_with_the_lock_file(wheel: Path, short_tmp: Path) -> None:
    # No test target installs this extra, and a pin can need a newer Python than Debian 12's.
    options = ("--dry-run", "--ignore-installed", "-c", ROOT / "constraints.txt")
    output = run(sys.executable, "-m", "pip", "install", *options, f"{wheel}[site]", cwd=short_tmp)
    assert re.search(r"^Would install .* zensical-\d", output, re.MULTILINE)

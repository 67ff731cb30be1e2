"""Fixtures that provide other compilers and Pythons, and labkit's release files."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence
from functools import cache
from pathlib import Path

import pytest

ROOT = Path(__file__).resolve().parents[3]


def run(*argv: str | Path, cwd: Path | None = None, **variables: str) -> str:
    """Run a command with additional environment variables, and return its output."""
    # Nothing may lead back to the checkout, or to an engine of the developer's.
    hidden = ("PYTHONPATH", "DOCKER_", "KUBECONFIG", "LABKIT_", "VIRTUAL_ENV")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(hidden)}
    process = subprocess.run(
        argv,
        cwd=cwd,
        env=inherited | variables,
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        check=False,
    )
    assert process.returncode == 0, f"{' '.join(map(str, argv))}\n{process.stdout[-6000:]}"
    return process.stdout


def lab_variables(folder: Path) -> dict[str, str]:
    """Return the environment of a private lab in `folder` that pulls nothing."""
    return {
        "LABKIT_HOME": str(folder / "home"),
        "LABKIT_RUN": str(folder / "run"),
        "LABKIT_OFFLINE": "images",
        "DOCKER_CONFIG": str(folder / "docker"),
    }


def run_chapters(
    python: Path, chapters: Sequence[str], folder: Path, enter: Sequence[str | Path] = ()
) -> None:
    """Run chapters of the course that is installed beside `python`, in a lab of their own.

    `enter` is a command prefix that enters another root file system.
    """
    script = (Path(__file__).parent / "run_chapters.py").read_text()
    run(*enter, python, "-P", "-c", script, folder, *chapters, cwd=folder, **lab_variables(folder))


@pytest.fixture(scope="session")
def scratch(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """A folder for environments, which are too large to be left to pytest's retention."""
    folder = tmp_path_factory.mktemp("platforms")
    yield folder
    shutil.rmtree(folder)


@pytest.fixture(scope="session")
def conda(scratch: Path) -> Callable[[str], Path]:
    """A function that installs a package of conda-forge and returns its bin folder."""

    @cache
    def install(package: str) -> Path:
        if shutil.which("micromamba") is None:
            pytest.skip("needs micromamba")
        prefix = scratch / package.replace("=", "-")
        run("micromamba", "create", "-qy", "-p", prefix, "-c", "conda-forge", package)
        return prefix / "bin"

    return install


@pytest.fixture(scope="session")
def uv(scratch: Path) -> Path:
    """The installer uv, which unlike pip can resolve to the lowest allowed versions."""
    pip_install = (sys.executable, "-m", "pip", "install", "-c", ROOT / "constraints.txt")
    run(*pip_install, "--target", scratch / "uv", "uv")
    return scratch / "uv/bin/uv"


@pytest.fixture(scope="session")
def source(scratch: Path) -> Path:
    """A git repository with the checkout's files as they are now, committed or not."""
    copy = scratch / "source"
    listing = run("git", "ls-files", "-z", "--cached", "--others", "--exclude-standard", cwd=ROOT)
    for name in listing.split("\0"):
        if (ROOT / name).is_file():
            (copy / name).parent.mkdir(parents=True, exist_ok=True)
            shutil.copy(ROOT / name, copy / name)
    run("git", "init", "-q", cwd=copy)
    run("git", "add", "-A", cwd=copy)
    identity = ("-c", "user.name=test", "-c", "user.email=test@example.invalid")
    run("git", *identity, "commit", "-qm", "Snapshot", cwd=copy)
    return copy


@pytest.fixture(scope="session")
def dist(source: Path) -> Path:
    """The folder that `make dist` fills."""
    run("make", "dist", f"PYTHON={sys.executable}", cwd=source)
    return source / "dist"


@pytest.fixture(scope="session")
def wheel(dist: Path) -> Path:
    (path,) = dist.glob("*.whl")
    return path

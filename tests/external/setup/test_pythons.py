"""The lab runs under other Pythons, with the newest and the lowest allowed dependencies."""

from __future__ import annotations

import shutil
import ssl
import sysconfig
import tomllib
from collections.abc import Callable
from pathlib import Path

import pytest

from .conftest import ROOT, lab_variables, run, run_chapters

pytestmark = [pytest.mark.long, pytest.mark.namespaces]

CHAPTERS = ("01", "12", "15")
resolutions = pytest.mark.parametrize("resolution", ["highest", "lowest-direct"])
# The mounts live in a namespace of their own, so that removing the folder cannot reach them.
_ENTER_ROOT = """set -e
mount --bind "$0" "$0"
for folder in /proc /sys /dev; do mount --rbind $folder "$0$folder"; done
exec chroot "$0" "$@"
"""


def install_options(resolution: str, wheel: Path) -> list[str]:
    """Return uv's arguments that install `wheel` with the extras of a learner.

    The dependencies are listed too: only what is named counts as direct.
    """

    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    extras = project["optional-dependencies"]
    requirements = [*project["dependencies"], *extras["grading"], *extras["lab"]]
    direct = [line for line in requirements if not line.startswith("labkit")]
    return ["--resolution", resolution, "--only-binary", ":all:", str(wheel), *direct]


def test_a_container_runs_under_the_python_of_conda_forge(
    conda: Callable[[str], Path], short_tmp: Path
) -> None:
    python = conda(f"python={sysconfig.get_python_version()}") / "python"
    run(python, "-m", "venv", "--without-pip", short_tmp / "venv")
    # The packages of this environment fit, and save an installation.
    (site_packages,) = short_tmp.glob("venv/lib/python*/site-packages")
    line = f"import site; site.addsitedir({sysconfig.get_path('platlib')!r})\n"
    (site_packages / "checkout.pth").write_text(line)
    labkit = (short_tmp / "venv/bin/python", "-P", "-m", "labkit.cli")
    variables = lab_variables(short_tmp)
    try:
        output = run(
            *labkit, "docker", "run", "--rm", "busybox", "expr", "40", "+", "2", **variables
        )
    finally:
        run(*labkit, "reset", "--force", **variables)
    assert "42" in output.splitlines()


@pytest.mark.slow
@pytest.mark.timeout(1800)
@resolutions
@pytest.mark.parametrize("version", ["3.11", "3.14"])
def test_chapters_run_under_the_pythons_of_conda_forge(
    version: str,
    resolution: str,
    conda: Callable[[str], Path],
    uv: Path,
    wheel: Path,
    short_tmp: Path,
) -> None:
    python = short_tmp / "venv/bin/python"
    run(uv, "venv", "--python", conda(f"python={version}") / "python", short_tmp / "venv")
    run(uv, "pip", "install", "--python", python, *install_options(resolution, wheel))
    run_chapters(python, CHAPTERS, short_tmp)


@pytest.fixture(scope="module")
def debian_13(scratch: Path, uv: Path, wheel: Path) -> Path:
    """A root file system of Debian 13 with uv and labkit's wheel in /opt."""
    if shutil.which("debootstrap") is None:
        pytest.skip("needs debootstrap")
    root = scratch / "trixie"
    packages = "python3-venv,git,procps,iproute2,busybox-static,uidmap"
    run(
        "unshare", "-m", "debootstrap", "--variant=minbase", f"--include={packages}", "trixie", root
    )
    for path in (uv, wheel):
        shutil.copy(path, root / "opt")
    shutil.copy("/etc/hosts", root / "etc")
    shutil.copy(ssl.get_default_verify_paths().cafile, root / "opt/ca.pem")
    return root


@pytest.mark.slow
@pytest.mark.root
@pytest.mark.timeout(3600)
@resolutions
def test_chapters_run_on_debian_13(
    resolution: str, debian_13: Path, wheel: Path, short_tmp: Path
) -> None:
    enter = ("unshare", "-m", "sh", "-c", _ENTER_ROOT, debian_13)
    python = short_tmp / "venv/bin/python"
    run(*enter, "/opt/uv", "venv", "--python", "/usr/bin/python3", short_tmp / "venv")
    options = install_options(resolution, Path("/opt", wheel.name))
    install = ("/opt/uv", "pip", "install", "--python", python, *options)
    run(*enter, *install, SSL_CERT_FILE="/opt/ca.pem")
    run_chapters(python, CHAPTERS, short_tmp, enter)

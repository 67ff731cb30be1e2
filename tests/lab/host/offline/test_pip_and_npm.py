"""`pip` and `npm` in containers and builds install working code through the lab's own index.

The lab is started with --offline, so what pip finds is what this machine has: the distributions
installed beside labkit.
"""

from __future__ import annotations

import subprocess
import sys
from collections.abc import Iterator
from importlib.metadata import version
from pathlib import Path

import pytest

from tests.lab.conftest import Lab, private_lab

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def offline() -> Iterator[Lab]:
    with private_lab(LABKIT_OFFLINE="1") as lab:
        yield lab


def pull(lab: Lab, image: str) -> None:
    pulled = lab.docker("pull", "-q", image, timeout_s=300)
    if "cannot be downloaded" in pulled.stderr or "which is not here" in pulled.stderr:
        pytest.skip(pulled.stderr.strip())
    assert pulled.returncode == 0, pulled.stderr


def test_a_dockerfile_installs_its_requirements_without_a_network(
    offline: Lab, tmp_path: Path
) -> None:
    pull(offline, "python")
    (tmp_path / "requirements.txt").write_text("iniconfig\npluggy>=1\n")
    (tmp_path / "Dockerfile").write_text(
        "FROM python:3-alpine\nWORKDIR /app\nCOPY requirements.txt .\n"
        "RUN pip install --no-cache-dir -r requirements.txt\n"
        'CMD ["python", "-c", "import iniconfig, pluggy; print(pluggy.__version__)"]\n'
    )
    offline.ok("build", "-t", "with-pluggy", str(tmp_path), timeout_s=300)
    assert offline.ok("run", "--rm", "with-pluggy") == version("pluggy") + "\n"


def test_an_unknown_project_gets_pips_own_error(offline: Lab) -> None:
    pull(offline, "python")
    result = offline.docker(
        "run", "--rm", "python", "pip", "install", "nosuch-project", timeout_s=120
    )
    assert result.returncode == 1
    assert "No matching distribution found for nosuch-project" in result.stderr


@pytest.mark.parametrize(
    ("image", "command"),
    [
        ("python", "pip install"),
        ("debian", "apt-get update && apt-get install -y"),
        ("node:alpine", "cd /tmp && npm install"),
    ],
)
def test_explain_says_that_the_offline_mirror_lacks_a_package(
    offline: Lab, image: str, command: str
) -> None:
    pull(offline, image)
    name, script = f"lacking-{image[:4]}", f"{command} nosuch-project"
    offline.docker("run", "--name", name, image, "sh", "-c", script, timeout_s=120)
    argv = [sys.executable, "-m", "labkit.cli", "explain", name]
    answer = subprocess.run(argv, env=offline.env, capture_output=True, text=True, check=False)
    assert "and its cache lacks nosuch-project" in answer.stdout


def test_virtual_environments_and_other_networks_have_the_index_too(offline: Lab) -> None:
    pull(offline, "python")
    offline.ok("network", "create", "apart")
    script = "python -m venv /v && /v/bin/pip install -q pluggy && /v/bin/python -c 'import pluggy'"
    offline.ok("run", "--rm", "--network", "apart", "python", "sh", "-c", script, timeout_s=300)


def test_pypis_own_names_lead_to_the_labs_index_where_its_stand_ins_run(
    offline: Lab, tmp_path: Path
) -> None:
    """As lock files of uv and the first line of many a requirements.txt say them."""
    pull(offline, "python:slim")
    (tmp_path / "requirements.txt").write_text("--index-url https://pypi.org/simple\npluggy\n")
    (tmp_path / "Dockerfile").write_text(
        "FROM python:slim\nCOPY requirements.txt .\nRUN pip install -r requirements.txt\n"
        "RUN python -m venv /v && /v/bin/pip install -r requirements.txt\n"
    )
    offline.ok("build", "-t", "by-name", str(tmp_path), timeout_s=300)
    # The names, and the leave to trust them, come when a container runs; no image has them.
    run = ("run", "--rm", "--add-host", "pypi.org:192.0.2.7", "by-name")
    assert offline.ok(*run, "ls", "/run/labkit") == "pip.conf\nuv.toml\n"
    named = offline.ok(*run, "cat", "/etc/hosts")
    assert "192.0.2.7\tpypi.org\n198.19.255.31\tfiles.pythonhosted.org\t" in named
    offline.ok("create", "--name", "by-name", "by-name")
    (tmp_path / "image").mkdir()
    offline.ok("cp", "by-name:/run/labkit", str(tmp_path / "image"))
    assert list((tmp_path / "image/labkit").iterdir()) == []
    offline.ok("rm", "by-name")


@pytest.mark.skipif(
    not Path("/usr/lib/node_modules/npm").exists(),
    reason="this machine's nodejs has no npm, and an offline lab cannot download it",
)
def test_an_unknown_package_gets_npms_own_error(offline: Lab) -> None:
    pull(offline, "node")
    result = offline.docker(
        "run", "--rm", "-w", "/srv", "node", "npm", "install", "nosuch-package", timeout_s=120
    )
    assert result.returncode == 1
    assert "404 nosuch-package is not cached" in result.stderr

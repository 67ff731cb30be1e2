"""docker-compose 1.29 understands the files of the corpus as we do.

Its `config` prints a compose file again; read by us, it has to be the project that we read from the
original. What its version cannot know is taken out first, and named here.
"""

from __future__ import annotations

import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from labkit.commands.compose_file import load
from labkit.commands.compose_file.model import Project, ProjectOptions

from .compose_corpus import BEYOND, CORPUS, ENVIRONMENT, environment, older_copy

QUICK = ("addresses", "django", "elk", "legacy", "nextcloud", "proxy", "stack", "variables")


@pytest.fixture(scope="module", autouse=True)
def _client() -> None:
    if shutil.which("docker-compose") is None:
        pytest.skip("docker-compose (Debian's 1.29) is not installed")


def meaning(project: Project) -> dict[str, Any]:
    """What a project makes, without the words that 1.29 has no room for."""
    services = {name: dict(service) for name, service in project.services.items()}
    for service in services.values():
        if service.get("healthcheck") == {"disable": True}:
            service["healthcheck"] = {"test": ["NONE"]}  # how 1.29 says it
    return {
        "services": services,
        "networks": project.networks,
        "volumes": project.volumes,
        "secrets": project.secrets,
    }


@pytest.mark.parametrize(
    "name",
    [
        pytest.param(path.name, marks=() if path.name in QUICK else pytest.mark.slow)
        for path in sorted(CORPUS.iterdir())
        if path.name not in BEYOND
    ],
)
def test_docker_compose_config_gives_the_same_project(name: str, tmp_path: Path) -> None:
    folder = tmp_path / name
    ours = older_copy(name, folder)
    result = subprocess.run(
        ["docker-compose", "config"],
        cwd=folder,
        env=environment(),
        capture_output=True,
        text=True,
        timeout=120,
    )
    assert result.returncode == 0, result.stderr
    printed = result.stdout.replace("- service:", "- ")  # its volumes_from says what a name is
    (folder / "printed.yaml").write_text(printed, encoding="utf-8")
    theirs = load(ProjectOptions(folder, ENVIRONMENT, files=["printed.yaml"]))
    assert meaning(theirs) == meaning(ours)

"""Twenty-five compose files as people write them mean what they should."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.commands.compose_file import load, render, without_unused
from labkit.commands.compose_file.model import ProjectOptions
from tests.unit.commands.compose_file.file_corpus import (
    CORPUS,
    ENVIRONMENT,
    NAMES,
    project,
    transcript,
)


@pytest.mark.parametrize("name", NAMES)
def test_a_corpus_file_loads_as_recorded(name: str) -> None:
    assert transcript(name) == (CORPUS / name / "expected.json").read_text(encoding="utf-8")


@pytest.mark.parametrize("name", NAMES)
def test_a_printed_corpus_file_loads_as_the_same_project(name: str, tmp_path: Path) -> None:
    once = project(name)
    (tmp_path / "compose.yaml").write_text(render(once), encoding="utf-8")
    reloaded = without_unused(load(ProjectOptions(tmp_path, ENVIRONMENT, profiles=once.profiles)))
    assert reloaded.services == once.services
    assert (reloaded.name, reloaded.volumes) == (once.name, once.volumes)
    assert render(reloaded) == render(once)

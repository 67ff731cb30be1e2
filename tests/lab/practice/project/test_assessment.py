"""The whole check in real labs: a sound project passes, and a weak one gets its places named."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.kubeapi.programs import find_program
from labkit.client.selection import Selection
from labkit.practice.project.assessment.labs import assess
from labkit.practice.project.assessment.results import Assessment, Harm
from labkit.practice.project.files import catch_up
from tests.lab.conftest import private_lab

from .own_projects import write_repository, write_weak_repository

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200), pytest.mark.namespaces]


@pytest.fixture(autouse=True)
def own_lab(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    with private_lab(LABKIT_OFFLINE="images") as lab:
        for name in ("LABKIT_HOME", "LABKIT_RUN", "LABKIT_OFFLINE"):
            monkeypatch.setenv(name, lab.env[name])
        yield


def assessed(directory: Path) -> Assessment:
    assessment = assess(Selection.from_environment(), directory, lambda _: None, print)
    print(assessment.to_json())
    assert not assessment.with_outcome("undecided")
    return assessment


def test_the_model_solution_passes(tmp_path: Path) -> None:
    if not find_program("helm"):
        pytest.skip("helm is not installed")
    catch_up(tmp_path / "poll", 14)
    assessment = assessed(tmp_path / "poll")
    assert assessment.verdict == "passed"
    untested = {result.name for result in assessment.with_outcome("untested")}
    assert untested == {"manifests", "nodes", "hook", "replaces_earlier_version"}


def test_lost_writes_come_first_with_their_line_and_picture(tmp_path: Path) -> None:
    write_weak_repository(tmp_path / "notes")
    crash, release, *_ = assessed(tmp_path / "notes").with_outcome("failed")
    assert (crash.name, release.name) == ("survives", "replaces_earlier_version")
    assert (crash.harm, release.harm) == (Harm.DATA, Harm.DATA)
    assert list(map(str, crash.places)) == ["kubernetes.yaml:2"]
    assert crash.picture


def test_a_compose_project_is_released_over_its_earlier_commit(tmp_path: Path) -> None:
    write_repository(tmp_path / "guestbook", "guestbook", ("index.php", "<?php", "<?php // 2"))
    outcomes = {result.name: result.outcome for result in assessed(tmp_path / "guestbook").results}
    assert (outcomes["survives"], outcomes["replaces_earlier_version"]) == ("passed", "passed")

"""The milestones in a real lab: right answers pass, and wrong ones fail where they should."""

from __future__ import annotations

import csv
import shutil
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from labkit.base.kubeapi.programs import find_program
from labkit.client.selection import Selection
from labkit.practice.project.check import check_behaviour, check_files, check_project
from labkit.practice.project.files import catch_up
from labkit.practice.project.milestones import MILESTONES
from tests.lab.conftest import Lab, private_lab

from .own_projects import SOUND, WEAK, Work
from .project_answers import RIGHT, WRONG, Answer

pytestmark = pytest.mark.slow

REFERENCES = tuple(Answer(milestone.number, "reference") for milestone in MILESTONES)


@pytest.fixture(scope="module")
def lab(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Lab]:
    """A lab in which the learner runs their own instance, under the names that answers use."""
    with private_lab(LABKIT_OFFLINE="images") as lab:
        labkit(lab, "docker pull -q busybox")
        probe = labkit(lab, "docker run --rm --network none busybox chown 1000 /tmp", check=False)
        if probe.returncode:
            pytest.skip("the lab has no range of user IDs, which the solutions' user needs")
        directory = tmp_path_factory.mktemp("own")
        catch_up(directory, 3)
        labkit(lab, "docker pull -q redis:8")
        labkit(lab, f"docker build -q -t poll:1 {directory}")
        labkit(lab, "docker network create poll")
        labkit(lab, "docker run -d --name poll --network poll -v poll-votes:/data poll:1")
        yield lab


@pytest.fixture(autouse=True)
def in_lab(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("LABKIT_HOME", "LABKIT_RUN", "DOCKER_HOST", "DOCKER_CONFIG"):
        monkeypatch.setenv(name, lab.env[name])


def labkit(lab: Lab, line: str, *, check: bool = True) -> subprocess.CompletedProcess[str]:
    env = {name: value for name, value in lab.env.items() if name != "KUBECONFIG"}
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    return subprocess.run(
        command, env=env, capture_output=True, text=True, timeout=900, check=check
    )


def inventory(lab: Lab) -> dict[str, object]:
    def get(path):
        status, answer = lab.request("GET", path, lab=path.startswith("/v1/"))
        assert status == 200, answer
        return answer

    images = {tag: image["Id"] for image in get("/images/json") for tag in image["RepoTags"] or ()}
    return {
        "containers": {entry["Id"]: entry["State"] for entry in get("/containers/json?all=1")},
        "images": {tag: images[tag] for tag in images if tag.startswith(("poll", "check"))},
        "volumes": {volume["Name"] for volume in get("/volumes")["Volumes"]},
        "networks": {network["Id"] for network in get("/networks")},
        "swarm": get("/info")["Swarm"]["LocalNodeState"],
        "nodes": {node["name"]: node["status"] for node in get("/v1/nodes")},
    }


def write_answer(answer: Answer, directory: Path) -> None:
    catch_up(directory, answer.milestone if answer.base is None else answer.base)
    for name, old, new in answer.edits:
        path = directory / name
        if old:
            assert old in path.read_text()
            path.write_text(path.read_text().replace(old, new))
        elif new:
            path.parent.mkdir(exist_ok=True)
            path.write_text(new)
        else:
            path.unlink()


def case(answer: Answer) -> object:
    is_sample = (answer.milestone, answer.name) == (4, "anonymous-volume-and-open-port")
    marks = () if is_sample else pytest.mark.slow
    return pytest.param(answer, id=f"m{answer.milestone:02}-{answer.name}", marks=marks)


@pytest.mark.parametrize("answer", list(map(case, (*REFERENCES, *RIGHT, *WRONG))))
def test_an_answer_is_judged_and_the_lab_stays_as_it_was(
    lab: Lab, tmp_path: Path, answer: Answer
) -> None:
    if answer.milestone >= 12 and not find_program("helm"):
        pytest.skip("helm is not installed")
    write_answer(answer, tmp_path)
    files, before = sorted(tmp_path.rglob("*")), inventory(lab)
    lines: list[str] = []
    milestone = MILESTONES[answer.milestone - 1]
    findings = check_behaviour(Selection.from_environment(), milestone, tmp_path, lines.append)
    assert all(findings.problems[title] != "" for title in check_files(milestone, tmp_path).unmet)
    print(*lines, sep="\n")
    assert not findings.undecided
    assert len(findings.unmet) == len(answer.unmet)
    assert all(part in title for part, title in zip(answer.unmet, findings.unmet, strict=True))
    assert answer.shows in "\n".join(lines)
    assert (sorted(tmp_path.rglob("*")), inventory(lab)) == (files, before)


@pytest.mark.slow
@pytest.mark.parametrize("work", [*SOUND, *WEAK], ids=lambda w: f"m{w.milestone:02}-{w.name}")
def test_an_application_of_ones_own_is_judged_by_its_behaviour(tmp_path: Path, work: Work) -> None:
    if not find_program("helm"):
        pytest.skip("helm is not installed")
    work.write(tmp_path)
    findings = check_project(
        Selection.from_environment(), MILESTONES[work.milestone - 1], tmp_path, print
    )
    assert not findings.undecided
    assert [work.unmet in title for title in findings.unmet] == [True] * bool(work.unmet)
    assert all(work.shows in findings.problems[title] for title in findings.unmet)


@pytest.mark.slow
def test_the_grader_agrees_with_the_check_and_lists_what_it_lacks(lab: Lab, tmp_path: Path) -> None:
    edits = {
        "as-root": ("Dockerfile", "USER 1000\n", ""),
        "other-image": ("Dockerfile", "python:3.15-slim", "python:3.10-slim"),
        "other-package": ("requirements.txt", "flask", "waitress\nflask"),
    }
    exercise, out = tmp_path / "m3", tmp_path / "grades"
    labkit(lab, f"project assign 3 {exercise}")
    for student, edit in edits.items():
        folder = tmp_path / "in" / student / "m3"
        write_answer(Answer(3, student, (edit,)), folder / "project")
        shutil.copy(exercise / "m3.ipynb", folder)
    labkit(lab, f"grade {exercise} --submissions {tmp_path / 'in'} --out {out} --jobs 1")
    scores = [row["score"] for row in csv.DictReader((out / "grades.csv").read_text().splitlines())]
    assert scores == ["6.67", "", ""]
    review = (out / "needs-review.csv").read_text()
    assert "python:3.10-slim" in review
    assert "waitress" in review

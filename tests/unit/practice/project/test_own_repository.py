"""`project start` in an existing repository, and what the other commands then do to it."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from labkit import cli
from labkit.load.application import read_application
from labkit.practice.project.borrowed import borrowed
from labkit.practice.project.check import check_files
from labkit.practice.project.files import WORKFLOW, catch_up
from labkit.practice.project.folder import project_for
from labkit.practice.project.milestones import MILESTONES
from labkit.practice.project.release import ReleaseTrial
from tests.lab.practice.project.own_projects import Work


@pytest.fixture
def repository(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    for name in ("HOME", "LABKIT_HOME", "LABKIT_RUN"):
        monkeypatch.setenv(name, str(tmp_path / name))
    (directory := tmp_path / "My Shop").mkdir()
    monkeypatch.chdir(directory)
    return directory


def write(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def test_starting_adds_one_file_and_names_what_it_lacks(repository: Path, capsys) -> None:
    compose = "services: {api: {build: ., env_file: .env}}"  # which cannot be started
    write(repository, {"Dockerfile": "FROM python", "compose.yaml": compose})
    assert cli.main(["project", "start"]) == 0
    assert "`port`: the application could not be started" in capsys.readouterr().out
    assert project_for(repository.parent) == repository
    assert cli.main(["project", "catch-up", "5"]) != 0
    names = sorted(path.name for path in repository.iterdir())
    assert names == ["Dockerfile", "compose.yaml", "labkit.toml"]


@pytest.mark.parametrize("prefix", ["api-orders", "orders-prod", "prod-orders", "blue-backend"])
def test_a_release_of_any_name_is_found(repository: Path, prefix: str) -> None:
    Work("orders", 7).write(repository)
    write(repository, {"chart/Chart.yaml": ""})

    def workload(name: str, image: str) -> dict:
        pod = {"metadata": {"labels": {"is": name}}, "spec": {"containers": [{"image": image}]}}
        return {"kind": "Deployment", "metadata": {"name": name}, "spec": {"template": pod}}

    service = {"kind": "Service", "metadata": {"name": "x"}, "spec": {"selector": {"is": prefix}}}
    others = [workload(f"{prefix}-worker", "orders:2"), workload(f"{prefix}-db", "postgres")]
    trial = ReleaseTrial(repository, read_application(repository))
    trial.adopt([*others, workload(prefix, "localhost:5000/orders:2"), service])
    names = {key: obj["metadata"]["name"] for key, obj in trial.workloads.items()}
    assert names == {"api": prefix, "db": f"{prefix}-db"}


def test_a_releases_files_can_be_rendered_outside_the_sandbox(repository, monkeypatch, short_tmp):
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    Work("orders", 7).write(repository)
    trial = ReleaseTrial(repository, read_application(repository))
    assert trial.render("REGISTRY", program="printenv").strip() == "localhost:5000"


def test_a_begun_poll_stays_the_poll(repository: Path) -> None:
    catch_up(repository, 4)
    (repository / "labkit.toml").unlink()  # as up to 0.11.0
    assert cli.main(["project", "start", "--dir", "."]) == 0
    assert read_application(repository).requirements == "poll"


def test_hints_have_the_applications_names(repository: Path, capsys) -> None:
    Work("orders", 7).write(repository)
    for number in range(1, 15):
        assert cli.main(["project", "hint", str(number)]) == 0
    goals = [line for line in capsys.readouterr().out.splitlines() if line.startswith("- ")]
    assert "- api waits until db is healthy" in goals
    assert not [goal for goal in goals if any(w in goal for w in ("web", "edis", "vote", "5000"))]


def test_the_workflow_needs_a_script_and_replaces_nothing(repository: Path) -> None:
    Work("notes", 7).write(repository)
    assert cli.main(["project", "workflow"]) != 0
    write(repository, {"release.sh": ""})
    assert cli.main(["project", "workflow"]) == 0
    assert "./release.sh" in (repository / WORKFLOW).read_text()
    write(repository, {WORKFLOW: "mine"})
    assert cli.main(["project", "workflow"]) != 0
    assert (repository / WORKFLOW).read_text() == "mine"


def test_what_is_borrowed_follows_from_the_files(repository: Path) -> None:
    Work("notes", 7).write(repository)
    subjects = [sentence.partition(":")[0] for sentence in borrowed(repository)]
    assert subjects == [
        "Local images",
        "The Gateway class `nginx`",
        "The host name `notes.test`",
        "Storage",
        "Releases",
    ]
    shutil.copy(repository / "Dockerfile", repository / "release.sh")
    write(repository, {WORKFLOW: "", "gateway.yaml": ""})
    assert len(list(borrowed(repository))) == 2


def test_a_broken_compose_file_is_refused_before_the_first_build(repository: Path) -> None:
    Work("guestbook", 1).write(repository)
    assert not check_files(MILESTONES[0], repository).unmet
    write(repository, {"compose.yaml": "services: ["})
    assert "serves" in check_files(MILESTONES[0], repository).unmet[0]

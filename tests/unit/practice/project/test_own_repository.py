"""`project start` in an existing repository, and what the other commands then do to it."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from labkit import cli
from labkit.load.application import Build, read_application
from labkit.practice.project import draft
from labkit.practice.project.borrowed import borrowed
from labkit.practice.project.check import check_files
from labkit.practice.project.files import WORKFLOW, catch_up
from labkit.practice.project.folder import project_for
from labkit.practice.project.milestones import MILESTONES
from labkit.practice.project.release import ReleaseTrial
from tests.lab.practice.project.own_projects import Work

COMPOSE = """
services:
  edge: {build: {context: ., dockerfile: edge/Dockerfile}, ports: ["80:80"], depends_on: [api]}
  migrate: {build: backend, command: migrate}
  worker: {build: backend, command: work}
  api:
    build: backend
    depends_on: {migrate: {condition: service_completed_successfully}}
  adminer: {image: adminer, ports: ["8081:8080"]}
  db: {image: "postgres:17", ports: ["5432:5432"]}
  cache: {image: "valkey/valkey:8"}
"""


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


def test_build_arguments_are_drafted_without_a_secret_from_elsewhere(repository: Path) -> None:
    compose = 'services: {api: {build: {context: ., args: {SITE: shop, URL: "${URL}"}}}}'
    write(repository, {"compose.yaml": compose, "Dockerfile": "FROM node", ".env": "URL=s3cr3t"})
    builds = draft.observe(repository, pytest.fail)["builds"]
    assert builds == {"my-shop": {"context": ".", "args": {"SITE": "shop"}}}


def test_the_server_is_told_from_its_proxy_worker_and_migration(repository: Path) -> None:
    backend = "FROM node\nEXPOSE 3000/tcp\nHEALTHCHECK CMD curl -f http://localhost:3000/up"
    files = {
        "compose.yaml": COMPOSE,
        "backend/Dockerfile": backend,
        "edge/Dockerfile": "FROM nginx",
    }
    write(repository, files | {"deploy/overlays/dev/kustomization.yaml": ""})
    fields = draft.observe(repository, pytest.fail)
    answers = iter(["POST /", 'POST /a {"b": "{{id}}"}', "a", "/a"])
    complaints: list[str] = []
    draft.complete(fields, lambda _: next(answers), complaints.append)
    write(repository, {"labkit.toml": draft.text_of(fields)})
    application = read_application(repository)
    assert (application.service, application.port, application.health) == ("api", 3000, "/up")
    assert (application.entry, set(application.stores)) == ("edge", {"db", "cache"})
    assert application.builds == {
        "my-shop": Build("backend", "backend/Dockerfile"),
        "my-shop-edge": Build(".", "edge/Dockerfile"),
    }
    assert application.manifests == ("deploy/overlays/dev",)
    assert (application.scenario.write.request.body, len(complaints)) == ('{"b": "{{id}}"}', 2)


def test_starting_adds_one_file_and_names_what_it_lacks(repository: Path, capsys) -> None:
    write(repository, {"Dockerfile": "FROM python\nENV PORT=8000\nVOLUME /srv/data"})
    assert cli.main(["project", "start"]) == 0
    assert "It lacks `health`. It lacks `write`. It lacks `read`." in capsys.readouterr().out
    assert sorted(path.name for path in repository.iterdir()) == ["Dockerfile", "labkit.toml"]
    assert project_for(repository.parent) == repository
    text = (repository / "labkit.toml").read_text()
    assert cli.main(["project", "start"]) != 0
    assert cli.main(["project", "catch-up", "5"]) != 0
    assert (repository / "labkit.toml").read_text() == text
    assert len(list(repository.iterdir())) == 2
    for key in ("health", "write", "read"):
        text = text.replace(f"# {key} =", f"{key} =")
    write(repository, {"labkit.toml": text})
    assert read_application(repository).data_directory == "/srv/data"


def test_the_manifests_name_the_image_and_the_secrets(repository: Path) -> None:
    Work("orders", 7).write(repository)
    text = (repository / "kubernetes.yaml").read_text().replace("orders:1", "a.example/b/shop:2")
    secret = "valueFrom: {secretKeyRef: {name: api, key: TOKEN}}"
    write(repository, {"k8s/all.yaml": text.replace("value: example-token", secret)})
    write(repository, {".env": "OTHER=1", ".env.k8s": "TOKEN=1"})
    assert draft.observe(repository, pytest.fail) == {
        "image": "shop",
        "service": "api",
        "health": "/ready",
        "secrets": {"api": ".env.k8s"},
    }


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

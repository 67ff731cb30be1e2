"""What `project start` takes from a repository's files, what it asks, and what it saves."""

from __future__ import annotations

import json
from contextlib import closing, nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from labkit.base.errors import Conflict, InvalidParameter, Unavailable
from labkit.base.lab.paths import LabPaths
from labkit.client.diagnosis.kube_facts import Cluster
from labkit.cluster.control import View
from labkit.commands.surface import BufferSurface
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.start import watching
from labkit.practice.project.start.command import describe
from labkit.practice.project.start.description import Description, save, unedited_text
from labkit.practice.project.start.instance import Instance
from labkit.practice.project.start.layout import read_model
from labkit.practice.project.start.model import Model, Service
from labkit.practice.project.start.observation import data_directories
from labkit.practice.project.start.questions import User
from labkit.practice.project.start.running_copy import RunningCopy
from labkit.practice.project.start.survey import Survey

STAGES = "FROM node AS dev\nFROM node AS final"


@pytest.fixture
def shop(tmp_path: Path) -> Path:
    (directory := tmp_path / "My Shop").mkdir()
    return directory


def write(directory: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (directory / name).parent.mkdir(parents=True, exist_ok=True)
        (directory / name).write_text(text)


def call(answers: list[str] | None = None):
    return SimpleNamespace(surface=BufferSurface(answers=answers), name="labkit project start")


def read(directory: Path, answers: list[str] | None = None, **seen) -> Description:
    """Return the description if a run had shown only `seen`."""
    user, description = User(call(answers)), Description()
    Survey(read_model(directory, user, description), user, description, **seen).conclude()
    return description


def gaps(description: Description) -> set[str]:
    return {key for key, _ in description.gaps} - {"port", "health", "write"}


def workload(name: str, image: str, more: str = "") -> str:
    pod = f"{{spec: {{containers: [{{image: '{image}', {more}}}]}}}}"
    head = f"apiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: {name}}}"
    return f"{head}\nspec: {{template: {pod}}}"


def test_ports_and_directories_are_not_taken_from_a_dockerfile(shop: Path) -> None:
    write(shop, {"Dockerfile": "FROM python\nEXPOSE 8000\nVOLUME /srv/data"})
    assert read(shop).facts == {"image": "my-shop", "service": "my-shop"}


def test_a_picture_of_a_dockerfile_is_no_candidate(shop: Path) -> None:
    write(shop, {"Dockerfile": "FROM python", "notes/1.Dockerfile.png": ""})
    assert read(shop).facts["image"] == "my-shop"


def test_the_server_is_asked_for_unless_the_run_shows_it(shop: Path) -> None:
    compose = """services:
      edge: {build: {context: ., dockerfile: edge/Dockerfile}, ports: ["80:80"]}
      worker: {build: backend}
      WebApp: {build: backend}
      adminer: {image: adminer}
      db: {image: "postgres:17"}
    """
    files = {"backend/Dockerfile": "FROM node", "edge/Dockerfile": "FROM nginx"}
    write(shop, {"compose.yaml": compose, **files})
    assert gaps(read(shop)) == {"service", "image"}
    assert (
        read(shop, ["9", "WebApp"]).facts
        == read(shop, not_servers={"worker"}).facts
        == {
            "image": "my-shop-webapp",
            "service": "WebApp",
            "store": "db",
            "builds": {
                "my-shop-webapp": "backend",
                "my-shop-edge": {"context": ".", "dockerfile": "edge/Dockerfile"},
            },
        }
    )


def test_a_development_stage_is_not_released_unless_it_is_chosen(shop: Path) -> None:
    compose = "services: {web: {build: {context: ., target: dev}}}"
    write(shop, {"compose.yaml": compose, "Dockerfile": STAGES})
    unasked = read(shop)
    assert "builds" not in unasked.facts
    assert "gets final" in dict(unasked.gaps)["builds"]
    assert read(shop, ["dev"]).facts["builds"] == {"my-shop": {"context": ".", "target": "dev"}}


def test_a_dockerfile_for_development_and_an_unknown_store_are_in_doubt(shop: Path) -> None:
    compose = """services:
      web:
        build: {dockerfile: Dockerfile.dev}
        depends_on: {migrate: {condition: service_completed_successfully}}
      migrate: {image: postgres}
      sql: {image: a.example/mssql/server}
    """
    write(shop, {"compose.yaml": compose, "Dockerfile": STAGES, "Dockerfile.dev": STAGES})
    assert gaps(read(shop)) == {"builds", "store"}
    answered = read(shop, ["Dockerfile"], holders=["sql"])
    assert answered.facts == {"image": "my-shop", "service": "web", "store": "sql"}
    assert not gaps(answered)


def test_a_build_argument_from_a_variable_is_named_and_not_saved(shop: Path) -> None:
    compose = 'services: {api: {build: {context: ., args: {SITE: shop, URL: "${URL}"}}}}'
    write(shop, {"compose.yaml": compose, "Dockerfile": "FROM node", ".env": "URL=s3cr3t"})
    description = read(shop)
    assert description.facts["builds"] == {"my-shop": {"context": ".", "args": {"SITE": "shop"}}}
    assert "URL" in description.text
    assert "s3cr3t" not in description.text


def test_an_image_that_compose_only_names_is_ours_if_an_answer_or_a_run_says_so(shop: Path) -> None:
    compose = 'services: {api: {image: "orders:2", ports: ["80:8000"]}, db: {image: mysql}}'
    write(shop, {"compose.yaml": compose, "Dockerfile": "FROM node"})
    assert read(shop).facts == read(shop, http_ports={"api": [80]}).facts == {"store": "db"}
    expected = {"image": "orders", "service": "api", "store": "db"}
    assert read(shop, ["1"]).facts == read(shop, http_ports={"api": [8000]}).facts == expected


def test_one_of_several_dockerfiles_is_asked_for_with_the_context_that_it_needs(shop: Path) -> None:
    api = "FROM node\nCOPY package.json ."
    write(shop, {"api/Dockerfile": api, "web/Dockerfile": "FROM node", "package.json": ""})
    with pytest.raises(InvalidParameter, match="api/Dockerfile, web/Dockerfile"):
        read(shop)
    build = {"context": ".", "dockerfile": "api/Dockerfile"}
    assert read(shop, ["1"]).facts["builds"] == {"my-shop": build}


def test_a_compose_file_in_a_folder_is_described_from_the_top(shop: Path) -> None:
    compose = "services: {app: {build: ../backend}}"
    write(shop, {"deploy/compose.yaml": compose, "backend/Dockerfile": "FROM node"})
    assert read(shop).facts["compose"] == "deploy/compose.yaml"
    with pytest.raises(InvalidParameter, match="outside") as error:
        read(shop / "deploy")
    assert str(shop) in error.value.hint


def test_the_manifests_name_the_image_and_rivals_and_secrets_are_asked_for(shop: Path) -> None:
    api = workload("api", "a.example/b/orders:2", "envFrom: [{secretRef: {name: db}}]")
    write(shop, {"compose.yaml": "services: {api: {build: .}}", "Dockerfile": "FROM node"})
    write(shop, {"ops/api/a.yaml": api, "ops/db/a.yaml": workload("db", "redis"), ".env": ""})
    description = read(shop)
    assert description.facts["manifests"] == ["ops/api", "ops/db"]
    assert (description.facts["image"], gaps(description)) == ("orders", {"secrets"})
    write(shop, {"ops/prod/a.yaml": api})
    assert "manifests" in gaps(read(shop))
    facts = read(shop, ["ops/prod", ".env"]).facts
    assert (facts["manifests"], facts["secrets"]) == ("ops/prod", {"db": ".env"})


def test_a_tools_settings_and_a_second_definition_are_not_deployed(shop: Path) -> None:
    service = "apiVersion: v1\nkind: Service\nmetadata: {name: api}"
    files = {
        "app/a.yaml": f"{workload('api', 'shop')}\n---\n{service}",
        "app/cluster.yaml": "apiVersion: k3d.io/v1alpha5\nkind: Simple\nmetadata: {name: a}",
        "config/a.yaml": service.replace("Service", "ConfigMap"),
        "node-port/a.yaml": service,
    }
    write(shop, {"Dockerfile": "FROM node", **{f"ops/{name}": files[name] for name in files}})
    assert read(shop).facts["manifests"] == ["ops/app/a.yaml", "ops/config"]


def test_a_missing_file_of_variables_is_copied_only_on_request(shop: Path) -> None:
    compose = "services: {api: {build: ., env_file: .env}}"
    write(shop, {"compose.yaml": compose, "Dockerfile": "FROM node", ".env.example": "A=b"})
    describe(first := call(), shop)
    assert "Compose needs .env" in first.surface.stdout
    assert unedited_text(shop)
    assert not (shop / ".env").exists()
    assert not read_model(shop, User(call(["1"])), Description()).obstacle
    assert (shop / ".env").read_text() == "A=b"


def test_only_an_unfinished_file_that_nobody_has_edited_is_replaced(shop: Path) -> None:
    path = shop / "labkit.toml"
    for service in ("a", "b"):
        save(Description({"service": service}, [("port", "why\nport = 1")]), shop)
    path.write_text(edited := path.read_text().replace("# health", "health") + 'image = "b"\n')
    describe(again := call(), shop)
    assert "still lacks `port`, `health`" in again.surface.stdout
    with pytest.raises(Conflict, match="stays as it is"):
        save(Description({"service": "c"}), shop)
    assert path.read_text() == edited


def test_a_search_for_the_word_that_was_cut_short_is_no_result() -> None:
    container = SimpleNamespace(running=True, pid=7, details={"Mounts": []})
    instance = Instance()
    instance._started_at, instance._containers = 0, lambda: [("api", "", "", container)]
    instance._trial = SimpleNamespace(on_host=lambda _: ExecResult(143, "", ""))
    with pytest.raises(Unavailable, match="the search in api"):
        instance.find("walrus482", ["api"])


@pytest.mark.parametrize(
    ("spec", "reason"),
    [
        ({"nodeSelector": {"disk": "ssd"}}, "no node has the label disk=ssd of its nodeSelector"),
        ({"affinity": {"nodeAffinity": {}}}, "didn't match Pod's node affinity/selector"),
    ],
)
def test_a_pod_that_fits_no_node_is_explained(spec, reason, monkeypatch, capsys) -> None:
    message = "0/1 nodes are available: 1 node(s) didn't match Pod's node affinity/selector."
    status = {"conditions": [{"type": "PodScheduled", "status": "False", "message": message}]}
    pod = {"metadata": {"name": "api-1", "namespace": "shop"}, "spec": spec, "status": status}
    view = View()
    view.put("pods/shop/api-1", {"kind": "Pod", **pod}, 1)
    view.put("nodes/node1", {"kind": "Node", "metadata": {"name": "node1"}, "spec": {}}, 1)
    trial = Mock(KubeTrial, workloads={"api": {}}, paths=LabPaths.from_environment())
    trial.pods.return_value, trial.members.return_value = [pod], []
    replacements = {
        "read_application": Mock(),
        "trial_for": lambda *_: trial,
        "Facts": lambda _: nullcontext(SimpleNamespace(whole_cluster=Cluster(view))),
        "START_S": -1,
    }
    for name, value in replacements.items():
        monkeypatch.setattr(f"{Instance.__module__}.{name}", value)
    Instance().start("kubernetes", {"api": True})
    reply, user = json.loads(capsys.readouterr().out), User(call())
    survey = Survey(Model("kubernetes", {"api": Service("api")}), user, Description())
    with closing(RunningCopy(Mock(clients=lambda: (None, None)), [], reply["pending"])) as copy:
        watching._observe(copy, survey)
    text = " ".join(user.call.surface.stdout.split())
    assert "api has no container Pod api-1 is Pending" in text
    assert reason in text
    assert "remove a nodeSelector" in text


def test_data_is_in_the_volume_or_the_directory_that_has_the_word() -> None:
    files = ["/data/a/b.db", "/srv/n.json", "/var/log/x", "/app/app.log", "/tmp/sess_1"]
    assert data_directories(files, ["/data", "/srv/n.json"]) == ["/data", "/srv"]

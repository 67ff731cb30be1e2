"""One private lab for all chapters: its own folders, and nothing of it left afterwards."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from traitlets.config import Config

from labkit.base.errors import Conflict, LabkitError
from labkit.base.kubeapi.programs import DIRECTORY_VARIABLE, installed_programs
from labkit.base.lab.paths import LabPaths
from labkit.client import Client, LabClient, ensure_daemon
from labkit.client.selection import Selection
from labkit.client.shutdown import remove_lab, take_down
from labkit.records.labs.labs import all_labs
from tests.support.kustomize import need_kustomize
from tests.support.online.control import is_behind_mock

ROOT = Path(__file__).resolve().parents[2]
CI_LESSONS = ("05", "12")
"""`.ci/run` itself runs a chapter on Kubernetes."""
"""The chapters and exercises that run before a change lands."""


@pytest.fixture(scope="package")
def private_lab() -> Iterator[LabPaths]:
    """The lab for the tests of this folder."""
    with temporary_lab() as paths:
        yield paths


@contextmanager
def temporary_lab() -> Iterator[LabPaths]:
    """A running lab; LABKIT_HOME and LABKIT_RUN point at it until the block ends."""
    folder = Path(tempfile.mkdtemp(prefix="lknb", dir="/tmp"))
    paths = LabPaths(folder / "home", folder / "run")
    names = ("LABKIT_HOME", "LABKIT_RUN", "LABKIT_LESSON_MEMORY", "DOCKER_HOST")
    saved = {name: os.environ.get(name) for name in names}
    os.environ["LABKIT_LESSON_MEMORY"] = "400m"  # or the labs of finished tests would pile up
    os.environ |= {"LABKIT_HOME": str(paths.home), "LABKIT_RUN": str(paths.run)}
    os.environ.pop("DOCKER_HOST", None)
    try:
        paths.prepare()
        ensure_daemon(paths)
        try:
            yield paths
        finally:
            subprocess.run([sys.executable, "-m", "labkit.cli", "down"], check=True, cwd=ROOT)
        assert not paths.docker_socket.exists()
    finally:
        for name, value in saved.items():
            os.environ.pop(name, None)
            if value is not None:
                os.environ[name] = value
        shutil.rmtree(folder, ignore_errors=True)


@pytest.fixture
def lab(private_lab: LabPaths) -> Iterator[LabPaths]:
    """The private lab, which a chapter must leave as it found it."""
    before = objects(private_lab)
    yield private_lab
    after = objects(private_lab)
    remove_everything(private_lab)  # a chapter that failed must not fail the next test too
    assert after == before


@contextmanager
def clients(paths: LabPaths) -> Iterator[tuple[Client, LabClient]]:
    """Both APIs of a lab, closed at the end."""
    docker = Client.of_lab(Selection(paths))
    lab = LabClient(Selection(paths))
    try:
        yield docker, lab
    finally:
        docker.close()
        lab.close()


@contextmanager
def over_unix_sockets() -> Iterator[Config]:
    """Settings for nbclient. A parallel test can take a TCP port before the kernel binds it."""
    with tempfile.TemporaryDirectory(prefix="lkk", dir="/tmp") as sockets:
        yield Config(KernelManager={"transport": "ipc", "ip": f"{sockets}/kernel"})


def objects(paths: LabPaths) -> set[str]:
    """Names of all containers and boxes."""
    ensure_daemon(paths)  # `labkit down` in a lesson stops every lab
    with clients(paths) as (docker, lab):
        containers = docker.json("GET", "/containers/json", query={"all": "1"})
        boxes = lab.json("GET", "/v1/boxes")
    return {name for container in containers for name in container["Names"]} | {
        box["name"] for box in boxes
    }


def need_images(paths: LabPaths, notebook: Path) -> None:
    """Skip where an image that a notebook is about can neither be pulled nor built here."""
    name = notebook.stem if notebook.suffix else notebook.name
    if "24-control-plane" in (name, notebook.parent.name) and not installed_programs():
        pytest.skip(f"needs etcd and kube-apiserver, on PATH or in {DIRECTORY_VARIABLE}")
    if {"23-packaging", "26-shipping"} & {name, notebook.parent.name} or (
        notebook.name == "27-unknown-cluster.ipynb"
    ):
        need_kustomize()
    if is_behind_mock():
        return  # the course fetches its images itself, and must succeed
    expected = {"06-registries": ["registry:3"]}.get(name, [])
    if notebook.parent.name == "notebooks":
        expected = {
            "00-why-containers": ["python:slim"],
            "09-compose": ["redis:8", "nginx:1.31", "node:26-slim"],
            "10-health": ["registry:3"],
            "17-services": ["nginx"],
            "20-capstone": ["redis", "postgres:17"],
            "21-access-control": ["nginx"],
            "23-packaging": ["python:slim"],
            "24-control-plane": ["python:slim"],
            "25-containerizing": ["node:slim", "postgres:17"],
            "26-shipping": ["python:slim", "registry:3", "nginx", "node:slim", "postgres:17"],
            "27-unknown-cluster": ["python:slim", "redis"],
        }.get(name, expected)
    for image in expected:
        with clients(paths) as (docker, _):
            try:
                for line in docker.stream("POST", "/images/create", query={"fromImage": image}):
                    if "error" in line:
                        pytest.skip(f"no {image} here: {line['error']}")
            except LabkitError as error:
                pytest.skip(f"no {image} here: {error.message}")


def remove_everything(paths: LabPaths) -> None:
    """Exercises leave their work to the student; the next test must not see them."""
    for lesson in all_labs(paths):
        if not lesson.is_temporary:  # that one removes itself
            take_down(lesson.paths, remove_data=True)
            remove_lab(lesson.paths)
    ensure_daemon(paths)
    with clients(paths) as (docker, lab):
        if docker.json("GET", "/info")["Swarm"]["LocalNodeState"] != "inactive":
            docker.request("POST", "/swarm/leave", query={"force": "1"})
        with suppress(Conflict):  # none is up
            lab.json("DELETE", "/v1/swarm")
        # Without `health`, the request fails if a notebook left no API server running.
        if lab.json("GET", "/v1/kube", query={"health": "1"})["state"] != "absent":
            lab.request("DELETE", "/v1/kube")
        nodes = [node["name"] for node in lab.json("GET", "/v1/nodes") if node["name"] != "default"]
        if nodes:
            lab.json("DELETE", "/v1/nodes", {"names": nodes})
        for container in docker.json("GET", "/containers/json", query={"all": "1"}):
            docker.request(
                "DELETE", f"/containers/{container['Id']}", query={"force": "1", "v": "1"}
            )
        docker.request("POST", "/networks/prune")
        docker.request("POST", "/volumes/prune", query={"filters": '{"all": ["true"]}'})
        for image in docker.json("GET", "/images/json"):
            built = () if image["RepoDigests"] else image["RepoTags"] or ()
            for tag in (tag for tag in built if "/" not in tag):  # the pods' sandbox image stays
                docker.request("DELETE", f"/images/{tag}", query={"force": "1"})
        for container in lab.json("GET", "/v1/boxes"):
            lab.request("DELETE", f"/v1/boxes/{container['id']}")


def with_tiers(lessons: list[Path]) -> list[object]:
    """Return lessons as test parameters, of which all but CI_LESSONS are left to a release."""
    return [
        pytest.param(path, marks=[] if path.name[:2] in CI_LESSONS else [pytest.mark.release])
        for path in lessons
    ]

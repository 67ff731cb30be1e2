"""What a service's description becomes in the engine's words."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import CommandError
from labkit.commands.compose.convert.container import CreateOptions, create_body
from labkit.commands.compose_file import load
from labkit.commands.compose_file.model import Project, ProjectOptions

IMAGE = {"Id": "sha256:1", "Config": {"Volumes": {"/var/lib/db": {}}}}


def read(tmp_path: Path, text: str) -> Project:
    folder = tmp_path / "shop"
    folder.mkdir()
    return load(ProjectOptions(cwd=folder, environ={}, files=["-"], stdin=text))


def body(project: Project, name: str = "web", **more: Any) -> dict[str, Any]:
    making = CreateOptions(
        name=f"shop-{name}-1", image_name="busybox", image=IMAGE, config_hash="h", **more
    )
    return create_body(project, name, project.services[name], making)


def test_use_api_socket_binds_the_docker_socket(tmp_path: Path) -> None:
    text = "services: {web: {image: busybox, use_api_socket: true}}"
    socket = "/var/run/docker.sock"
    assert body(read(tmp_path, text))["HostConfig"]["Binds"] == [f"{socket}:{socket}:rw"]


def test_common_keys_become_the_container_body(tmp_path: Path) -> None:
    project = read(
        tmp_path,
        """
services:
  web:
    image: busybox
    command: sleep 10
    environment: {A: 1, EMPTY: ""}
    ports: ["127.0.0.1:8080:80", "53/udp"]
    restart: on-failure:3
    stop_grace_period: 1m30s
    mem_limit: 64m
    cpus: 0.5
    init: false
    ulimits: {nofile: {soft: 10, hard: 20}, nproc: 5}
    extra_hosts: ["api=10.0.0.1"]
    healthcheck: {test: exit 0, interval: 5s, retries: 2}
    networks: {default: {aliases: [shop]}}
""",
    )
    request = body(project)
    assert request["Cmd"] == ["sleep", "10"]
    assert sorted(request["Env"]) == ["A=1", "EMPTY="]
    assert request["StopTimeout"] == 90
    assert request["ExposedPorts"] == {"80/tcp": {}, "53/udp": {}}
    assert request["Healthcheck"] == {
        "Test": ["CMD-SHELL", "exit 0"],
        "Interval": 5_000_000_000,
        "Retries": 2,
    }
    host = request["HostConfig"]
    assert host["PortBindings"]["80/tcp"] == [{"HostIp": "127.0.0.1", "HostPort": "8080"}]
    assert host["RestartPolicy"] == {"Name": "on-failure", "MaximumRetryCount": 3}
    assert (host["Memory"], host["NanoCpus"], host["Init"]) == (64 << 20, 500_000_000, False)
    assert host["Ulimits"] == [
        {"Name": "nofile", "Soft": 10, "Hard": 20},
        {"Name": "nproc", "Soft": 5, "Hard": 5},
    ]
    assert host["ExtraHosts"] == ["api:10.0.0.1"]
    assert host["NetworkMode"] == "shop_default"
    endpoint = request["NetworkingConfig"]["EndpointsConfig"]["shop_default"]
    assert endpoint["Aliases"] == ["shop-web-1", "web", "shop"]
    assert "Entrypoint" not in request, "the image's own"


def test_a_recreated_container_inherits_its_anonymous_volumes(tmp_path: Path) -> None:
    text = "services: {web: {image: busybox, volumes: ['/a', 'kept:/b', './c:/c:ro']}}\n"
    project = read(tmp_path, text + "volumes: {kept: }")
    fresh = body(project)
    assert fresh["Volumes"] == {"/a": {}}
    assert fresh["HostConfig"]["Binds"] == [f"{project.working_dir}/c:/c:ro"]
    assert [mount["Source"] for mount in fresh["HostConfig"]["Mounts"]] == ["shop_kept"]
    before = [
        {"Type": "volume", "Name": "1" * 64, "Destination": "/a", "RW": True},
        {"Type": "volume", "Name": "2" * 64, "Destination": "/var/lib/db", "RW": True},
        {"Type": "volume", "Name": "shop_kept", "Destination": "/b", "RW": True},
    ]
    request = body(project, inherited=before)
    mounts = {mount["Target"]: mount["Source"] for mount in request["HostConfig"]["Mounts"]}
    assert mounts == {"/a": "1" * 64, "/b": "shop_kept", "/var/lib/db": "2" * 64}
    assert "Volumes" not in request


def test_namespaces_of_another_service_are_those_of_its_container(tmp_path: Path) -> None:
    project = read(
        tmp_path,
        """
services:
  db: {image: busybox}
  web: {image: busybox, network_mode: "service:db", pid: "service:db", volumes_from: ["db:ro"]}
""",
    )
    request = body(project, owners={"db": "abc"})
    host = request["HostConfig"]
    assert (host["NetworkMode"], host["PidMode"]) == ("container:abc", "container:abc")
    assert host["VolumesFrom"] == ["abc:ro"]
    assert "NetworkingConfig" not in request
    with pytest.raises(CommandError, match='no container of service "db"'):
        body(project)


def test_a_missing_secret_is_reported_before_anything_is_created(tmp_path: Path) -> None:
    project = read(
        tmp_path,
        "services: {web: {image: busybox, secrets: [key]}}\nsecrets: {key: {file: ./nowhere}}",
    )
    with pytest.raises(CommandError, match="nowhere does not exist"):
        body(project)

"""docker-compose 1.29 and our compose make the same containers, networks and volumes of a file.

Both create the projects of the corpus in one lab, ours with `--compatibility`. What they make is
compared as the engine describes it; what may differ is taken out below, each with its reason.
"""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from labkit.commands.compose_file import image_of, load
from labkit.commands.compose_file.model import ProjectOptions
from tests.lab.conftest import Lab

from .compose_corpus import environment, older_copy

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        shutil.which("docker-compose") is None, reason="docker-compose (Debian's 1.29) is missing"
    ),
]

PROJECTS = ["addresses", "elk", "legacy", "nextcloud", "traefik"]
MORE = ["anchors", "django", "kafka", "node", "override", "proxy", "selenium", "shell"]
MORE += ["visits", "voting", "wordpress"]
# Two are missing. "vpn": without a running owner 1.29 gives up on `network_mode: service:…`.
# "stack": version 2 refuses a secret that only a swarm has, 1.29 goes on without it.

# The subnets that the engine gives out by itself, in the order in which networks are made.
GIVEN = re.compile(r"172\.(1[6-9]|2\d|3[01])\.0\.0/16|192\.168\.\d+\.0/20")

RUNNING = """
version: "2.4"
services:
  web:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    depends_on: [app]
    ports: ["127.0.0.1::80"]
    networks: [front]
  app:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    links: ["db:database"]
    mem_limit: 64m
    networks: {front: , back: {aliases: [api]}}
  db:
    image: busybox
    command: sleep 1000
    stop_signal: KILL
    scale: 2
    volumes: ["data:/data", "/unnamed"]
    networks: [back]
networks: {front: , back: {internal: true}}
volumes: {data: }
"""


class Side:
    """One of the two clients in a project's folder."""

    def __init__(self, lab: Lab, folder: Path, *program: str) -> None:
        self.lab = lab
        self.folder = folder
        self.program = program

    def __call__(self, *args: str) -> None:
        result = subprocess.run(
            [*self.program, *args],
            cwd=self.folder,
            env={**self.lab.env, **environment(), "PYTHONPATH": ""},
            stdin=subprocess.DEVNULL,
            capture_output=True,
            text=True,
            timeout=200,
            check=False,
        )
        assert result.returncode == 0, f"{args}: {result.stdout}{result.stderr}{self.lab.log()}"

    def makes(self, *args: str) -> dict[str, Any]:
        """What is there after a command; afterwards nothing is."""
        try:
            self(*args)
            return project_objects(self.lab, self.folder.name)
        finally:
            self("down", "-v")


def sides(lab: Lab, folder: Path) -> tuple[Side, Side]:
    program = str(Path(sys.executable).with_name("labkit"))
    return Side(lab, folder, "docker-compose"), Side(
        lab, folder, program, "compose", "--compatibility"
    )


def project_objects(lab: Lab, project: str) -> dict[str, Any]:
    """Containers, networks and volumes of a project by name, in comparable words."""
    label = f"label=com.docker.compose.project={project}"
    objects: dict[str, Any] = {}
    for kind, listing, describe in (
        ("container", ["ps", "-aq"], container_words),
        ("network", ["network", "ls", "-q"], network_words),
        ("volume", ["volume", "ls", "-q"], volume_words),
    ):
        names = lab.ok(*listing, "--filter", label).split()
        for item in json.loads(lab.ok(kind, "inspect", *names)) if names else []:
            objects[f"{kind} {item['Name'].lstrip('/')}"] = describe(item)
    return objects


def own_labels(labels: dict[str, str]) -> dict[str, str]:
    """Labels without those that name a version of compose, or that only version 2 knows.

    The hash is over another text; `config_files` is relative in 1.29; a network with a name of its
    own is known by that name there, and by its key in version 2.
    """
    newer = [
        "config-hash",
        "version",
        "depends_on",
        "image",
        "network",
        "project.config_files",
        "replace",
    ]
    return {k: v for k, v in labels.items() if k.removeprefix("com.docker.compose.") not in newer}


def container_words(item: dict[str, Any]) -> dict[str, Any]:
    config, host = item["Config"], item["HostConfig"]
    # Version 2 says where output goes, speaks of mounts in another place, and gives the address of
    # hardware to the endpoint.
    passed = ("AttachStdout", "AttachStderr", "Hostname", "Env", "Labels", "Volumes", "MacAddress")
    spoken = {key: value for key, value in config.items() if key not in passed and value}
    limits = {
        key: value
        for key, value in host.items()
        if key not in ("Binds", "Mounts", "Links", "SecurityOpt") and value
    }
    return {
        "config": spoken,
        "hostname": config["Hostname"].replace(item["Id"][:12], "its own"),
        "env": sorted(config["Env"] or ()),
        "labels": own_labels(config["Labels"]),
        "host": limits,
        # `a:b` and `a=b` are one option.
        "security": [option.replace(":", "=") for option in host["SecurityOpt"] or ()],
        "mounts": sorted(
            (mount["Type"], mount["Destination"], mount["RW"], named(mount))
            for mount in item["Mounts"]
        ),
    }


def named(mount: dict[str, Any]) -> str:
    """Where a mount comes from; a volume without a name has one that chance gave it."""
    name = str(mount.get("Name") or mount["Source"])
    return "" if re.fullmatch("[0-9a-f]{64}", name) else name


def network_words(item: dict[str, Any]) -> dict[str, Any]:
    # 1.29 makes every network attachable.
    compared_keys = ("Driver", "EnableIPv6", "Internal", "Options", "Scope")
    pools = [pool for pool in item["IPAM"]["Config"] or () if not GIVEN.match(pool["Subnet"])]
    return {
        **{key: item[key] for key in compared_keys},
        "pools": pools,
        "labels": own_labels(item["Labels"]),
    }


def volume_words(item: dict[str, Any]) -> dict[str, Any]:
    compared = {key: item[key] for key in ("Driver", "Options", "Scope")}
    return {**compared, "labels": own_labels(item["Labels"])}


def ready(lab: Lab, name: str, folder: Path) -> None:
    """A project's folder with everything that both sides need to find."""
    project = older_copy(name, folder)
    for path in folder.rglob("*.y*ml"):  # 1.29 waits for conditions even where nothing starts
        text = path.read_text(encoding="utf-8")
        text = re.sub(r"service_(healthy|completed_successfully)", "service_started", text)
        path.write_text(text, encoding="utf-8")
    for service in project.services:
        lab.ok("tag", "busybox", image_of(project, service))
    for secret in (*project.secrets.values(), *project.configs.values()):
        if "file" in secret:
            Path(secret["file"]).write_text("secret\n", encoding="utf-8")
    for service in project.services.values():
        for mount in service.get("volumes", ()):
            if mount["type"] == "bind" and mount["source"].startswith(str(folder)):
                Path(mount["source"]).mkdir(parents=True, exist_ok=True)
    for network in project.networks.values():
        if network.get("external"):
            lab.docker("network", "create", network["name"])


@pytest.mark.parametrize(
    "name", [*PROJECTS, *(pytest.param(name, marks=pytest.mark.slow) for name in MORE)]
)
def test_both_clients_create_the_same_objects(name: str, clean_lab: Lab, tmp_path: Path) -> None:
    folder = tmp_path / name
    ready(clean_lab, name, folder)
    theirs, ours = sides(clean_lab, folder)
    assert ours.makes("up", "--no-start") == theirs.makes("up", "--no-start")


def test_both_clients_join_the_same_networks_with_the_same_aliases(
    clean_lab: Lab, tmp_path: Path
) -> None:
    """Running containers also show which networks they joined, and under which names."""
    folder = tmp_path / "tiers"
    folder.mkdir()
    (folder / "docker-compose.yml").write_text(RUNNING, encoding="utf-8")
    assert len(load(ProjectOptions(folder, {})).services) == 3
    observed = []
    for side in sides(clean_lab, folder):
        side("up", "-d")
        names = clean_lab.ok("ps", "--format", "{{.Names}}").split()
        joined = {}
        for item in json.loads(clean_lab.ok("inspect", *names)):
            for network, endpoint in item["NetworkSettings"]["Networks"].items():
                # Version 2 adds the container's own name, which the network's DNS knows anyway.
                aliases = set(endpoint["Aliases"]) - {item["Name"][1:], item["Id"][:12]}
                joined[item["Name"], network] = sorted(aliases)
        observed.append((project_objects(clean_lab, "tiers").keys(), joined))
        clean_lab.ok("exec", "tiers_app_1", "ping", "-c1", "-W5", "database")
        assert clean_lab.docker("exec", "tiers_web_1", "ping", "-c1", "-W1", "db").returncode
        side("down", "-v")
    assert observed[0] == observed[1]

"""The corpus of compose files as docker-compose 1.29 can read it."""

from __future__ import annotations

import os
import re
import shutil
from pathlib import Path

from labkit.commands.compose_file import load
from labkit.commands.compose_file.model import Project, ProjectOptions

CORPUS = Path(__file__).parents[3] / "unit" / "commands" / "compose_file" / "corpus"
ENVIRONMENT = {"HOME": "/home/me", "TZ": "UTC"}

# What 1.29 refuses, as (pattern, replacement) on the text of every file of a project.
NEWER: dict[str, list[tuple[str, str]]] = {
    "addresses": [('"08"', "eight")],  # printed without quotes, which is a number to Go
    "anchors": [
        (r"MINIO_BROWSER: off", "MINIO_BROWSER: 'off'"),
        (r"max-file: 3", "max-file: '3'"),
    ],  # a boolean to YAML 1.1
    "extends": [(r"    ports: !reset \[\]\n", ""), (r'    ports: \["8000:8000"\]\n', "")],
    "gitea": [(r"    post_start:\n(      .*\n)+", ""), (r"    pre_stop:.*\n", "")],
    "kafka": [(r"      start_interval:.*\n", ""), (r"ENABLE: true", "ENABLE: 'true'")],
    "monitoring": [(r"SIGN_UP: false", "SIGN_UP: 'false'")],
    "nextcloud": [(r", \{path: local.env, required: false\}", "")],
    "node": [
        (r"    develop:\n(      .*\n)+", ""),
        (r"dockerfile_inline: \|\n.*\n.*\n", "context: .\n"),
    ],
    "override": [(r"    ports: !override .*\n", "")],
    "profiles": [(r", restart: true", "")],
    "proxy": [(r"name: edge\n", ""), (r"        bind:\n.*\n", "")],
    "shell": [(r"  inherited:\n    image: busybox\n    command:\n", "")],
    "stack": [(r", pids: 100", ""), (r"    content: \|\n.*\n", "    file: ./site\n")],
    "traefik": [(r"    annotations:.*\n", "")],
    "variables": [
        (r"name: .*\n", ""),
        (r"    image: .*", "    image: x"),
        (r"      NESTED: .*\n", ""),
    ],
}
BEYOND = {
    "hub": "most of its keys are younger than 1.29",
    "include": "1.29 has no include",
}


def older_copy(name: str, folder: Path) -> Project:
    """Write a project of the corpus to `folder` without what 1.29 refuses; what we make of it.

    The folders that it builds from exist, each with a Dockerfile.
    """
    shutil.copytree(CORPUS / name, folder)
    for path in folder.rglob("*.y*ml"):
        text = path.read_text(encoding="utf-8")
        for pattern, replacement in NEWER.get(name, []):
            text = re.sub(pattern, replacement, text)
        path.write_text(text, encoding="utf-8")
    project = load(ProjectOptions(folder, ENVIRONMENT))
    for service in project.services.values():
        build = service.get("build")
        if build is not None:
            path = Path(build["context"]) / build["dockerfile"]
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(f"FROM busybox AS {build.get('target', 'only')}\n", encoding="utf-8")
    return project


def environment() -> dict[str, str]:
    """The variables in which both sides read the corpus."""
    return {**ENVIRONMENT, "PATH": os.environ["PATH"], "LANG": "C.UTF-8"}

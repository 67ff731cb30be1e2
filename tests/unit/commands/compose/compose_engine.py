"""A fake engine that holds one compose project, and an example line for each compose command."""

from __future__ import annotations

from pathlib import Path

from labkit.commands.compose import labels
from tests.support.fake_lab import FakeLab, Response
from tests.unit.commands.fake_engine import DETAILS, LISTING

PROJECT = """
name: shop
services:
  web:
    image: shop-web
    build: .
    volumes: [data:/data]
    depends_on: [db]
    develop: {watch: [{path: ., action: sync, target: /app, initial_sync: true}]}
  db: {image: db}
  cache: {image: cache}
volumes: {data: {}}
"""

# Commands that are not listed need no operands.
OPERANDS = {
    "alpha generate": ["shop-web-1"],
    "attach": ["web"],
    "commit": ["web"],
    "config": ["", "-o resolved.yaml"],
    "cp": ["Dockerfile web:/tmp", "web:/etc/hosts hosts"],
    "down": ["", "--volumes --rmi all"],
    "exec": ["web true", "web sh"],
    "export": ["-o web.tar web"],
    "port": ["web 80"],
    "publish": ["shop:1"],
    "rm": ["--force --stop"],
    "run": ["web true", "--detach --build web"],
    "scale": ["web=2"],
    "stats": ["--no-stream"],
    "wait": ["--down-project web"],
}


def add_project(engine: FakeLab, folder: Path) -> None:
    """Write the project's files, and give the engine a running, paused and exited container."""
    (folder / "compose.yaml").write_text(PROJECT)
    (folder / "Dockerfile").write_text("FROM scratch\n")
    containers = [
        {
            **LISTING[0],
            "Id": str(number) * 64,
            "Names": [f"/shop-{service}-1"],
            "State": state,
            "Labels": {
                labels.PROJECT: "shop",
                labels.SERVICE: service,
                labels.NUMBER: "1",
                labels.CONFIG_HASH: "outdated",
            },
        }
        for number, (service, state) in enumerate(
            (("web", "running"), ("db", "paused"), ("cache", "exited")), 1
        )
    ]
    details = {**DETAILS, "HostConfig": {**DETAILS["HostConfig"], "RestartPolicy": {"Name": "no"}}}
    engine.on("GET", "/containers/json", containers)
    engine.on("GET", r"/containers/(\d{64}|shop-.*)/json", details)
    engine.on("POST", "/containers/.*/wait", Response(lines=[{"StatusCode": 0}]))

"""Every view as a page, read by axe-core: what a screen reader and a keyboard need is there."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from tests.support.browser.audit import audit

SETUP = [
    "docker run -d --name ax-web busybox sleep 1d",
    "docker swarm init",
    "docker service create -q -d --name ax-task busybox sleep 1d",
]
TIDY = ["docker swarm leave --force", "docker rm -f ax-web"]
VIEWS = ["namespaces", "lifecycle", "layers busybox", "mounts", "compose", "packets", "events",
         "cluster", "raft"]  # fmt: skip
COMPOSE = """services:
  web: {image: busybox, command: sleep 1d, ports: ["0:80"]}
  db: {image: busybox, command: sleep 1d, volumes: ["data:/d"]}
volumes: {data: {}}
"""


@pytest.mark.slow
def test_every_view_passes_the_accessibility_checks(lab: Any, browser: Any, tmp_path: Path) -> None:
    (tmp_path / "compose.yaml").write_text(COMPOSE)

    def run(line: str) -> None:
        subprocess.run(
            [sys.executable, "-m", "labkit.cli", *line.split()],
            env={**os.environ, "LABKIT_HOME": str(lab.home), "LABKIT_RUN": str(lab.run)},
            cwd=tmp_path,
            check=True,
            timeout=120,
        )

    def problems(page: Path, colours: str) -> list[str]:
        context = browser.new_context(color_scheme=colours, viewport={"width": 900, "height": 900})
        new_page = context.new_page()
        errors: list[str] = []
        new_page.on("pageerror", lambda error: errors.append(str(error)))
        new_page.goto(page.as_uri())
        new_page.wait_for_selector("#view > :not(style)")
        faults = audit(new_page.locator("html"))
        context.close()
        return errors + [f"{page.stem}, {colours}: {fault}" for fault in faults]

    run("docker compose --project-name ax up -d")
    outputs = []
    try:
        for line in SETUP:
            run(line)
        for view in VIEWS:
            page = tmp_path / f"{view.split()[0]}.html"
            run(f"view {view} -o {page}")
            outputs += problems(page, "light") + problems(page, "dark")
    finally:
        for line in TIDY:
            run(line)
        run("docker compose --project-name ax down -v -t 0")
    assert outputs == []

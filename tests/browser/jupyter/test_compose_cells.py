"""Compose in a notebook: a panel that moves, coloured logs, a shell in a service."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.browser.jupyter.test_terminal import Terminal

SHOP = """%%compose up -d
services:
  web:
    image: busybox
    command: sh -c 'for i in 1 2 3; do echo visit $$i; done; exec sleep 1000'
    stop_signal: KILL
    depends_on: {db: {condition: service_healthy}}
  db:
    image: busybox
    command: sh -c 'echo ready; exec sleep 1000'
    stop_signal: KILL
    healthcheck: {test: "true", interval: 500ms}
    volumes: ["rows:/rows"]
volumes: {rows: }
"""


@pytest.mark.slow
def test_compose_cells_show_progress_and_open_a_terminal(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "compose.ipynb",
        ["%load_ext labkit", SHOP, "%compose ps", "%compose logs", "%compose exec web sh"],
    )
    page.run_all()
    terminal = Terminal(page).ready()
    rows = page.page.locator(".lk-act").inner_text()
    assert "Container" in rows
    assert "Started" in rows
    page.shoot(".lk-act", "compose-panel.png")
    page.shoot(".jp-Notebook", "compose-page.png")
    terminal.type("exit")
    terminal.wait_state("ended")
    page.execute("%compose down --volumes")  # later tests share this lab

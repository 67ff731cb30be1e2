"""The cluster view in a real JupyterLab: it follows a swarm, and goes back to what went by."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest


@pytest.mark.slow
def test_the_cluster_view_follows_a_swarm_and_steps_back(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "cluster.ipynb",
        [
            "%load_ext labkit\n%lab chapter 12",
            "%docker swarm init",
            "%docker service create -q -d --name web --replicas 3 busybox sleep 1d",
            "%lab view cluster",
        ],
    )
    page.run_all()
    view = page.page.locator(".lkfr")
    picture = view.locator("svg")
    picture.get_by_text("3 of 3 run").wait_for(timeout=60_000)
    page.shoot(".lkfr", "cluster-light.png")

    page.execute("%docker service update -q -d --image apline web")
    picture.get_by_text("rejected").first.wait_for(timeout=60_000)
    page.theme("JupyterLab Dark")
    page.shoot(".lkfr", "cluster-dark.png")
    page.theme("JupyterLab Light")

    # With the keyboard: back to the beginning, and to what there is now.
    view.locator("[data-key=back]").focus()
    page.page.keyboard.press("Home")
    picture.get_by_text("rejected").first.wait_for(state="hidden")
    page.page.keyboard.press("End")
    picture.get_by_text("rejected").first.wait_for()
    page.execute("%docker swarm leave --force")
    view.locator(".lkv-warn:visible").wait_for(timeout=60_000)
    assert page.errors() == []
    assert page.problems == []

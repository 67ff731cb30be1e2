"""The compose view in a real JupyterLab: it follows an application, and its services unfold."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

LABELS = (
    "--label com.docker.compose.project=shop --label com.docker.compose.container-number=1 "
    "--label com.docker.compose.service={service} --label com.docker.compose.depends_on={needs}"
)
CALLS = "sh -c 'while true; do wget -qO /dev/null http://pages/motd; sleep 0.2; done'"


def labels(service: str, needs: str = "") -> str:
    return LABELS.format(service=service, needs=needs)


@pytest.mark.slow
def test_the_compose_view_follows_an_application(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "compose.ipynb",
        [
            "%load_ext labkit\n%lab chapter 09",
            (
                "%docker network create shop_inner --label com.docker.compose.project=shop "
                "--label com.docker.compose.network=inner"
            ),
            (
                "%docker run -d --name pages --network shop_inner --health-cmd 'echo fine' "
                f"--health-interval 1s {labels('pages')} busybox httpd -f -h /etc"
            ),
            (
                "%docker run -d --name caller --network shop_inner -p 18099:80 "
                f"{labels('caller', 'pages:service_healthy:false')} busybox {CALLS}"
            ),
            "%lab view compose shop",
        ],
    )
    page.run_all()
    view = page.page.locator(".lkd")
    pages = view.locator("[data-id='shop/pages']")
    pages.wait_for()
    # Live: traffic is written beside the network's label, the probe turns the service healthy.
    view.locator("[data-flow].flows").first.wait_for(state="attached", timeout=60_000)
    view.locator("[data-id='shop/pages'][aria-label*=healthy]").wait_for(timeout=60_000)
    page.shoot(".lkd", "compose-light.png")

    # With the keyboard: a service unfolds, Escape closes it and comes back.
    pages.focus()
    page.page.keyboard.press("Enter")
    panel = view.locator(".lkd-more")
    panel.wait_for()
    assert "fine" in panel.inner_text()
    assert pages.get_attribute("aria-expanded") == "true"
    page.shoot(".lkd", "compose-open.png")
    page.theme("JupyterLab Dark")
    page.shoot(".lkd", "compose-dark.png")
    pages.focus()
    page.page.keyboard.press("Escape")
    panel.wait_for(state="detached")

    page.page.set_viewport_size({"width": 640, "height": 1000})
    page.page.wait_for_timeout(500)
    page.shoot(".lkd", "compose-narrow.png")
    page.execute("%docker rm -f pages caller")
    page.execute("%docker network rm shop_inner")
    view.get_by_text("this is how it last was").wait_for(timeout=60_000)
    pages.wait_for()
    assert page.errors() == []
    assert page.problems == []

"""The packets view in a real JupyterLab: a packet is chosen, followed, and seen to die."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from tests.support.browser.views import show_more

CELLS = [
    "%load_ext labkit\n%lab chapter 08\n%docker network create shop",
    "%docker run -d --name web --network shop -p 8081:80 busybox httpd -f -p 80",
    "%docker run -d --name client --network shop busybox sleep 1d",
    "%docker run -d --name stranger busybox sleep 1d",
    "%lab capture client tcp -- docker exec client wget -q -O /dev/null http://172.17.0.1:8081/",
    "%lab view packets",
    "%lab view packets stranger",
]


@pytest.mark.slow
def test_the_packets_view_follows_a_packet_through_nat_to_its_reply(
    notebook: Callable[..., Any],
) -> None:
    page = notebook("packets.ipynb", CELLS)
    page.run_all()
    view = page.page.locator(".lkpk").first
    view.locator(".lkpk-steps mark").first.wait_for(timeout=90_000)  # images are made on the way
    assert "was answered" in view.locator(".lkpk-end").inner_text()
    table = view.locator(".lkpk-steps")
    table.focus()
    rows = view.locator(".lkpk-steps tr[data-step]").count()
    page.page.keyboard.press("End")
    assert view.locator(".lks-place").inner_text() == f"{rows} of {rows}"
    page.page.keyboard.press("Home")
    for _ in range(3):
        page.page.keyboard.press("ArrowRight")
    assert "rewrites it" in view.locator(".lkv-say").inner_text()
    page.page.wait_for_timeout(500)
    page.shoot(".lkpk", "packets-light.png")
    view.locator("[data-key=list]").focus()
    page.page.keyboard.press("End")
    page.page.wait_for_function(
        "() => document.querySelector('.lkpk .lkpk-one:last-child').getAttribute('aria-selected')"
        " === 'true'"
    )

    # The second view records the stranger, who is not on the network.
    live = page.page.locator(".lkpk").nth(1)
    live.scroll_into_view_if_needed()
    live.get_by_text("Nothing has passed yet").wait_for()
    page.execute(
        "address = %docker inspect -f '{{.NetworkSettings.Networks.shop.IPAddress}}' web\n"
        "%docker exec stranger ping -c 1 -W 1 {address}"
    )
    live.locator(".lkpk-end.lost").wait_for(timeout=60_000)
    assert "one network does not reach another" in live.locator(".lkpk-end").inner_text()
    assert live.locator("tr.rules li.drop").count() == 1
    live.locator("[data-key=play]").click()
    page.page.wait_for_timeout(4200)
    page.theme("JupyterLab Dark")
    live.evaluate("node => { document.querySelector('.lkpk').style.display = 'none'; }")
    page.page.locator(".lkpk").nth(1).screenshot(path="artifacts/packets-dark.png")
    live.get_by_role("button", name="Stop").click()
    show_more(live)
    live.get_by_text("ended: it was stopped").wait_for()
    page.execute("%lab leave")
    assert page.errors() == []
    assert page.problems == []

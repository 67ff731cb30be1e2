"""What a notebook opens beside its cells for Kubernetes: a manifest to edit, and the dashboard."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any
from urllib.parse import urlsplit

import pytest

START = "%load_ext labkit\n%lab kube start --nodes 1"


@pytest.mark.slow
def test_a_manifest_is_edited_in_a_tab_and_each_save_is_applied(
    notebook: Callable[..., Any],
) -> None:
    make = "%kubectl create configmap prices --from-literal bread=three"
    page = notebook("edit.ipynb", [START, make, "%kubectl edit configmap prices"])
    page.run_all()
    page.page.get_by_role("link", name="kubectl-edit/configmap-prices.yaml").click(timeout=60_000)
    editor = page.page.locator(".jp-FileEditor .cm-content")
    editor.get_by_text("bread: three").click()
    page.page.keyboard.press("End")
    page.page.keyboard.type("-fifty")
    page.page.evaluate("window.jupyterapp.commands.execute('docmanager:save')")
    page.page.evaluate("window.jupyterapp.commands.execute('application:activate-previous-tab')")
    page.page.get_by_text("configmap/prices edited").wait_for(timeout=60_000)
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_the_dashboard_lists_scales_and_shows_logs(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "dashboard.ipynb",
        [
            START,
            "%kubectl create deployment web --image busybox -- sh -c 'echo Good morning; sleep 1d'",
            "%lab kube dashboard",
            "%kubectl -n kubernetes-dashboard create token admin-user",
        ],
    )
    page.run_all(timeout_s=200)
    # The dashboard is a server of its own, which its frame polls until the page is closed.
    port = urlsplit(page.page.locator("iframe[title=dashboard]").get_attribute("src")).port
    page.allowed = (f"http://127.0.0.1:{port}/",)
    frame = page.page.frame_locator("iframe[title=dashboard]")
    token = page.page.get_by_text("eyJ").last.inner_text(timeout=60_000)
    frame.get_by_label("Token").fill(token)
    frame.get_by_role("button", name="Sign in").click()
    frame.get_by_role("button", name="Logs").first.click(timeout=60_000)
    frame.get_by_text("Good morning").wait_for(timeout=60_000)
    page.shoot("iframe[title=dashboard]", "dashboard-light.png")

    frame.get_by_role("button", name="deployments").click()
    page.page.once("dialog", lambda dialog: dialog.accept("two"))
    frame.get_by_role("button", name="Scale").click()
    frame.get_by_text("Cannot scale web: enter a whole number").wait_for(timeout=60_000)
    page.page.once("dialog", lambda dialog: dialog.accept("2"))
    frame.get_by_role("button", name="Scale").click()
    frame.get_by_text("2/2").wait_for(timeout=60_000)
    page.theme("JupyterLab Dark")
    page.shoot("iframe[title=dashboard]", "dashboard-dark.png")
    page.execute("%kubectl delete deployment web")
    assert page.errors() == []

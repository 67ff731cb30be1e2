"""The namespaces view on a lab with nodes: pods, Swarm tasks, and the case that it opens on."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any

import pytest

from tests.support.browser.views import show_more

POD = """%%kubectl apply -f -
apiVersion: v1
kind: Pod
metadata: {name: pair}
spec:
  terminationGracePeriodSeconds: 0
  containers:
  - {name: app, image: busybox, command: [httpd, -f]}
  - {name: sidecar, image: busybox, command: [sleep, 1d]}"""


@pytest.mark.slow
def test_the_view_opens_on_the_containers_just_started(notebook: Callable[..., Any]) -> None:
    containers = """%load_ext labkit
%docker run -d --name plain busybox sleep 1d
!sleep 5.1
%docker run -d --name a-web busybox sleep 1d
%docker run -d --name a-side --network container:a-web busybox sleep 1d"""
    page = notebook("newest.ipynb", [containers, "%lab view namespaces"])
    try:
        page.run_all()
        regions = page.page.locator(".lkn-map")
        regions.get_by_text("Shared by a-side, a-web").wait_for()
        assert "plain" not in regions.text_content()
        page.shoot(".lkn", "namespaces-newest.png")
        page.page.get_by_role("button", name="Show all").click()
        regions.get_by_text("Container plain", exact=True).wait_for()
    finally:
        page.execute("%docker rm -f a-side a-web plain")
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_a_pod_is_one_region_on_its_node(notebook: Callable[..., Any]) -> None:
    start = "%load_ext labkit\n%lab kube start --nodes 1"
    ready = "%kubectl wait --for condition=Ready pod/pair --timeout 90s"
    page = notebook("pod.ipynb", [start, POD, ready, "%lab view namespaces pair"])
    try:
        page.run_all(timeout_s=200)
        view = page.page.locator(".lkn")
        view.locator(".lkn-map").get_by_text("Pod pair", exact=True).wait_for()
        text = view.locator(".lkn-map").text_content()
        assert all(f"Container {name}" in text for name in ("app", "sidecar", "pause"))
        assert "What the node sees" in view.locator(".lkn-sees").text_content()
        page.shoot(".lkn", "namespaces-pod.png")
        show_more(view)
        view.get_by_role("button", name=f"{os.uname().nodename}:").click()
        view.locator(".lkn-map").get_by_text("Host", exact=True).wait_for()
    finally:
        page.execute("%lab kube delete")
    assert page.errors() == []
    assert page.problems == []


@pytest.mark.slow
def test_a_swarm_task_is_found_on_its_node(notebook: Callable[..., Any]) -> None:
    start = """%load_ext labkit
%swarm up --managers 1 --workers 1 --clock fast
nodes = %lab nodes
sockets = {node["NAME"]: node["DOCKER SOCKET"] for node in nodes}
%env DOCKER_HOST={sockets["manager-1"]}
%docker service create -q --name web --constraint node.role==worker busybox httpd -f"""
    page = notebook("task.ipynb", [start, "%lab view namespaces web"])
    try:
        page.run_all(timeout_s=200)
        regions = page.page.locator(".lkn-map")
        regions.get_by_text("Task web.1", exact=True).wait_for()
        assert "Node worker-1" in regions.text_content()
        page.theme("JupyterLab Dark")
        page.shoot(".lkn", "namespaces-task.png")
    finally:
        page.execute("%env DOCKER_HOST=\n%swarm down")
    assert page.errors() == []
    assert page.problems == []

"""A chapter marks what it makes, and takes exactly that away."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from IPython.utils.capture import capture_output

from labkit.base.errors import NotFound, Unavailable
from labkit.client.selection import Selection
from labkit.jupyter.magics import chapter, course_images
from labkit.jupyter.magics.session import KernelSession
from labkit.lessons.cells.execution import extension_of
from tests.support.fake_lab import FakeLab

STATUS = {
    "version": "0.1.0",
    "mode": "rootful",
    "pid": 5,
    "home": "/h",
    "docker_socket": "/r/docker.sock",
    "nodes": [],
    "limits": [
        {"name": "memory", "holds": True, "why": ""},
        {"name": "cpu", "holds": False, "why": "no cpu controller"},
    ],
    "images": {"source": "stand-in", "why": "no route"},
}


@pytest.fixture
def lab(shell: Any, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> tuple[FakeLab, FakeLab]:
    monkeypatch.delenv("LABKIT_CHAPTER", raising=False)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path))
    labels = {"labkit.chapter": "01"}
    web = {"Id": "9f2c", "Names": ["/web"], "Labels": labels}
    docker = FakeLab(
        {
            "/(images/.+|networks|services)": NotFound("page not found"),
            "/containers/json": [web],
            "/volumes": {"Volumes": [{"Name": "data", "Labels": labels}]},
        }
    )
    boxes = [
        {"id": "b1", "name": "mine", "labels": {"labkit.chapter": "01"}},
        {"id": "b2", "name": "other", "labels": {"labkit.chapter": "02"}},
    ]
    lab = FakeLab({"/v1/status": STATUS, "/v1/boxes": boxes})
    monkeypatch.setattr(KernelSession, "docker", lambda self, _: docker.client())
    monkeypatch.setattr(KernelSession, "lab", lambda self, _: lab.lab_client())
    yield docker, lab
    os.environ.pop("LABKIT_CHAPTER", None)


def run(shell: Any, cell: str) -> Any:
    with capture_output() as captured:
        shell.run_cell(cell).raise_error()
    return captured


def test_a_chapter_starts_with_plain_words_and_folds_the_details(shell: Any, lab: Any) -> None:
    captured = run(shell, "%lab chapter 1")
    text = captured.outputs[0].data["text/plain"]
    assert text.startswith("The lab is ready for chapter 01.")
    assert "rootful" not in text
    assert "needs the lab" not in text
    details = captured.outputs[0].data["text/html"].partition("<details>")[2]
    for phrase in ("rootful", "limits that hold: memory", "not enforced here: cpu"):
        assert phrase in details
    for phrase in (
        "stand-ins",
        "kept container web; box mine; volume data: labeled with chapter 01, but not recorded",
    ):
        assert phrase in text
    assert os.environ["LABKIT_CHAPTER"] == "01"


def test_leaving_lists_what_only_carries_the_label_and_does_not_remove_it(
    shell: Any, lab: Any
) -> None:
    run(shell, "%lab chapter 01")
    captured = run(shell, "%lab leave")
    assert captured.stdout.startswith("chapter 01: nothing to remove\nkept container web; box mine")
    assert {request.method for api in lab for request in api.requests} == {"GET", "HEAD"}
    assert "LABKIT_CHAPTER" not in os.environ
    assert run(shell, "%lab leave").stdout.startswith("chapter 01: ")  # the last cell, run twice


def test_without_a_chapter_there_is_nothing_to_leave(shell: Any, lab: Any) -> None:
    assert "no chapter" in run(shell, "%lab leave").stderr


def test_tidying_up_after_an_earlier_run_does_not_end_the_chapter(shell: Any, lab: Any) -> None:
    run(shell, "%lab chapter 01")
    run(shell, "%lab leave 01")
    assert os.environ["LABKIT_CHAPTER"] == "01"
    run(shell, "%lab leave")


def test_the_first_cell_reports_an_unreachable_lab(
    shell: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    def fail(self: Any, _selection: Any) -> Any:
        raise Unavailable("cannot start the lab: no privileges", hint="labkit doctor")

    monkeypatch.setattr(KernelSession, "lab", fail)
    captured = run(shell, "%lab chapter 01")
    assert "cannot start the lab: no privileges" in captured.stderr
    assert captured.outputs[0].data["text/plain"] == "try next: labkit doctor"
    os.environ.pop("LABKIT_CHAPTER", None)


def test_the_details_name_the_mode_and_a_kernel_of_its_own() -> None:
    assert chapter.describe({"mode": "hollow"}) == ["without containers", "limits that hold: none"]
    assert chapter.describe({"mode": "rootful", "kernel": "own"})[0].endswith("kernel of its own")


def test_a_lab_with_an_obstacle_is_not_called_ready(
    shell: Any, lab: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setitem(STATUS, "obstacle", "The lab cannot run containers here.")
    text = run(shell, "%lab chapter 1").outputs[0].data["text/plain"]
    assert text.startswith("The lab cannot run containers here.")
    assert "is ready" not in text


def test_the_lab_is_not_called_ready_after_an_image_has_failed(shell, lab, monkeypatch):
    fetch = Mock(side_effect=[None, Unavailable("no stand-in"), None, None])
    monkeypatch.setattr(course_images, "fetch_into_lab", fetch)
    monkeypatch.setattr(course_images, "ensure_daemon", Mock())
    monkeypatch.setattr(course_images, "_is_offline", lambda _: True)
    for expected in ("Chapter 01 starts without redis,", "The lab is ready"):
        extension_of(shell).fetch_images(["busybox", "redis"], Selection.from_environment())
        assert run(shell, "%lab chapter 1").outputs[0].data["text/plain"].startswith(expected)

"""What no registry has is taken from the instructor's own lab, and kept fresh."""

from __future__ import annotations

import json
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from labkit.base.dockerapi.image_reference import parse
from labkit.base.errors import NotFound, Unavailable
from labkit.base.files.stored_file import lock_file
from labkit.client.selection import Selection
from labkit.grading import downloads, self_check
from labkit.grading.findings import missing_images
from labkit.host.offline.catalog import Catalog
from labkit.host.offline.pull import _not_available_error
from tests.support.fake_lab import FakeLab


class Sandbox:
    """The lab that fills the shared store; it can pull busybox and nothing else."""

    def __init__(self, store, image_names):
        self.own = image_names
        self.store = store
        self.taken = []
        self.phases = []

    def open(self, *_, **__):
        return self

    def world(self):
        return self

    def image(self, name):
        if name not in self.store:
            raise NotFound(name)
        return {"Id": self.store[name]}

    def pull(self, name, **_):
        if name == "busybox:latest":
            self.store[name] = "sha256:1"
            return ""
        return "pull access denied"

    def take(self, name, _own):
        self.taken.append(name)
        self.store[name] = self.own[name]
        return True

    def unpack(self, names, **_):
        self.unpacked = names

    def wait_ready(self):
        self.phases.append("ready")

    def shut_down(self):
        self.phases.append("shut down")

    def close(self):
        self.phases.append("closed")


def factory_of(sandbox, store, own):
    return SimpleNamespace(
        open=sandbox.open, in_own_kernel=False, taken=store / "taken.json", user=Selection(own)
    )


@pytest.fixture
def prepare(tmp_path, lab_paths, monkeypatch):
    """Prepares images with what the own lab has; gives what was taken and what was said."""
    store: dict[str, str] = {}

    def run(image_names, *images):
        monkeypatch.setattr(self_check, "_own_ids", lambda *_: dict(image_names))
        sandbox = Sandbox(store, image_names)
        sandbox_factory = factory_of(sandbox, tmp_path, lab_paths)
        exercise = SimpleNamespace(packages={}, images=images)
        result = self_check.prepare_images(exercise, sandbox_factory, lambda _: None)
        return sandbox.taken, result

    return run


def test_a_pullable_image_is_not_copied(prepare):
    assert prepare({"busybox:latest": "sha256:1"}, "busybox") == ([], [])


def test_the_lab_pathss_image_replaces_a_stand_in(prepare):
    assert prepare({}, "busybox") == ([], [])
    assert prepare({"busybox:latest": "sha256:official"}, "busybox") == (["busybox:latest"], [])
    assert prepare({"busybox:latest": "sha256:official"}, "busybox") == ([], [])


def test_an_instructors_image_is_copied_once_and_again_after_a_rebuild(prepare, tmp_path):
    assert prepare({"mine:latest": "1"}, "mine") == (["mine:latest"], [])
    assert json.loads((tmp_path / "taken.json").read_text()) == {"mine:latest": "1"}
    assert prepare({"mine:latest": "1"}, "mine") == ([], [])
    assert prepare({"mine:latest": "2"}, "mine") == (["mine:latest"], [])
    assert prepare({}, "mine") == ([], [])  # the own lab is down: the copy is there


def test_a_missing_image_is_named(prepare, monkeypatch):
    monkeypatch.setattr(downloads, "is_daemon_running", lambda _: True)
    monkeypatch.setattr(downloads, "ensure_daemon", Mock())
    monkeypatch.setattr(downloads, "fetch_image", Mock(side_effect=NotFound("pull access denied")))
    assert prepare({}, "nosuch:1") == (
        [],
        ["the image nosuch:1 is not available: pull access denied"],
    )


def test_a_second_grader_waits_until_the_store_is_free(tmp_path, lab_paths):
    sandbox, messages = Sandbox({}, {}), []
    factory = factory_of(sandbox, tmp_path, lab_paths)
    with (tmp_path / "preparing.lock").open("a") as first_grader:
        lock_file(first_grader)

        def say(message):
            messages.append((message.split()[0], dict(sandbox.store)))
            first_grader.close()

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(self_check, "_own_ids", lambda *_: {})
            assert not self_check.prepare_images(
                SimpleNamespace(packages={}, images=["busybox"]), factory, say
            )
    assert messages == [("waiting", {}), ("preparing", {})]


def fill(sandbox, tmp_path, lab_paths):
    factory = factory_of(sandbox, tmp_path, lab_paths)
    return self_check.prepare_images(
        SimpleNamespace(packages={}, images=["mine:1"]), factory, lambda _: None
    )


def test_a_running_labs_image_is_taken_and_the_store_is_shut_down_cleanly(lab_paths, tmp_path):
    engine, sandbox = FakeLab(), Sandbox({}, {"mine:1": "sha256:2"})
    engine.on("GET", "/images/mine(:|%3A)1/json", {"Id": "sha256:2"})
    with engine.serving(lab_paths.docker_socket):
        assert fill(sandbox, tmp_path, lab_paths) == []
    assert (sandbox.taken, sandbox.phases) == (["mine:1"], ["ready", "shut down", "closed"])


def test_a_stopped_labs_image_is_read_from_its_disk(lab_paths, tmp_path, monkeypatch):
    def unreachable(*_):
        raise Unavailable("the lab is down")

    lab_paths.host_data("default").mkdir(parents=True, exist_ok=True)
    program = '[ "$0" = ids ] && echo "$1 sha256:2" || echo "$0 $1"'
    monkeypatch.setattr(self_check, "_STORED_IMAGE", ("sh", "-c", program))
    sandbox, loaded = Sandbox({}, {}), []
    sandbox.take, sandbox.load = unreachable, lambda archive, _own: not loaded.extend(archive)
    assert fill(sandbox, tmp_path, lab_paths) == []
    assert loaded == [b"archive mine:1\n"]
    assert sandbox.unpacked == ["mine:1"]


@pytest.mark.parametrize("name", ["mongo", "ann/web"])
def test_a_cell_whose_pull_failed_in_the_sandbox_goes_to_review(name):
    error = _not_available_error(parse(name), Catalog(), "no route")
    troubles = [{"cell": 2, "error": "exit code 1"}, {"cell": 3, "error": error.message}]
    [reason] = missing_images(troubles)
    assert reason.startswith("cell 3 needs an image")

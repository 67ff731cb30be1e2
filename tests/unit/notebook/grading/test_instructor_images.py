"""What no registry has is taken from the instructor's own lab, and kept fresh."""

from __future__ import annotations

import fcntl
import json
from types import SimpleNamespace

import pytest

from labkit.base.errors import NotFound
from labkit.notebook.grading import self_check


class Sandbox:
    """The lab that fills the shared store; it can pull busybox and nothing else."""

    def __init__(self, store, image_names):
        self.own = image_names
        self.store = store
        self.taken = []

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

    def wait_ready(self):
        pass

    shut_down = close = wait_ready


@pytest.fixture
def prepare(tmp_path, monkeypatch):
    """Prepares images with what the own lab has; gives what was taken and what was said."""
    store: dict[str, str] = {}

    def run(image_names, *images):
        monkeypatch.setattr(self_check, "_id_of", lambda _, name: image_names.get(name))
        sandbox = Sandbox(store, image_names)
        sandbox_factory = SimpleNamespace(open=sandbox.open, taken=tmp_path / "taken.json")
        exercise = SimpleNamespace(images=images)
        result = self_check.prepare_images(exercise, sandbox_factory, lambda _: None)
        return sandbox.taken, result

    return run


def test_an_image_that_can_be_pulled_is_not_taken(prepare):
    assert prepare({"busybox:latest": "sha256:1"}, "busybox") == ([], [])


def test_the_own_labs_image_replaces_a_stand_in(prepare):
    assert prepare({}, "busybox") == ([], [])
    assert prepare({"busybox:latest": "sha256:official"}, "busybox") == (["busybox:latest"], [])
    assert prepare({"busybox:latest": "sha256:official"}, "busybox") == ([], [])


def test_an_instructors_image_is_copied_once_and_again_after_a_rebuild(prepare, tmp_path):
    assert prepare({"mine:latest": "1"}, "mine") == (["mine:latest"], [])
    assert json.loads((tmp_path / "taken.json").read_text()) == {"mine:latest": "1"}
    assert prepare({"mine:latest": "1"}, "mine") == ([], [])
    assert prepare({"mine:latest": "2"}, "mine") == (["mine:latest"], [])
    assert prepare({}, "mine") == ([], [])  # the own lab is down: the copy is there


def test_a_missing_image_is_named(prepare):
    assert prepare({}, "nosuch:1") == (
        [],
        ["the image nosuch:1 is not available: pull access denied"],
    )


def test_a_second_grader_waits_until_the_store_is_free(tmp_path):
    sandbox, messages = Sandbox({}, {}), []
    factory = SimpleNamespace(open=sandbox.open, taken=tmp_path / "taken.json")
    with (tmp_path / "preparing.lock").open("a") as first_grader:
        fcntl.flock(first_grader, fcntl.LOCK_EX)

        def say(message):
            messages.append((message.split()[0], dict(sandbox.store)))
            first_grader.close()

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(self_check, "_id_of", lambda *_: None)
            assert not self_check.prepare_images(SimpleNamespace(images=["busybox"]), factory, say)
    assert messages == [("waiting", {}), ("preparing", {})]

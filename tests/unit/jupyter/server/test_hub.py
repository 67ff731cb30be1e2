"""Under JupyterHub, the server extension does what `labkit lab` would have done."""

import logging

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.jupyter.server.hub import prepare_hub_user

pytestmark = pytest.mark.long

LOG = logging.getLogger("hub-test")


@pytest.mark.parametrize(("user", "setting"), [("", ""), ("ada", "off")])
def test_nothing_happens_without_a_hub_or_when_switched_off(tmp_path, monkeypatch, user, setting):
    monkeypatch.setenv("JUPYTERHUB_USER", user)
    monkeypatch.setenv("LABKIT_HUB", setting)
    assert prepare_hub_user(tmp_path, LOG) is None
    assert list(tmp_path.iterdir()) == []


def test_the_course_is_copied_and_no_lab_starts(tmp_path, monkeypatch):
    monkeypatch.setenv("JUPYTERHUB_USER", "ada")
    monkeypatch.delenv("LABKIT_COURSE", raising=False)
    prepare_hub_user(tmp_path, LOG)
    assert (tmp_path / "labkit-course" / "start.md").is_file()
    assert not LabPaths.from_environment().pid_file.exists()

"""A running lab learns what the machine has gained since its start."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from labkit.base.packages.uml_installation import BUILT_KERNEL
from labkit.host.isolation import features

HOLLOW, ROOTLESS = SimpleNamespace(mode="hollow"), SimpleNamespace(mode="rootless")


@pytest.fixture
def paths(lab_paths, monkeypatch):
    monkeypatch.setattr(features, "probe", lambda _: ROOTLESS)
    monkeypatch.setattr(features, "has_subordinate_ids", lambda: False)
    return lab_paths


def test_an_id_range_granted_after_the_start_is_reported_as_gained(paths, monkeypatch):
    features.record_features(paths, ROOTLESS)
    assert features.gained_features(paths) == []
    monkeypatch.setattr(features, "has_subordinate_ids", lambda: True)
    assert features.gained_features(paths) == ["a range of user IDs"]


def test_a_hollow_lab_gains_containers_unless_the_user_chose_that_mode(paths):
    features.record_features(paths, HOLLOW)
    assert "containers" in features.gained_features(paths)
    features.record_features(paths, None)
    assert features.gained_features(paths) == []


def test_a_confined_lab_gains_debians_kernel_and_then_labkits(paths, monkeypatch):
    monkeypatch.setattr(features, "probe", lambda _: HOLLOW)
    monkeypatch.setattr(features, "find_system_program", lambda name: name)
    monkeypatch.setattr(features, "installed_kernel", lambda: None)
    for kernel, name in (("linux.uml", "User-Mode Linux"), (BUILT_KERNEL, "labkit's kernel")):
        features.record_features(paths, HOLLOW)
        assert features.gained_features(paths) == []
        monkeypatch.setattr(features, "installed_kernel", lambda kernel=kernel: kernel)
        assert features.gained_features(paths) == [name]

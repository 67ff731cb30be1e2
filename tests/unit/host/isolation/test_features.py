"""A running lab learns what the machine has gained since its start."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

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

"""Ranges of subordinate ids are read as subuid(5) describes."""

from __future__ import annotations

from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.base import privileges
from labkit.host.isolation import doctor, idmap
from labkit.host.isolation.idmap import subordinate_ranges


def test_only_the_users_own_well_formed_lines_count(tmp_path: Path) -> None:
    file = tmp_path / "subuid"
    file.write_text("ann:100000:65536\nbob:1:2\nann:x:3\n\nann:300000:10\nann:5:0\n")
    assert subordinate_ranges("uid", user="ann", file=file) == [(100000, 65536), (300000, 10)]


def test_a_missing_file_gives_no_subordinate_ranges(tmp_path: Path) -> None:
    assert subordinate_ranges("uid", user="ann", file=tmp_path / "none") == []


@pytest.mark.parametrize(
    ("status", "mappings", "found"),
    [
        ({"NoNewPrivs": 0, "CapEff": 0}, 2, " ids"),
        ({"NoNewPrivs": 1, "CapEff": 0}, 1, "NoNewPrivileges is set"),
        ({"NoNewPrivs": 1, "CapEff": 0xC0}, 2, " ids"),
    ],
)
def test_a_range_is_mapped_only_where_newuidmap_can_work(monkeypatch, status, mappings, found):
    monkeypatch.setattr(privileges, "_status_field", status.get)
    monkeypatch.setattr(idmap, "subordinate_ranges", lambda _: [(100000, 65536)])
    monkeypatch.setattr("shutil.which", lambda name: name)
    assert len(idmap.root_mapping("uid")) == mappings
    (finding,) = doctor._check_subordinate_ids(SimpleNamespace(mode="rootless"), None)
    assert found in finding.found

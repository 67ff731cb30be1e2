"""Ranges of subordinate ids are read as subuid(5) describes."""

from __future__ import annotations

from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from labkit.base.linux import privileges
from labkit.host.isolation import doctor, idmap
from labkit.host.isolation.idmap import subordinate_ranges


def test_only_the_users_own_well_formed_lines_count(tmp_path: Path) -> None:
    file = tmp_path / "subuid"
    file.write_text("ann:100000:65536\nbob:1:2\nann:x:3\n\nann:300000:10\nann:5:0\n")
    assert subordinate_ranges("uid", user="ann", file=file) == [(100000, 65536), (300000, 10)]


def test_a_missing_file_gives_no_subordinate_ranges(tmp_path: Path) -> None:
    assert subordinate_ranges("uid", user="ann", file=tmp_path / "none") == []


@pytest.fixture
def helpers(monkeypatch, tmp_path):
    """Return a function that installs a script as both helpers, for a user who needs them."""

    def install(script):
        for name in ("newuidmap", "newgidmap"):
            (tmp_path / name).write_text(script)
            (tmp_path / name).chmod(0o755)

    monkeypatch.setenv("PATH", str(tmp_path))
    monkeypatch.setattr(idmap, "subordinate_ranges", lambda _: [(100000, 65536)])
    monkeypatch.setattr(idmap, "_new_namespace", lambda _: nullcontext(0))
    monkeypatch.setattr(idmap, "_write_file", Mock(side_effect=PermissionError))
    return install


@pytest.mark.parametrize(
    ("script", "no_new_privs", "mappings", "found"),
    [
        ("#!/bin/sh", 0, 2, "65536 ids"),
        ("#!/bin/sh\necho no such luck >&2; exit 1", 0, 1, "newuidmap refused: no such luck"),
        ("#!/bin/sh\nexit 1", 1, 1, "newuidmap refused"),
        ("not a program", 0, 1, "Exec format error"),
    ],
)
def test_a_range_is_mapped_only_where_newuidmap_works(
    monkeypatch, helpers, script, no_new_privs, mappings, found
):
    monkeypatch.setattr(privileges, "_status_field", {"NoNewPrivs": no_new_privs, "CapEff": 0}.get)
    helpers(script)
    assert len(idmap.root_mapping("uid")) == mappings
    (finding,) = doctor._check_subordinate_ids(SimpleNamespace(mode="rootless"), None)
    assert found in finding.found
    assert ("NoNewPrivileges" in finding.fix) == bool(no_new_privs)


def test_a_range_that_was_granted_twice_is_mapped_once(monkeypatch, helpers):
    helpers("#!/bin/sh")
    ranges = [(100000, 65536), (100000, 65536), (165535, 10), (165536, 10)]
    monkeypatch.setattr(idmap, "subordinate_ranges", lambda _: ranges)
    assert idmap.map_lines(idmap.root_mapping("uid")[1:]) == "1 100000 65536\n65537 165536 10\n"

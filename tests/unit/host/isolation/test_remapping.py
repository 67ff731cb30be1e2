"""Which ids `userns-remap` means, by subuid(5) and subgid(5)."""

from __future__ import annotations

from pathlib import Path

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.isolation.spec import IdMapping
from labkit.host.isolation.userns_remap import remapped_ranges


def _write(folder: Path, uids: str, gids: str) -> Path:
    (folder / "subuid").write_text(uids)
    (folder / "subgid").write_text(gids)
    return folder


def test_ranges_of_a_user_follow_one_another(tmp_path: Path) -> None:
    etc = _write(tmp_path, "root:100000:10\nroot:300000:5\nother:1:1\n", "root:200000:15\n")
    uids, gids = remapped_ranges("root", etc)
    assert uids == (IdMapping(0, 100000, 10), IdMapping(10, 300000, 5))
    assert gids == (IdMapping(0, 200000, 15),)
    assert remapped_ranges("0:0", etc) == (uids, gids)


def test_default_remap_uses_dockremap_or_a_free_id_range(tmp_path: Path) -> None:
    etc = _write(tmp_path, "ann:100000:65536\n", "ann:100000:65536\nbob:165536:65536\n")
    assert remapped_ranges("default", etc)[0] == (IdMapping(0, 231072, 65536),)
    _write(tmp_path, "dockremap:500000:65536\n", "dockremap:600000:65536\n")
    ranges = remapped_ranges("default", etc)
    assert [entry[0].outside for entry in ranges] == [500000, 600000]
    assert remapped_ranges("default", tmp_path / "none")[0] == (IdMapping(0, 100000, 65536),)


@pytest.mark.parametrize(
    ("setting", "message"),
    [
        ("root", "no subuid ranges"),
        ("no-such-user", 'there is no user "no-such-user"'),
        ("root:no-such-group", "there is no group"),
        ("root:", "invalid userns-remap"),
        (":root", "invalid userns-remap"),
    ],
)
def test_an_unmappable_user_is_named(tmp_path: Path, setting: str, message: str) -> None:
    with pytest.raises(InvalidParameter, match=message):
        remapped_ranges(setting, _write(tmp_path, "", ""))

"""Layers that were unpacked with one user ID get their owners when the lab has more."""

from __future__ import annotations

import json
import os

import pytest

from labkit.host.image.store.owners import restore_owners


@pytest.mark.chown
def test_recorded_owners_are_set_inside_the_layer_only(tmp_path):
    layer, outside = tmp_path / "overlay2/abc/diff", tmp_path / "outside"
    layer.mkdir(parents=True)
    outside.mkdir()
    (outside / "file").touch()
    (layer / "link").symlink_to(outside)
    (layer / "program").touch()
    (layer / "program").chmod(0o4755)
    owner = {"uid": 70, "gid": 71}
    record = layer.with_name("refused.json")
    record.write_text(json.dumps(dict.fromkeys(("program", "link", "link/file"), owner)))
    restore_owners(tmp_path)
    status = os.stat(layer / "program")
    assert (status.st_uid, status.st_gid, status.st_mode & 0o7777) == (70, 71, 0o4755)
    assert outside.stat().st_uid == (outside / "file").stat().st_uid == 0
    assert json.loads(record.read_text()) == {"link/file": owner}

"""What `docker cp` brings out of a container cannot reach beyond its folder, with every Python."""

from __future__ import annotations

import io
import os
import tarfile
from pathlib import Path

import pytest

from labkit.base.errors import CommandError
from labkit.commands.docker.image.extraction import _extract_member


@pytest.fixture(params=["tarfile's filters", "none, as before Python 3.11.4"], autouse=True)
def _filters(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    if request.param.startswith("none"):
        monkeypatch.delattr(tarfile, "data_filter", raising=False)
    elif not hasattr(tarfile, "data_filter"):
        pytest.skip("this Python's tarfile has no filters")


def _unpack(folder: Path, *members: tarfile.TarInfo, owner: bool = False) -> None:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for member in members:
            tar.addfile(member, io.BytesIO(b"x" * member.size))
    data.seek(0)
    with tarfile.open(fileobj=data, mode="r|") as tar:
        for member in tar:
            _extract_member(tar, member, folder, owner)


def _member(name: str, **fields: object) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    for field, value in fields.items():
        setattr(member, field, value)
    return member


def test_files_and_folders_come_out_without_dangerous_bits(tmp_path: Path) -> None:
    folder = _member("sub", type=tarfile.DIRTYPE, mode=0o755)
    program = _member("sub/program", mode=0o6777, size=3, uid=4242, gid=4242)
    repeated = _member("sub/again", type=tarfile.LNKTYPE, linkname="sub/program", mode=0o6777)
    _unpack(tmp_path, folder, program, repeated)
    file_stat = (tmp_path / "sub/program").stat()
    assert (file_stat.st_mode & 0o7777, file_stat.st_uid, file_stat.st_size) == (
        0o755,
        os.geteuid(),
        3,
    )
    assert (tmp_path / "sub/again").read_bytes() == b"xxx"


@pytest.mark.parametrize("owner", [False, True])
def test_a_hard_link_leads_to_no_file_outside(tmp_path: Path, owner: bool) -> None:
    (tmp_path / "secret").write_text("mine")
    inside = tmp_path / "inside"
    inside.mkdir()
    link = _member("link", type=tarfile.LNKTYPE, linkname="../secret")
    with pytest.raises(CommandError):
        _unpack(inside, link, owner=owner)
    assert not (inside / "link").exists()

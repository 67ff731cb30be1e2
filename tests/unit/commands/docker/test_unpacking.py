"""What `docker cp` brings out of a container cannot reach beyond its folder."""

from __future__ import annotations

import io
import os
import tarfile
from pathlib import Path
from unittest.mock import Mock

import pytest

from labkit.base.errors import CommandError
from labkit.commands.docker.image.extraction import extract_archive
from labkit.commands.kubectl.cmd import cp


def _archive(*members: tarfile.TarInfo) -> io.BytesIO:
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as tar:
        for member in members:
            tar.addfile(member, io.BytesIO(b"x" * member.size))
    data.seek(0)
    return data


def _unpack(folder: Path, *members: tarfile.TarInfo, owner: bool = False) -> None:
    extract_archive(Mock(flags={"archive": owner}), _archive(*members), folder, ".", ".")


def _kubectl_cp(folder: Path, *members: tarfile.TarInfo, source: str = ".") -> None:
    with tarfile.open(fileobj=_archive(*members)) as archive:
        cp._extract(Mock(), archive, source, folder)


def _member(name: str, **fields: object) -> tarfile.TarInfo:
    member = tarfile.TarInfo(name)
    for field, value in fields.items():
        setattr(member, field, value)
    return member


def test_files_and_folders_come_out_without_dangerous_bits(tmp_path: Path) -> None:
    folder = _member("sub", type=tarfile.DIRTYPE, mode=0o755)
    program = _member("sub/program", mode=0o6777, size=3, uid=4242, gid=4242)
    hard_link = _member("sub/again", type=tarfile.LNKTYPE, linkname="sub/program", mode=0o6777)
    _unpack(tmp_path, folder, program, hard_link)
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


@pytest.mark.parametrize("unpack", [_unpack, _kubectl_cp])
@pytest.mark.parametrize("link", [os.symlink, os.link])
def test_a_second_copy_replaces_a_link_and_leaves_its_target(tmp_path, unpack, link):
    (tmp_path / "mine").write_text("keep")
    (tmp_path / "out").mkdir()
    link(tmp_path / "mine", tmp_path / "out/latest")
    unpack(tmp_path / "out", _member("latest", size=3))
    assert (tmp_path / "mine").read_text() == "keep"
    assert [path.read_text() for path in (tmp_path / "out").iterdir()] == ["xxx"]


@pytest.mark.parametrize(
    "member",
    [
        _member("link/new"),
        _member("link", type=tarfile.DIRTYPE, mode=0o755),
        _member("copy", type=tarfile.LNKTYPE, linkname="link/file"),
        _member("../mine/new"),
    ],
)
def test_nothing_is_reached_through_a_link_to_a_directory(tmp_path, member):
    mine = tmp_path / "mine"
    mine.mkdir(0o700)
    (mine / "file").touch()
    _unpack(tmp_path / "out", _member("link", type=tarfile.SYMTYPE, linkname=str(mine)))
    with pytest.raises(CommandError, match=r"symbolic link|outside the destination"):
        _unpack(tmp_path / "out", member)
    assert (os.listdir(mine), mine.stat().st_mode & 0o777) == (["file"], 0o700)


def test_an_interrupted_copy_leaves_the_old_file(tmp_path):
    (tmp_path / "file").write_text("old")
    cut = io.BytesIO(_archive(_member("file", size=50_000)).read(20_000))
    with pytest.raises(CommandError, match="unexpected end"):
        extract_archive(Mock(flags={}), cut, tmp_path, ".", ".")
    assert [path.read_text() for path in tmp_path.iterdir()] == ["old"]


def test_an_engine_cannot_add_files_beside_the_one_that_was_asked_for(tmp_path):
    with pytest.raises(CommandError, match="asked for log"):
        extract_archive(Mock(flags={}), _archive(_member(".profile")), tmp_path, "log", "log")
    assert not os.listdir(tmp_path)


@pytest.mark.parametrize("source", ["/etc/app", "etc/app/", "./etc/app", "../etc/app"])
def test_kubectl_cp_renames_the_source_and_skips_other_paths(tmp_path, source):
    members = map(_member, ("etc/app/a", "etc/apple", "etc/app/../../../b"))
    _kubectl_cp(tmp_path / "copy", *members, source=source)
    assert sorted(tmp_path.rglob("*")) == [tmp_path / "copy", tmp_path / "copy/a"]

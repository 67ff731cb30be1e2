"""A tree that goes through a stream comes out the same; a hostile stream stays in its folder."""

import io
import json
import os
import struct
from dataclasses import asdict

import pytest

from labkit.base.errors import InvalidParameter, Unsupported
from labkit.base.files.directories import open_directory
from labkit.host.image.layers.tree_stream import receive_tree, send_tree
from labkit.host.image.layers.walk import entry_of, walk
from labkit.host.image.layers.whiteouts import is_opaque, is_whiteout, make_whiteout, set_opaque
from labkit.host.image.tar.entry import TarEntry

ME = {"uid": os.getuid(), "gid": os.getgid()}


@pytest.fixture
def opened(tmp_path):
    """Makes a folder; its path and a descriptor."""
    fds = []

    def make(name):
        (tmp_path / name).mkdir()
        fds.append(open_directory(tmp_path / name))
        return tmp_path / name, fds[-1]

    yield make
    for fd in fds:
        os.close(fd)


def streamed(fd, owners=None):
    out = io.BytesIO()
    send_tree(walk(fd), out, owners)
    return out.getvalue()


def reports_holes(empty_file):
    empty_file.truncate(1 << 20)
    try:
        return empty_file.seek(0, os.SEEK_HOLE) == 0
    except OSError:
        return False


def member(name, **fields):
    return json.dumps(["", asdict(TarEntry(name, **{**ME, **fields}))]).encode() + b"\n"


def test_a_streamed_tree_keeps_contents_metadata_links_and_holes(opened):
    (source, source_root), (target, other) = opened("source"), opened("target")
    (source / "folder").mkdir(mode=0o750)
    (source / "folder" / ".wh.name").write_bytes(os.urandom(700_000))
    (source / ".wh..wh..opq").touch(mode=0o4711)
    (source / os.fsdecode(b"caf\xe9\nline")).write_text("Latin-1")
    os.link(source / "folder" / ".wh.name", source / "second")
    os.symlink("/nowhere", source / "link")
    os.mkfifo(source / "pipe")
    with open(source / "holes", "wb") as file:
        file.seek(1 << 35 if reports_holes(file) else 1 << 24)  # or every zero must be read
        file.write(b"far")
    (source / "zeros").write_bytes(bytes(1 << 20))
    stream = streamed(source_root)
    receive_tree(io.BytesIO(stream), other)
    assert len(stream) < 800_000
    assert [entry_of(*name) for name in walk(other)] == [
        entry_of(*name) for name in walk(source_root)
    ]
    assert streamed(other) == stream
    assert (target / "second").samefile(target / "folder" / ".wh.name")


def test_whiteouts_and_opaque_directories_are_preserved(opened):
    (source, source_root), (target, other) = opened("source"), opened("target")
    set_opaque(opened("source/anew")[1])
    (source / "merged").mkdir()
    make_whiteout(source_root, "gone")
    receive_tree(io.BytesIO(streamed(source_root)), other)
    assert [is_opaque(other, name) for name in ("anew", "merged")] == [True, False]
    assert is_whiteout((target / "gone").lstat(), other, "gone")


def test_an_access_list_is_kept_and_not_handed_down_to_older_files(opened):
    (source, source_root), (target, other) = opened("source"), opened("target")
    rights = ((1, 7, -1), (2, 5, os.getuid()), (4, 5, -1), (16, 5, -1), (32, 0, -1))
    listed = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *right) for right in rights)
    (source / "shared").mkdir()
    (source / "shared" / "older").touch()
    names = ["system.posix_acl_access", "system.posix_acl_default"]
    try:
        for name in names:
            os.setxattr(source / "shared", name, listed)
    except OSError:
        pytest.skip("this file system has no access lists")
    receive_tree(io.BytesIO(streamed(source_root)), other)
    assert [os.getxattr(target / "shared", name) for name in names] == [listed, listed]
    assert names[0] not in os.listxattr(target / "shared" / "older")


def test_an_owner_that_cannot_be_given_is_named(opened, monkeypatch):
    (source, source_root), (_, other) = opened("source"), opened("target")
    (source / "data").touch()
    stream = streamed(source_root, lambda uid, gid: (999, 70))

    def refuse(*_):
        raise OSError(22, "Invalid argument")

    monkeypatch.setattr(os, "chown", refuse)
    with pytest.raises(Unsupported, match="data is a file of user 999, group 70"):
        receive_tree(io.BytesIO(stream), other)


@pytest.mark.root
def test_a_metacopy_file_is_refused(opened):
    source, source_root = opened("source")
    (source / "file").touch()
    try:
        os.setxattr(source / "file", "trusted.overlay.metacopy", b"")
    except OSError:
        pytest.skip("overlayfs's attributes cannot be set here")
    with pytest.raises(Unsupported, match="file only refers to its content"):
        streamed(source_root)


def test_a_truncated_stream_raises_eof_error(opened):
    source, source_root = opened("source")
    (source / "file").write_text("content")
    stream = streamed(source_root)
    for length in range(0, len(stream), 3):
        with pytest.raises(EOFError):
            receive_tree(io.BytesIO(stream[:length]), opened(str(length))[1])


@pytest.mark.parametrize(
    "stream",
    [
        b"[1, 2]\n",
        b"x" * (2 << 20),
        member("../out", kind="dir"),
        member("big") + struct.pack("!QI", 0, 1 << 31),
        member("name", kind="link", link="../secret"),
    ],
    ids=["no member", "no end of line", "a way out", "a huge piece", "a link out"],
)
def test_an_invalid_stream_is_refused(opened, stream):
    with pytest.raises(InvalidParameter):
        receive_tree(io.BytesIO(stream), opened("target")[1])


def test_a_symlink_in_the_stream_cannot_redirect_writes_outside(opened):
    (outside, _), (_, other) = opened("outside"), opened("target")
    stream = member("way", kind="symlink", link=str(outside)) + member("way/in", kind="dir")
    with pytest.raises(NotADirectoryError):
        receive_tree(io.BytesIO(stream + b"\n"), other)
    assert not os.listdir(outside)

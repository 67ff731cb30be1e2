"""Files that commands write: whole, and never in the place of a device."""

from __future__ import annotations

import os
import stat
from pathlib import Path

import pytest

from labkit.base.errors import CommandError
from labkit.commands.output_file import output_file, write_output


def _written(target: Path, text: bytes = b"new") -> None:
    with output_file(target) as file:
        file.write(text)


def _half_written(target: Path) -> None:
    with output_file(target) as file:
        file.write(b"half")
        raise ConnectionError


def test_an_output_file_is_replaced_only_when_complete(tmp_path: Path) -> None:
    target = tmp_path / "out.tar"
    target.write_bytes(b"old")
    with pytest.raises(ConnectionError):
        _half_written(target)
    assert target.read_bytes() == b"old"
    _written(target)
    assert target.read_bytes() == b"new"
    assert os.listdir(tmp_path) == ["out.tar"]


def test_a_special_file_is_not_replaced(tmp_path: Path) -> None:
    """As root, `docker save -o /dev/null` took the null device away from the whole machine."""
    pipe, link = tmp_path / "pipe", tmp_path / "link"
    os.mkfifo(pipe)
    link.symlink_to("elsewhere")
    for target, message in (
        (pipe, "a named pipe"),
        (link, "a symbolic link"),
        (tmp_path, "a directory"),
    ):
        with pytest.raises(CommandError, match=f"cannot write to {message}"):
            _written(target)
    assert pipe.is_fifo()
    with pytest.raises(CommandError, match=r"invalid output path: stat .*no such file"):
        _written(tmp_path / "nowhere" / "out.tar")


def test_a_device_is_refused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The device is imitated, so that a fault in the check cannot destroy a real one."""
    with monkeypatch.context() as patch:
        patch.setattr(os, "lstat", lambda path: os.stat_result((stat.S_IFCHR, *[0] * 9)))
        with pytest.raises(CommandError, match="cannot write to a character device file"):
            _written(tmp_path / "null")


def test_output_goes_through_a_link_into_the_file_that_is_open(tmp_path: Path) -> None:
    link, target = tmp_path / "link", tmp_path / "target"
    link.symlink_to(target.name)
    write_output(link, "a longer first version")
    with target.open() as opened:
        write_output(link, "second")
        assert opened.read() == "second"
    assert link.is_symlink()


@pytest.mark.parametrize("name", ["pipe", "link"])
def test_output_goes_into_a_pipe(tmp_path: Path, name: str) -> None:
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "link").symlink_to("pipe")
    with open(os.open(tmp_path / "pipe", os.O_RDONLY | os.O_NONBLOCK), "rb") as reader:
        write_output(tmp_path / name, b"data")
        assert reader.read() == b"data"
    assert (tmp_path / "pipe").is_fifo()
    assert (tmp_path / "link").is_symlink()


def test_an_unwritable_output_is_named(tmp_path: Path) -> None:
    with pytest.raises(CommandError, match=r"cannot write .*nowhere/out: no such file"):
        write_output(tmp_path / "nowhere/out", "")
    with pytest.raises(CommandError, match="is a directory"):
        write_output(tmp_path, "")

"""Only a file with recorded content is replaced or deleted."""

import os

import pytest

from labkit.base.files.written_files import WrittenFiles, content_hash


def test_a_later_process_replaces_and_removes_what_the_ledger_lists(tmp_path):
    def files():
        return WrittenFiles(tmp_path, ledger=tmp_path / "ledger")

    assert files().write("a/b c.md", b"one\n")
    (tmp_path / "a/b c.md").write_bytes(b"one\r\n")
    assert files().write("a/b c.md", b"two\n")
    assert (tmp_path / "a/b c.md").read_bytes() == b"two\n"
    assert files().remove("a/b c.md")
    assert os.listdir(tmp_path) == ["ledger"]


@pytest.mark.parametrize(
    "create", [lambda p: p.write_text("mine"), lambda p: p.symlink_to("gone"), os.mkdir, os.mkfifo]
)
def test_anything_else_under_a_recorded_name_stays(tmp_path, create):
    files = WrittenFiles(tmp_path, [("a.md", content_hash(b"given"))])
    create(tmp_path / "a.md")
    create(tmp_path / "a.new.md")
    before = (tmp_path / "a.md").lstat()
    assert not files.write("a.md", b"new")
    assert not files.remove("a.md")
    assert os.path.samestat(before, (tmp_path / "a.md").lstat())
    assert files.free_name("a.md") == "a.new-2.md"


def test_a_record_cannot_delete_outside_its_directory(tmp_path):
    (tmp_path / "root").mkdir()
    (tmp_path / "mine").touch()
    assert not WrittenFiles(tmp_path / "root", [("../mine", content_hash(b""))]).remove("../mine")
    assert (tmp_path / "mine").exists()

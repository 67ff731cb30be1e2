"""Which process records a lab trusts after its home was moved or copied."""

import os
import shutil

import pytest

from labkit.base.errors import Conflict
from labkit.host.isolation.process_record import read_process_record, write_process_record


def test_a_copied_home_does_not_adopt_the_processes_of_the_original(tmp_path):
    home = tmp_path / "home"
    home.mkdir()
    write_process_record(home / "anchor.json", os.getpid())
    copy = shutil.copytree(home, tmp_path / "copy")
    moved = home.rename(tmp_path / "moved")
    assert read_process_record(copy / "anchor.json") is None
    assert read_process_record(moved / "anchor.json")["pid"] == os.getpid()


def test_a_later_record_is_not_taken_for_that_of_an_ended_process(tmp_path):
    (tmp_path / "anchor.json").write_text('{"version": 1000}')
    with pytest.raises(Conflict, match="a later version of labkit"):
        read_process_record(tmp_path / "anchor.json")

"""A packed edition is the same exercise as its directory."""

import os
import shutil

import pytest

from labkit.base.errors import Conflict, InvalidParameter
from labkit.lessons.checks.exercise import Exercise
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.edition_archive import pack, packed_exercises, unpacked
from labkit.records.course.editions import EDITIONS_DIRECTORY, Editions
from tests.lab.grading import tiny

SHIPPED = sorted((builtin_course() / "exercises" / EDITIONS_DIRECTORY).glob("*.zip"))


@pytest.fixture
def folder(tmp_path):
    folder = tiny.write_exercise(tmp_path / "exercises")
    (folder / "run.sh").touch(mode=0o755)
    (folder.parent / EDITIONS_DIRECTORY).mkdir()
    pack(folder.parent / EDITIONS_DIRECTORY / "1.zip", [folder])
    return folder


def test_a_packed_edition_has_its_files_and_knows_its_course(folder):
    before = sorted(folder.parent.glob(f"{EDITIONS_DIRECTORY}/**/*"))
    current = Exercise.load(folder)
    earlier = current.earlier_editions["1"]
    assert (earlier.edition, earlier.digest) == ("1", current.digest)
    assert Editions(earlier.folder).root == folder.parent
    assert os.access(earlier.folder / "run.sh", os.X_OK)
    assert sorted(folder.parent.glob(f"{EDITIONS_DIRECTORY}/**/*")) == before


def test_directories_stand_beside_archives_and_take_precedence(folder):
    for edition in ("1", "2027"):
        shutil.copytree(folder, folder.parent / EDITIONS_DIRECTORY / edition / folder.name)
    pack(folder.parent / EDITIONS_DIRECTORY / "2.zip", [folder])
    editions = Editions(folder)
    assert list(editions.earlier) == ["1", "2", "2027"]
    assert editions.folder("1") == folder.parent / EDITIONS_DIRECTORY / "1" / folder.name


def test_a_copy_that_was_cleaned_away_is_unpacked_again(folder):
    shutil.rmtree(Editions(folder).folder("1"))
    assert (Editions(folder).folder("1") / "checks.py").is_file()


def test_a_packed_exercise_is_never_replaced_and_damage_is_reported(folder):
    archive = folder.parent / EDITIONS_DIRECTORY / "1.zip"
    with pytest.raises(Conflict, match="has it already"):
        pack(archive, [folder])
    archive.write_bytes(b"half")
    with pytest.raises(InvalidParameter, match="cannot read the earlier edition"):
        Editions(folder).folder("1")


@pytest.mark.parametrize("archive", SHIPPED, ids=lambda path: path.name)
def test_packing_again_gives_the_same_bytes_in_any_order(archive, tmp_path):
    first, *others = (unpacked(archive, name) for name in packed_exercises(archive))
    pack(tmp_path / "again.zip", others[::-1])
    pack(tmp_path / "again.zip", [first])
    assert (tmp_path / "again.zip").read_bytes() == archive.read_bytes()

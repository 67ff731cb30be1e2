"""Whatever the course removes from a work directory, or overwrites there, can be restored."""

from __future__ import annotations

import errno
import os
import shutil
import subprocess
import sys
import time
from pathlib import Path

import pytest

import labkit
from labkit.base.errors import LabkitError, SystemFailure
from labkit.base.lab.paths import LESSON_RECORD, LabPaths
from labkit.client import ownership
from labkit.client.lab_trash import LabTrash
from labkit.client.selection import Selection
from labkit.client.trash import notice
from labkit.client.trash.files import FileTrash
from labkit.records.course.course_copy import MARK
from labkit.records.labs.trash import KEPT_BYTES
from tests.support.acting import acting_for
from tests.support.learners.writes import restore_all, trash

OWNER = "chapter:09"
DAY_S = 86400


@pytest.fixture(autouse=True)
def work(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    (tmp_path / "course").mkdir()
    (tmp_path / "course" / MARK).touch()
    monkeypatch.chdir(tmp_path / "course")
    with acting_for(OWNER, "a"):
        work = labkit.workdir()
        Path("site").mkdir()
        Path("site/index.html").write_text("given")
    return work


def contents(directory: Path) -> dict[str, str]:
    files = [path for path in directory.rglob("[!.]*") if path.is_file()]
    return {str(path.relative_to(directory)): path.read_text() for path in files}


def failing(number: int):
    def fail(*_, **__):
        raise OSError(number, os.strerror(number))

    return fail


def test_leaving_renames_the_files_into_the_copy_wherever_that_moves(work: Path, capsys) -> None:
    with acting_for(OWNER, "b"):
        Path("notes.md").write_text("saved while a cell ran")
    inode = Path("notes.md").stat().st_ino
    ownership.remove(OWNER, selection=Selection.from_environment())
    [line] = capsys.readouterr().out.splitlines()
    assert line.startswith("moved to the trash: the files of work-09")
    assert not work.exists()
    moved = work.parent.rename(work.parent.with_name("moved"))
    restore_all()
    assert contents(moved / "work-09").keys() == {"notes.md", "site/index.html"}
    assert (moved / "work-09/notes.md").stat().st_ino == inode
    assert trash().stdout == "The trash is empty.\n"


def test_restoring_never_overwrites(work: Path) -> None:
    for version in ("first", "second"):
        Path("compose.yaml").write_text(version)
        Path("same").write_text("same")
        ownership.remove(OWNER, restoring=True, selection=Selection.from_environment())
        assert contents(work) == {}
    Path("compose.yaml").write_text("current")
    restore_all()
    assert contents(work) == {
        "compose.yaml": "current",
        "compose.restored.yaml": "second",
        "compose.restored-2.yaml": "first",
        "same": "same",
        "site/index.html": "given",
    }


def test_what_a_cell_overwrites_or_deletes_is_saved(work: Path, capsys) -> None:
    mine = {"compose.yaml": "mine", "site/large": "x" * 2_000_000, "log": "one"}
    for name, text in mine.items():
        Path(name).write_text(text)
    with acting_for(OWNER, "b"):
        Path("autosaved").write_text("while a cell ran")
    with acting_for(OWNER, "c"):
        Path("compose.yaml").write_text("the chapter's")
        Path("autosaved").unlink()
        Path("log").write_text("one two")
        shutil.rmtree("site")
    assert "your version of work-09/compose.yaml, work-09/site/large (" in capsys.readouterr().out
    restore_all()
    assert contents(work) == {
        "autosaved": "while a cell ran",
        "compose.yaml": "the chapter's",
        "compose.restored.yaml": "mine",
        "log": "one two",
        "site/index.html": "given",
        "site/large": mine["site/large"],
    }


def test_a_kernel_that_is_killed_after_overwriting_loses_nothing(work: Path) -> None:
    Path("compose.yaml").write_text("mine")
    cell = (
        "import os; from labkit.lessons.cells.kernel_selection import Selection, switch_owner;"
        f"switch_owner(Selection.from_environment().acting_for({OWNER!r}, 'b'));"
        "open('compose.yaml', 'w').close(); os.kill(os.getpid(), 9)"
    )
    assert subprocess.run([sys.executable, "-c", cell], check=False).returncode == -9
    ownership.remove(OWNER, restoring=True, selection=Selection.from_environment())
    restore_all()
    assert "mine" in contents(work).values()


def test_a_new_file_does_not_disturb_a_chapter_but_an_edit_does() -> None:
    before = ownership.fingerprint(OWNER, Selection.from_environment())
    Path("notes.md").write_text("mine")
    assert ownership.fingerprint(OWNER, Selection.from_environment()) == before
    Path("site/index.html").write_text("edited")
    assert ownership.fingerprint(OWNER, Selection.from_environment()) != before


def test_on_a_full_disk_files_stay_and_no_cell_runs(work: Path, monkeypatch) -> None:
    with monkeypatch.context() as patch:
        patch.setattr(os, "fsync", failing(errno.ENOSPC))
        assert (
            "No space left"
            in ownership.remove(OWNER, selection=Selection.from_environment()).failed[0]
        )
        with pytest.raises(SystemFailure, match="cannot back up"), acting_for(OWNER):
            Path(work / "site/index.html").unlink()
    assert Selection.from_environment().actor is None
    assert contents(work) == {"site/index.html": "given"}
    assert ownership.remove(OWNER, selection=Selection.from_environment()).failed == []
    assert not work.exists()


def test_files_are_copied_to_another_file_system(work: Path, monkeypatch) -> None:
    def rename(source, target, real=os.rename):
        return (real if source.parent == target.parent else failing(errno.EXDEV))(source, target)

    Path("link").symlink_to("nowhere")
    monkeypatch.setattr(os, "rename", rename)
    ownership.remove(OWNER, selection=Selection.from_environment())
    assert not work.exists()
    restore_all()
    assert contents(work) == {"site/index.html": "given"}
    assert (work / "link").readlink() == Path("nowhere")


def test_a_directory_of_a_containers_user_is_restored_with_its_parent(work, monkeypatch) -> None:
    def rename(source, target, real=os.rename):
        return (failing(errno.EACCES) if source.name == "site" else real)(source, target)

    ownership.remove(OWNER, restoring=True, selection=Selection.from_environment())
    monkeypatch.setattr(os, "rename", rename)
    restore_all()
    assert contents(work.with_name("work-09.restored")) == {"site/index.html": "given"}


def test_only_a_short_disk_takes_files_and_the_largest_first(
    work: Path, capsys, monkeypatch
) -> None:
    Path("image.tar").touch()
    os.truncate("image.tar", KEPT_BYTES + 1)
    os.link("image.tar", "site/link.tar")
    ownership.remove(OWNER, selection=Selection.from_environment())
    files = FileTrash.of(work, LabPaths.from_environment())
    [item] = files.items()
    files.expire(time.time() + 1000 * DAY_S)
    monkeypatch.setattr("labkit.records.labs.trash.shortage_bytes", lambda _: 1 << 40)
    files.expire(time.time())
    assert (files.data(item) / "image.tar").exists()

    files.expire(time.time() + 2 * DAY_S)
    notice.flush()
    assert "dropped from the trash: image.tar, site/link.tar" in capsys.readouterr().out
    assert "without image.tar, site/link.tar" in trash().stdout
    assert contents(files.data(item)) == {"site/index.html": "given"}
    assert files.items()[0].size == len("given")

    files.expire(time.time() + 1000 * DAY_S)
    assert contents(files.data(item)) == {"site/index.html": "given"}


@pytest.mark.parametrize(("shortage", "volumes"), [(1, ["big", "notes"]), (1 << 40, ["notes"])])
def test_a_short_disk_takes_a_labs_images_before_its_volumes(
    tmp_path: Path, monkeypatch, shortage: int, volumes: list[str]
) -> None:
    labs = LabTrash(LabPaths(tmp_path / "home", tmp_path / "run"))
    item = labs.create("the lab chapter-07", OWNER, "chapter-07")
    docker = labs.data(item) / "hosts/default/docker"
    sizes = {"overlay2/a/file": 2 * 10**7, "volumes/big/file": KEPT_BYTES, "volumes/notes/file": 5}
    for name, size in sizes.items():
        (docker / name).parent.mkdir(parents=True)
        with open(docker / name, "wb") as file:
            os.posix_fallocate(file.fileno(), 0, size)
    (labs.data(item) / LESSON_RECORD).touch()
    labs.finish(item)
    monkeypatch.setattr("labkit.records.labs.trash.shortage_bytes", lambda _: shortage)
    labs.expire(time.time() + 2 * DAY_S)
    notice.flush()
    assert os.listdir(docker) == ["volumes"]
    assert sorted(path.parent.name for path in docker.glob("volumes/*/file")) == volumes
    assert labs.items()[0].title.startswith("the volumes of the lab chapter-07")


def test_git_stages_nothing_of_the_trash(work: Path) -> None:
    Path(".env").write_text("TOKEN=secret")
    ownership.remove(OWNER, selection=Selection.from_environment())
    staged = subprocess.check_output("git init -q; git add -A; git ls-files", shell=True, text=True)
    assert staged.split() == [MARK, ".labkit/.gitignore"]


def test_an_item_with_a_damaged_description_is_named_and_restored(work: Path) -> None:
    ownership.remove(OWNER, selection=Selection.from_environment())
    [description] = FileTrash.of(work, LabPaths.from_environment()).path.glob("*/item.json")
    description.write_text("")
    assert f"{description} is damaged" in trash().stdout
    restore_all()
    assert contents(Path(f"trash-{description.parent.name}")) == {"site/index.html": "given"}


def test_a_damaged_record_is_named_and_removes_nothing(work: Path, tmp_path: Path) -> None:
    (tmp_path / f"home/owners/{OWNER}.jsonl").write_text('["", "direc')
    assert (
        f"{OWNER}.jsonl is damaged"
        in ownership.remove(OWNER, selection=Selection.from_environment()).kept[0]
    )
    assert contents(work) == {"site/index.html": "given"}


def test_only_a_valid_and_confirmed_command_empties_the_trash(work: Path) -> None:
    ownership.remove(OWNER, selection=Selection.from_environment())
    [item] = FileTrash.of(work, LabPaths.from_environment()).items()
    for args in (["empty"], ["empty", ""], ["empty", item.id, ".."], ["restore"], ["purge"]):
        with pytest.raises(LabkitError):
            trash(*args)
    assert "site/index.html" in trash("list", item.id[:3]).stdout
    trash("empty", "--force")
    assert FileTrash.of(work, LabPaths.from_environment()).items() == []

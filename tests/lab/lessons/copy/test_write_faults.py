"""After a full disk or a kill at any write, the next update or publication is as if undisturbed."""

import json
import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from labkit.base.errors import LabkitError
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from tests.support.write_faults import FAULTS, check_each, chosen_writes

COURSE = """\
id = "cs"
title = "Version {version}"
files = ["notebooks/orders.csv", "notebooks/only-{version}.csv"]
[[weeks]]
date = 2020-01-06
chapters = ["30-first"{more}]
exercises = ["30-first"]
"""
CHAPTER, EXERCISE = "notebooks/30-first.ipynb", "exercises/30-first/30-first.ipynb"
SLOW = [pytest.mark.slow, pytest.mark.timeout(1500)]
EACH = [pytest.param(fault, None, marks=SLOW, id=fault) for fault in FAULTS]
SOME = [pytest.param(f, 4, marks=[*SLOW, pytest.mark.release], id=f"some-{f}") for f in FAULTS]


def course(line):
    assert not main(line.split(), selection=Selection.from_environment())


def edit(path, change):
    document = json.loads(path.read_text())
    change(document["cells"])
    path.write_text(json.dumps(document))


def write_version(root, version):
    """Correct the course's pages and data. Only version 2 has a second chapter."""

    def correct(cells):
        cell = next(cell for cell in cells if cell["cell_type"] == "markdown")
        text = re.sub(r"\n\nVersion \d", "", "".join(cell["source"]))
        cell["source"] = f"{text}\n\nVersion {version}"

    for path in (root / CHAPTER, *root.glob("exercises/30-first/*.ipynb")):
        edit(path, correct)
    for name in ("orders.csv", f"only-{version}.csv"):
        (root / "notebooks" / name).write_text(f"{version}\n")
    more = ', "31-second"' if version == 2 else ""
    (root / "course.toml").write_text(COURSE.format(version=version, more=more))


def replace_tree(source, target):
    shutil.rmtree(target, ignore_errors=True)
    shutil.copytree(source, target)


def contents(folder, without="^$"):
    files = {str(path.relative_to(folder)): path for path in folder.rglob("*") if path.is_file()}
    return {name: path.read_bytes() for name, path in files.items() if not re.search(without, name)}


def assert_same(actual, *acceptable):
    """Assert that each file is as in one of the `acceptable` trees, and so is its absence."""
    names = sorted({*actual, *(name for tree in acceptable for name in tree)})
    differing = [n for n in names if all(actual.get(n) != tree.get(n) for tree in acceptable)]
    assert not differing, f"these differ: {differing}"


def run_disturbed(faults, root, line, fault="", number=0):
    command = [sys.executable, "-B", "-m", "labkit.cli", "course", *line.split()]
    with faults.injected(root, fault, number):
        result = subprocess.run(
            command,
            env=os.environ | faults.environment,
            capture_output=True,
            text=True,
            timeout=120,
        )
    output = result.stdout + result.stderr
    if result.returncode > 0:
        assert "no space left" in output.lower(), f"the error does not name the disk: {output}"
        assert not re.search("Traceback|as a bug|that you can write", output), output
    return result.returncode == 0 and "not updated" not in output


def run_again(line, capsys):
    capsys.readouterr()
    try:
        course(line)
    except LabkitError as error:
        raise AssertionError(f"the next attempt failed: {error}") from None
    output = "".join(capsys.readouterr())
    assert not re.search("kept your|not updated|trash|could not|lacks", output), output


@pytest.fixture
def disk(tmp_path, monkeypatch):
    """The directory in which writes fail. It has an instructor's course, published once."""
    disk = tmp_path / "disk"
    monkeypatch.setenv("LABKIT_HOME", str(disk / "home"))
    course(f"new {disk}/cs")
    monkeypatch.chdir(disk / "cs")
    for entry in ("chapter 30-first", "chapter 31-second", "exercise 30-first"):
        course(f"add {entry}")
    write_version(disk / "cs", 1)
    course("publish ../out")
    monkeypatch.chdir(tmp_path)
    return disk


@pytest.mark.parametrize(("fault", "sample"), [*EACH, *SOME, pytest.param("kill", 2, id="drawn")])
def test_an_update(disk, faults, capsys, monkeypatch, fault, sample):
    shutil.copytree(disk / "out", "v1")
    for version in (2, 3):
        write_version(disk / "cs", version)
        with monkeypatch.context() as context:
            context.chdir(disk / "cs")
            course(f"publish ../../v{version}")
    copy, update = disk / "copy", f"copy {disk}/copy"
    replace_tree("v1", "offered")
    course(f"{update} --from offered --trust")
    own = {"cell_type": "markdown", "id": "own", "metadata": {}, "source": "My work"}
    for name in (CHAPTER, EXERCISE):
        edit(copy / name, lambda cells: cells.append(own))
    with (copy / "start.md").open("a") as page:
        page.write("\nMy note\n")
    shutil.copytree(copy, "before")

    def state():
        return contents(copy, without=r"^\.labkit/(before-update|source\.log)|^\.labkit-course")

    def reset(version):
        replace_tree("before", copy)
        replace_tree(f"v{version}", "offered")

    reset(3)
    course(update)
    skipping = state()
    reset(2)
    assert run_disturbed(faults, disk, update)
    count, expected = faults.count, {2: state()}
    replace_tree("v3", "offered")
    course(update)
    expected[3] = state()

    def check(number):
        reset(2)
        if run_disturbed(faults, disk, update, fault, number):
            assert_same(state(), expected[2])
        replace_tree(copy, "disturbed")
        for version, others in ((2, []), (3, [skipping])):
            replace_tree("disturbed", copy)
            replace_tree(f"v{version}", "offered")
            run_again(update, capsys)
            assert_same(state(), expected[version], *others)

    check_each(chosen_writes(count, sample, f"update {fault}"), check, faults)


@pytest.mark.parametrize(("fault", "sample"), [*EACH, *SOME])
def test_a_first_copy(disk, faults, capsys, fault, sample):
    copy, take = disk / "copy", f"copy {disk}/copy --from {disk}/out --trust"

    def state():  # each copy draws its own seed
        return contents(copy, without=r"seed|^exercises/.*ipynb|source\.log|^\.labkit-course")

    assert run_disturbed(faults, copy, take)
    count, expected = faults.count, state()

    def check(number):
        shutil.rmtree(copy, ignore_errors=True)
        run_disturbed(faults, copy, take, fault, number)
        run_again(take, capsys)
        assert_same(state(), expected)
        assert [path.name for path in copy.glob("exercises/*/*.ipynb")] == [Path(EXERCISE).name]

    check_each(chosen_writes(count, sample, f"copy {fault}"), check, faults)


@pytest.mark.parametrize(("fault", "sample"), [*EACH, *SOME])
def test_publishing(disk, faults, capsys, monkeypatch, fault, sample):
    before, disturbed, publish = disk.parent / "before", disk.parent / "disturbed", "publish ../out"
    shutil.copytree(disk, before)

    def reset(source, version):
        replace_tree(source, disk)
        monkeypatch.chdir(disk / "cs")
        write_version(disk / "cs", version)

    def state():
        # Whether version 2 counts as handed out depends on how far its publication came.
        return contents(disk / "out", without=r"editions|published\.json$")

    reset(before, 2)
    assert run_disturbed(faults, disk, publish)
    count, expected = faults.count, {2: state()}
    write_version(disk / "cs", 3)
    course(publish)
    expected[3] = state()

    def check(number):
        reset(before, 2)
        if run_disturbed(faults, disk, publish, fault, number):
            assert_same(state(), expected[2])
        replace_tree(disk, disturbed)
        for version in (2, 3):
            reset(disturbed, version)
            run_again(publish, capsys)
            assert_same(state(), expected[version])
            run_again(f"copy {disk}/student --from {disk}/out --trust", capsys)

    check_each(chosen_writes(count, sample, f"publish {fault}"), check, faults)

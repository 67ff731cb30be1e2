"""A lesson's cell runs in the lesson's directory, wherever the kernel was."""

import json
import shutil
from contextlib import closing

import pytest

from tests.support.learners.kernel import Kernel

pytestmark = [pytest.mark.namespaces, pytest.mark.clean_home]

SHARED = "%env LABKIT_LESSON_LABS=off"
WRITE = "%%writefile Dockerfile\nFROM busybox"
CHAPTER = {
    "p1": 'import labkit\nlabkit.part("99.1")\nlabkit.workdir()',
    "write": WRITE,
    "down": "!mkdir -p app\n%cd app",
    "p2": 'import labkit\nlabkit.part("99.2")',
    "leave": "%lab leave",
}
EXERCISE = {"load": "%load_ext labkit", "write": WRITE, "answer": "%%writefile answer.txt\n42"}


def save(path, sources):
    cells = []
    for name, source in sources.items():
        metadata = {"nbgrader": {"grade_id": name, "solution": name == "answer"}}
        cells.append({"cell_type": "code", "id": name, "source": source, "metadata": metadata})
    path.parent.mkdir(parents=True)
    path.write_text(json.dumps({"cells": cells}))


def run(kernel, *names, sources=CHAPTER):
    for name in names:
        shown = kernel.run(sources[name], name)
        assert not shown.errors, shown.text
    return shown.text


@pytest.fixture
def course(lab, tmp_path):
    course = tmp_path / "course"
    save(course / "notebooks/99-test.ipynb", CHAPTER)
    (course / "course.toml").write_text('id = "cs"\ntitle = "T"\n[[weeks]]\nchapters = ["99-test"]')
    (tmp_path / "Dockerfile").write_text("mine")
    yield course
    assert (tmp_path / "Dockerfile").read_text() == "mine"


@pytest.fixture
def kernel(course):
    with closing(Kernel(course / "notebooks")) as kernel:
        yield kernel
        kernel.run("%load_ext labkit\n%lab leave 99")


def test_the_first_cell_of_a_new_kernel(kernel, course):
    kernel.run("%%writefile Dockerfile\nmine", "own")
    kernel.run(f"%cd {course.parent}", "own")
    run(kernel, "write")
    assert (course / "notebooks/Dockerfile").read_text() == "mine\n"
    (course / "notebooks/work-99/Dockerfile").write_text("edited")
    assert "your version of work-99/Dockerfile" in run(kernel, "write")


def test_after_cd_leaving_removal_and_a_rename(kernel, course):
    kernel.run(SHARED, "own")  # outside a course copy, a renamed directory gets another lab
    work = course / "notebooks/work-99"
    for name in ("p1", "write"):
        kernel.run(f"%cd {course.parent}", "own")
        assert "back in the lesson's directory" in run(kernel, name)
    run(kernel, "leave", "write")
    assert (work / "Dockerfile").exists()
    shutil.rmtree(work)
    run(kernel, "write")
    assert (work / "Dockerfile").exists()

    notebooks = course.rename(course.with_name("renamed")) / "notebooks"
    kernel.run(f"%cd {course.parent}", "own")
    run(kernel, "down", "write")  # the chapter's own `%cd` holds
    assert (notebooks / "work-99/app/Dockerfile").exists()
    run(kernel, "p2", "leave")
    assert [path.name for path in notebooks.iterdir()] == ["99-test.ipynb"]


def test_a_mounted_directory_stays(kernel, course):
    kernel.run(SHARED, "own")
    work = course / "notebooks/work-99"
    run(kernel, "p1", "write")
    kernel.run("!mkdir db\n%docker create --name mydb -v ./db:/db busybox", "own")
    try:
        for source, cell_id in (("%lab again", "own"), (CHAPTER["leave"], "leave")):
            assert "kept work-99/db: container mydb mounts it" in kernel.run(source, cell_id).text
            assert [path.name for path in work.glob("[!.]*")] == ["db"]
    finally:
        kernel.run("%docker rm mydb", "own")
    run(kernel, "leave")
    assert not work.exists()


def test_an_exercise_before_and_after_it_loads_labkit(course):
    folder = course / "exercises/99-test"
    save(folder / "99-test.ipynb", EXERCISE)
    (folder / "exercise.toml").touch()
    with closing(Kernel(folder)) as kernel:
        for name in ("write", "load", "write", "answer"):
            kernel.run(f"%cd {course.parent}", "own")
            run(kernel, name, sources=EXERCISE)
        kernel.run(f"%cd {course.parent}", "own")
        metadata = {"nbgrader": {"solution": True}}
        kernel.run("!touch from-vs-code", "vscode-notebook-cell:/99#W1", metadata=metadata)
    assert (folder / "from-vs-code").exists()
    assert (folder / "Dockerfile").exists()
    assert (folder / "answer.txt").exists()

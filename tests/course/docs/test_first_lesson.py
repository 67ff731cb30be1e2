"""docs/first-lesson.md, followed as a new author would: each command is run, and each edit made."""

import csv
import json
import os
import re
import subprocess
import sys
from contextlib import closing
from pathlib import Path

import nbformat
import pytest
from nbformat.v4 import new_code_cell, new_markdown_cell

from labkit.records.course.markup import source_of
from tests.course.conftest import ROOT, need_images
from tests.course.grading.handin.test_terminal_work import lesson_labs, own_lab  # noqa: F401  # fixtures
from tests.support.learners.terminal_student import TerminalStudent

PAGE = (ROOT / "docs/first-lesson.md").read_text(encoding="utf-8")
STEP = re.compile(
    r"(?:`(?P<file>[\w./-]+)`:\n\n)?```(?P<kind>\w+)\n(?P<text>.*?)\n```"
    r"|Open `(?P<notebook>\S+)`, solve it, and press \*\*Hand in\*\*",
    re.DOTALL,
)


def replaced(text, diff):
    for old, new in re.findall(r"(?m)^-(.*)(?:\n\+(.*))?", diff):
        assert old in text
        text = text.replace(old, new) if new else re.sub(f"{re.escape(old)}.*\n", "", text)
    return text


def edit(path, diff):
    if path.suffix != ".ipynb":
        path.write_text(replaced(path.read_text(), diff))
        return
    document = json.loads(path.read_text())
    sources = replaced("\0".join(map(source_of, document["cells"])), diff).split("\0")
    for cell, source in zip(document["cells"], sources, strict=True):
        cell["source"] = source
    path.write_text(json.dumps(document))


def add_cell(path, kind, source):
    notebook = nbformat.read(path, 4)
    new_cell = new_markdown_cell if kind == "markdown" else new_code_cell
    position = [cell.source for cell in notebook.cells].index("%check")
    notebook.cells.insert(position, new_cell(source, id=kind))
    nbformat.write(notebook, path)


def solve(path):
    with closing(TerminalStudent(path.absolute(), is_real=False)) as student:
        assert "volume create" not in path.read_text()
        student.run("parameters")
        student.run("setup")
        student.run("level-1", "%docker run -d -e TICKET={ticket} --name worker busybox sleep 1d")
        student.run("level-2", "answer('pid', 1)")
        student.run("ipython", "%docker volume create orders")
        student.hand_in()


@pytest.mark.release
@pytest.mark.namespaces
@pytest.mark.timeout(600)
def test_the_page_leads_to_a_published_chapter_and_a_mark(own_lab, tmp_path, monkeypatch):  # noqa: F811
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path / "docker"))
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=os.pathsep)
    monkeypatch.chdir(tmp_path)
    need_images(own_lab, ROOT / "exercises/02-running-containers")
    file = Path()
    for step in STEP.finditer(PAGE):
        file = Path(step["file"] or file)
        if step["notebook"]:
            solve(Path(step["notebook"]))
        elif step["kind"] == "diff":
            edit(file, step["text"])
        elif step["kind"] == "python":
            file.write_text(f"{file.read_text()}\n\n{step['text']}\n")
        elif step["kind"] != "sh":
            add_cell(file, step["kind"], step["text"])
        else:
            script = f"exec 3>&1 >&2\n{step['text']}\npwd >&3"
            monkeypatch.chdir(subprocess.check_output(["sh", "-ec", script], text=True).strip())
    chapter = Path("../cs101-students/notebooks/30-shop.ipynb").read_text()
    assert "set to `green`" in chapter
    assert "COLOR=green" not in chapter
    assert "named `orders`" in Path("../cs101-students/exercises/30-shop/30-shop.ipynb").read_text()
    [row] = csv.DictReader(Path("grades/30/grades.csv").read_text("utf-8-sig").splitlines())
    assert (row["student"], float(row["score"])) == ("ada", 7)
    assert list(Path("grades/30/reports").iterdir())

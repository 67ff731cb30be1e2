"""`labkit course site`, as far as it needs no lab. tests/browser/test_site.py runs a chapter."""

import json
from html.parser import HTMLParser
from pathlib import Path

import pytest

from labkit.authoring.course.cli import main
from labkit.authoring.site.outputs import output_html
from labkit.authoring.site.route import cells_of_parts
from labkit.authoring.site.run import Run, keep_run, kept_run
from labkit.base.errors import Conflict, LabkitError
from labkit.coursefiles.course_config import load_course
from labkit.coursefiles.course_directory import builtin_course
from labkit.coursefiles.markup import source_of
from labkit.coursefiles.notebook_file import read_document
from labkit.outline.lesson import read_lesson

COURSE = """\
id = "cs"
title = "Ports <b> & pipes"
page = "welcome.md"
[[weeks]]
date = 2020-01-06
chapters = ["30-first"]
[[weeks]]
date = 2999-01-07
chapters = ["31-walrus"]
"""
CHAPTER, OUT = Path("notebooks/30-first.ipynb"), Path("../site")


def course(line):
    return main(line.split())


def add_text(text, **metadata):
    document = json.loads(CHAPTER.read_text())
    cell = {"cell_type": "markdown", "id": "added", "metadata": metadata, "source": text}
    document["cells"].append(cell)
    CHAPTER.write_text(json.dumps(document))


def text_of(html):
    pieces = []
    parser = HTMLParser()
    parser.handle_data = pieces.append
    parser.feed(html)
    return "".join(pieces)


@pytest.fixture
def own_course(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    course(f"new {tmp_path}/cs")
    monkeypatch.chdir(tmp_path / "cs")
    for entry in ("chapter 30-first", "chapter 31-walrus", "exercise 30-first"):
        course(f"add {entry}")
    Path("course.toml").write_text(COURSE)


def test_the_site_has_only_what_is_published(own_course):
    add_text("Mention the hedgehog.", tags=["instructor"])
    assert course(f"site {OUT} --no-run --url https://example.org/cs.git") == 0
    pages = {path.name: text_of(path.read_text()) for path in OUT.rglob("*.html")}
    assert "Ports <b> & pipes" in pages["index.html"]
    assert "<b>" not in (OUT / "index.html").read_text()
    chapter = text_of((OUT / "notebooks/30-first.html").read_text())
    assert "was not run for this site" in chapter
    assert "labkit lab https://example.org/cs.git" in chapter
    everything = "".join(pages.values()) + (OUT / "search/search_index.json").read_text()
    assert "hedgehog" not in everything
    assert "walrus" not in everything.lower()
    assert not [*OUT.rglob("*.ipynb"), *OUT.rglob("*.py")]
    exercise = text_of((OUT / "exercises/30-first/30-first.html").read_text())
    given = set(map(source_of, read_document(Path("exercises/30-first/30-first.ipynb"))["cells"]))
    solved = set(map(source_of, read_document(Path("exercises/30-first/solution.ipynb"))["cells"]))
    assert solved - given
    assert not [answer for answer in solved - given if answer in exercise]


def test_a_new_build_removes_its_own_old_pages_and_no_file_of_the_user(own_course):
    course(f"site {OUT} --no-run --until all")
    assert (OUT / "notebooks/31-walrus.html").exists()
    (OUT / "CNAME").write_text("mine")
    course(f"site {OUT} --no-run")
    assert not (OUT / "notebooks/31-walrus.html").exists()
    (OUT / "index.html").write_text("mine")
    with pytest.raises(Conflict, match=r"index\.html is not as labkit wrote it"):
        course(f"site {OUT} --no-run")
    assert (OUT / "CNAME").read_text() == (OUT / "index.html").read_text() == "mine"


def test_a_link_to_a_missing_heading_is_reported(own_course, capsys):
    add_text("See [below](#nowhere).")
    assert course(f"site {OUT} --no-run") == 1
    assert "#nowhere" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("site ../site 77", "no chapter '77'"),
        ("site ../site 31", "31 is not released"),
        ("site ../site 30 --no-run", "cannot be combined"),
        ("site ../site --until 2001-01-01", "no chapter is released"),
        ("site welcome.md --no-run", "cannot build the site"),
    ],
)
def test_a_wrong_command_is_explained(own_course, line, message):
    with pytest.raises(LabkitError, match=message):
        course(line)


def test_a_run_is_kept_until_the_code_changes(own_course, tmp_path):
    run = Run("2027-01-04", outputs={"a": [{"text": "last"}]})
    keep_run(run, CHAPTER, tmp_path)
    add_text("More text.")
    assert kept_run(CHAPTER, tmp_path) == run
    CHAPTER.write_text(CHAPTER.read_text().replace("A=last", "A=other"))
    assert kept_run(CHAPTER, tmp_path) is None


def test_what_a_container_printed_or_served_stays_text():
    markup = '"><script>alert(1)</script>'
    assert text_of(output_html({"text": f"\x1b[31m{markup}"})) == markup
    link = {"text/html": "<a href='http://web.localhost:80/'>web</a>"}
    html = output_html({"data": link, "page": markup})
    assert "<script" not in html
    assert "<a " not in html


@pytest.mark.parametrize("number", load_course(builtin_course()).chapters)
def test_the_parts_of_a_chapter_have_their_headings_and_their_steps(number):
    document = read_document(load_course(builtin_course()).chapters[number])
    lesson = read_lesson(number, document)
    for part in lesson.parts:
        cells = cells_of_parts(document["cells"], lesson, [part.number])
        assert source_of(cells[0]).startswith(f"## {part.number}. ")
        ids = {cell["id"] for cell in cells}
        assert {step.part for step in lesson.steps if step.id in ids} == {part.number}
        assert not any("## Summary" in source_of(cell) for cell in cells)

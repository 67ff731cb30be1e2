"""`labkit course site`, as far as it needs no lab. tests/browser/instructor runs a chapter."""

import json
import os
import re
import socket
from html.parser import HTMLParser
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.base.errors import CommandError, Conflict, LabkitError
from labkit.client.selection import Selection
from labkit.instructor.authoring.course.cli import main
from labkit.instructor.authoring.course.site import privacy
from labkit.instructor.authoring.course.site.chapter import ChapterText, output_html
from labkit.instructor.authoring.course.site.course_pages import cells_of_parts
from labkit.instructor.authoring.course.site.pages import Pages
from labkit.instructor.authoring.course.site.privacy import MachineMask
from labkit.instructor.authoring.course.site.recorder import _Recorder
from labkit.instructor.authoring.course.site.run import Moment, Run, keep_run, kept_run
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.markup import source_of
from labkit.records.course.notebook_file import read_document
from tests.support.exercises import untouched

pytestmark = pytest.mark.release

COURSE = """\
id = "cs"
title = "Ports <b> & pipes"
page = "welcome.md"
[[weeks]]
date = 2020-01-06
due = 2020-01-12
chapters = ["30-first"]
[[weeks]]
date = 2999-01-07
chapters = ["31-walrus"]
"""
CHAPTER, OUT = Path("notebooks/30-first.ipynb"), Path("../site")


def course(line):
    return main(line.split(), selection=Selection.from_environment())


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
    everything = "".join(pages.values()) + (OUT / "search.json").read_text()
    assert "hedgehog" not in everything
    assert "walrus" not in everything.lower()
    assert not [*OUT.rglob("*.ipynb"), *OUT.rglob("*.py")]
    exercise = text_of((OUT / "exercises/30-first/30-first.html").read_text())
    given = set(map(source_of, json.loads(untouched(Path("exercises/30-first")))["cells"]))
    solved = set(map(source_of, read_document(Path("exercises/30-first/solution.ipynb"))["cells"]))
    assert solved - given
    assert not [answer for answer in solved - given if answer in exercise]


def test_the_first_page_has_the_dates_and_says_how_to_begin(own_course):
    course(f"site {OUT} --no-run --url https://example.org/cs.git")
    home = text_of((OUT / "index.html").read_text())
    for text in ("From 2020-01-06 · due 2020-01-12 23:59", "From 2999-01-07", "Exercise: 30-first"):
        assert text in home
    assert "labkit lab https://example.org/cs.git" in home


def test_no_page_depends_on_the_sites_address(own_course):
    course(f"site {OUT} --no-run")
    for page in OUT.rglob("*.html"):
        assert not re.findall(r'(?:href|src)="/[^"]*', page.read_text()), page


def test_no_paragraph_of_the_author_is_dropped(own_course):
    add_text("**How to work.** In pairs.\n\n**Other engines.** Podman will do.")
    course(f"site {OUT} --no-run")
    chapter = text_of((OUT / "notebooks/30-first.html").read_text())
    assert "How to work. In pairs." in chapter
    assert "Podman will do." in chapter


def test_the_repair_is_folded_away_with_the_answer_to_a_diagnosis(own_course):
    cells = [
        ("markdown", "### Diagnose: it has stopped"),
        ("code", "#| name: look\n#| gap: logs web\n%docker logs web"),
        ("code", "%docker start web"),
        ("markdown", "## Summary"),
    ]
    document = json.loads(CHAPTER.read_text())
    for number, (kind, source) in enumerate(cells):
        cell = {"cell_type": kind, "id": f"added-{number}", "metadata": {}, "source": source}
        document["cells"].append(cell)
    pages = Pages(Path("pages"))
    markdown = ChapterText(pages, read_lesson("30", document), None).markdown(document["cells"])
    pages.add_page("index.md", markdown)
    html = (pages.convert("CS", ["index.md"])[0] / "index.html").read_text()
    folded, _, rest = html.rpartition('<details class="answer">')[2].partition("</details>")
    assert "docker start web" in text_of(folded)
    assert "Summary" in rest


MOUNTS = r"""/dev/mapper/adas--vg-root / ext4 rw 0 0
tmpfs /run/user/52341 tmpfs rw 0 0
proc /proc proc rw 0 0
nas.cs.example:/photos /mnt/holiday\040photos/2026 nfs4 rw,addr=10.1.2.3 0 0
"""


@pytest.fixture
def machine(tmp_path, monkeypatch):
    """Pretend to be the machine adas-laptop."""
    (tmp_path / "mounts").write_text(MOUNTS)
    monkeypatch.setattr(privacy, "_MOUNTS", tmp_path / "mounts")
    monkeypatch.setattr(socket, "gethostname", lambda: "adas-laptop")
    monkeypatch.setattr(os, "getuid", lambda: 52341)
    monkeypatch.setattr(os, "listdir", lambda _: ["bin", "etc", "thesis", "usr"])
    monkeypatch.setenv("HOME", "/home/aquill")


def test_a_run_has_nothing_of_the_machine(machine):
    text = (
        f"{MOUNTS}/mnt/holiday photos/20…\n\x1b[1madas-laptop\x1b[0m uid=52341(aquill)\n"
        "/home/aquill/.docker /srv/cs340/notebooks /var/lib/thesis, /run\nbin  thesis\netc  usr\n"
    )
    snapshot = {"class": "a:B", "text": text, "uid": 52341, "/run/user/52341": {}}
    run = Run(
        "", {"a": [{"text": text}]}, {"a": [text]}, {"v": [Moment("a", snapshot, [(0, snapshot)])]}
    )
    masked = MachineMask("", [Path("/srv/cs340")]).run(run)
    for word in ("adas", "aquill", "52341", "nas.cs", "holiday", "10.1.2.3", "cs340", "thesis"):
        assert word not in repr(masked)
    assert "proc /proc proc rw" in masked.outputs["a"][0]["text"]
    assert "/home/student/.docker" in masked.outputs["a"][0]["text"]


def test_the_chapters_own_words_and_its_pictures_are_not_masked(machine):
    text = "adas-laptop, aquills, data:image/png;base64,AA/aquill+AA"
    assert MachineMask("docker run --name adas-laptop").text(text) == text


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


def test_a_marked_question_leads_to_its_part_and_names_its_drill(own_course):
    def mark(chapter, line):
        chapter.write_text(chapter.read_text().replace("#| minutes", f"{line}\\n#| minutes", 1))

    mark(CHAPTER, "#| answers kube-quota: Why | is <b>it</b> Pending?")
    mark(Path("notebooks/31-walrus.ipynb"), "#| answers: What is a walrus?")
    assert course(f"site {OUT} --no-run") == 0
    page = (OUT / "topics/questions.html").read_text()
    assert "Why | is <b>it</b> Pending? (30.1)" in text_of(page)
    assert "<code>kube-quota</code>" in page
    assert "walrus" not in page
    assert '30-first.html#part-1"' in page
    assert re.search(r'<h2.*id="part-1"', (OUT / "notebooks/30-first.html").read_text())
    mark(CHAPTER, "#| answers kube-quote: Why?")
    with pytest.raises(LabkitError, match=r"part 30\.1: no drill is named 'kube-quote'"):
        course(f"site {OUT} --no-run")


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


def record_step(*outputs):
    """Return what the site keeps of a cell with these outputs."""
    recorder = _Recorder(SimpleNamespace(client=None))
    recorder._execute = lambda cell_id, source: list(outputs)
    recorder.record_cell({"id": "step", "source": "%docker logs job"})
    return recorder.run.outputs["step"]


def test_a_step_fails_by_the_tutors_verdict_and_not_by_the_words_that_it_prints():
    log = {"text": "the backup was not run: it did not go as planned\n"}
    met = {"data": {"text/plain": "Correct."}, "metadata": {"labkit": {"verdict": "met"}}}
    assert record_step(log, met) == [log, met]
    broken = {"data": {"text/plain": "Hm."}, "metadata": {"labkit": {"verdict": "not judged"}}}
    with pytest.raises(CommandError, match="this cell failed"):
        record_step(broken)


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

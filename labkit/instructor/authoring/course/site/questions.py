"""The index of the questions that a course answers, from the marks `#| answers` on its parts.

`#| answers kube-quota: Why are my Pods not created?` gives a row that leads to the marked part and
names the drill `kube-quota`.
"""

from __future__ import annotations

from collections.abc import Iterator
from urllib.parse import quote

from labkit.base.errors import InvalidParameter
from labkit.lessons.outline.index import ChapterInfo, chapters_of, lesson_of
from labkit.practice.drills.catalog import FAULTS
from labkit.records.course.course_config import Course
from labkit.records.course.markdown import escape_markdown

QUESTIONS = "topics/questions.md"
_HEAD = """# Questions

Each question leads to the part of the course that shows its answer.
To practise the repair, start its drill with `labkit drill --kind DRILL`.
"""


def part_anchor(number: int) -> str:
    """Return a part's anchor on its chapter's page, which outlasts a change of its heading."""
    return f"part-{number}"


def questions_page(course: Course) -> str:
    """Return the page QUESTIONS, or "" without a mark. Raises InvalidParameter for a bad drill."""
    chapters, blocks = chapters_of(course), []
    for section in course.sections:
        own = [chapter for chapter in chapters if chapter.notebook in section.chapters]
        if rows := [row for chapter in own for row in _rows(chapter)]:
            header = f"## {escape_markdown(section.title)}\n\n| question | drill |\n|---|---|\n"
            blocks.append(header + "".join(rows))
    return "\n".join([_HEAD, *blocks]) if blocks else ""


def _rows(chapter: ChapterInfo) -> Iterator[str]:
    for part in lesson_of(chapter).parts:
        place = f"{chapter.number}.{part.number}"
        link = f"../notebooks/{quote(chapter.notebook.name)}#{part_anchor(part.number)}"
        for question, drills in part.answers.items():
            for drill in drills:
                if drill not in FAULTS:
                    raise InvalidParameter(
                        f"cannot list the questions of part {place}: no drill is named {drill!r}",
                        hint="`labkit drill list TOPIC` shows the names for `#| answers`",
                    )
            names = ", ".join(f"`{drill}`" for drill in drills)
            yield f"| [{escape_markdown(question)}]({link}) ({place}) | {names} |\n"

"""What a learner reads at the end of a part."""

import pytest

from labkit.lessons.tutor.banner import finish_text, part_banner
from labkit.lessons.tutor.chapter_checks import load_lesson


@pytest.mark.parametrize("has_cleaned_up", [False, True])
def test_the_link_to_the_next_part_does_not_skip_a_cleanup(has_cleaned_up, monkeypatch):
    lesson = load_lesson("25")
    steps = [step.id for step in lesson.steps if step.part == 1]
    done = steps if has_cleaned_up else steps[:-1]
    monkeypatch.setattr("labkit.lessons.tutor.banner.steps_done", lambda _: done)
    text = finish_text(lesson, 1)
    assert ("remaining cells" in text) != has_cleaned_up
    assert f"#cell-id={lesson.parts[1].id}" in text


@pytest.mark.parametrize(
    ("route", "chapter", "number", "place", "segments"),
    [
        ("workshop", "13", 1, "Part 1 of 1", 1),
        ("workshop", "11", 4, "Part 4", 1),
        ("workshop", "04", 3, "Part 3 of 4", 4),
        ("full", "04", 1, "Part 1 of 4", 4),
    ],
)
def test_the_banner_counts_the_routes_parts(route, chapter, number, place, segments, monkeypatch):
    monkeypatch.setattr("labkit.lessons.tutor.banner.chosen_route", lambda: route)
    lesson = load_lesson(chapter)
    banner = part_banner(lesson, lesson.parts[number - 1], [], restored=False)
    assert banner.text.startswith(f"{place}: ")
    assert banner._repr_html_().count('role="img"') == segments

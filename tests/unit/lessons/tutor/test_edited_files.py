"""The file in which a learner answers a task, when the part is started again up to that task."""

import pytest

from labkit.lessons.tutor.chapter_checks import load_lesson
from labkit.lessons.tutor.edited_files import keeping_file


@pytest.mark.parametrize(("is_outdated", "kept"), [(False, "my edit\n"), (True, "replayed\n")])
def test_the_file_is_kept_unless_it_may_lack_an_earlier_edit(
    is_outdated, kept, tmp_path, monkeypatch
):
    steps = load_lesson("20").steps
    first, second = [step for step in steps if "edit kiosk.yaml" in step.source][:2]
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "kiosk.yaml"
    file.write_text("my edit\n")
    with keeping_file(second, [first] if is_outdated else []):
        file.write_text("replayed\n")
    assert file.read_text() == kept

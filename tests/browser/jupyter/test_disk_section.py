"""The panel's section on disk space."""

import pytest

from tests.browser.conftest import running_lab
from tests.support.browser.panel import Learner


@pytest.mark.slow
def test_a_student_sees_what_a_lab_holds_and_removes_it(browser):
    with running_lab(has_course=True) as course, Learner(browser, course, "start.md") as student:
        home = course.home / "lessons/chapter-00"
        (home / "hosts/default/docker/volumes/films").mkdir(parents=True)
        (home / "lesson.json").touch()
        student.see("Start here")
        student.panel.get_by_text("Disk space").click()
        student.see("Loses volume films")
        dialog = student.page.locator(".jp-Dialog")
        student.click("Remove chapter-00")
        dialog.get_by_role("button", name="Cancel").click()
        student.picture("student-disk")
        assert any(course.home.glob("lessons/chapter-00/hosts/*/docker/volumes/films"))
        student.click("Remove chapter-00")
        dialog.get_by_role("button", name="Remove").click()
        student.panel.get_by_text("Loses volume films").wait_for(state="detached")
        student.see("Your labs take")
        assert not home.exists()

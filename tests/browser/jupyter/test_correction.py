"""A student who has handed in sees that the exercise was corrected."""

import shutil

from labkit.lessons.progress.store import record_mark
from labkit.records.course.course_directory import SOURCE, builtin_course
from tests.browser.conftest import running_lab
from tests.support.browser.panel import Learner

NAME = "07-volumes"
COURSE = f"""id = "cs"
title = "Containers"
[[weeks]]
title = "Week 1"
chapters = ["labkit:{NAME}"]
exercises = ["{NAME}"]
"""


def test_the_files_mark_is_out_of_date_after_a_correction(browser):
    with running_lab(has_course=True) as lab:
        source = lab.folder / SOURCE / "exercises" / NAME
        shutil.copytree(builtin_course() / "exercises" / NAME, source)
        (lab.folder / SOURCE / "course.toml").write_text(COURSE)
        for kind in ("check", "handin"):
            record_mark(lab.folder / "exercises" / NAME, NAME, kind, 10, 10)
        with Learner(browser, lab, f"exercises/{NAME}/{NAME}.ipynb") as student:
            student.show_panel()
            student.see("You finished this exercise")
            # A reload during the start of a kernel makes the widget manager throw.
            student.wait_for_notebook(f"exercises/{NAME}/{NAME}.ipynb")
            with (source / "checks.py").open("a") as file:
                file.write("LIMIT = 1\n")
            student.page.reload()
            student.show_panel()
            student.see("File to upload: out of date (was 10 of 10)")
            student.see("This exercise was corrected after you handed in")
            assert student.panel.get_by_text("You finished").count() == 0
            student.panel.get_by_role("button", name="Exercise corrected").wait_for()
            student.picture("corrected")

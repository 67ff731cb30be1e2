"""Written answers are marked in a browser, with the keyboard alone."""

import threading

from labkit.grading.submissions.written import WrittenAnswer
from labkit.instructor.gradebook.grade_directory import GradeDirectory
from labkit.instructor.gradebook.record.facts import Checks
from labkit.instructor.gradebook.review_server import ReviewServer
from tests.browser.conftest import ARTIFACTS
from tests.unit.instructor.gradebook.records import save
from tests.unit.instructor.gradebook.test_gradebook import result

QUESTION = "Why does the data survive `docker rm`?"
ANSWERS = {"ada": "It is in a volume.", "bo": "Docker keeps\n<b>everything</b>.", "cy": ""}


def test_a_question_is_marked_across_the_class_with_the_keyboard(browser, tmp_path):
    directory = GradeDirectory(tmp_path)
    directory.add(Checks(title="Volumes", solutions={"why": "A volume outlives it."}))
    for student, text in ANSWERS.items():
        answer = WrittenAnswer("why", QUESTION, 3.0, text)
        save(directory, result(student=student, written=[answer]))
    with ReviewServer(directory) as server, browser.new_page() as page:
        threading.Thread(target=server.serve_forever, args=[0.01]).start()
        try:
            page.goto(server.url)
            for keys in ("Enter", "1 Tab W h y ? Enter", "Shift+Tab Enter", "a Enter", "3 Enter"):
                page.locator("[autofocus]:focus").wait_for()
                page.screenshot(path=ARTIFACTS / "marking.png")
                with page.expect_navigation():
                    for key in keys.split():
                        page.keyboard.press(key)
            page.get_by_text("3 of 3 different answers are marked").wait_for()
        finally:
            server.shutdown()
    marks = sorted((row.written[0].score, row.written[0].comment) for row in directory.grades())
    assert marks == [(1, "Why?"), (1, "Why?"), (3, "")]

"""An incident on a laptop's screen: a false start, the way back, and another variant."""

import json

import pytest

from labkit.lessons.copy.copy_seed import seeded
from tests.browser.conftest import running_lab
from tests.support.browser.panel import Learner

AGAIN = "Start the incident again"
REPLACE = """\
%docker rm -f bakery611
%docker run -d --name bakery611 -v bakery611-store-694:/srv/shop-586 bakery611:1"""
SAVE_ORDER = (
    "%docker exec bakery611 sh -c 'cat /srv/shop-586/db/orders >> /srv/shop-50415/db/orders'"
)


def exercise_with_seed(lab, name, seed):
    path = f"exercises/{name}/{name}.ipynb"
    file = lab.folder / path
    file.write_text(json.dumps(seeded(json.loads(file.read_text()), seed)))
    return path


def expect_in_sight(locator):
    from playwright.sync_api import expect

    expect(locator).to_be_in_viewport(ratio=0.99, timeout=30_000)


@pytest.mark.slow
@pytest.mark.timeout(600)
def test_a_student_loses_an_order_starts_again_and_gets_the_points(browser):
    with running_lab(has_course=True) as lab:
        path = exercise_with_seed(lab, "07-volumes", 1)
        with Learner(browser, lab, path) as student:
            student.wait_for_notebook(path)
            student.run("%lab begin")
            student.select("## Level 3")
            student.show_panel()
            student.see("On screen: Level 3")
            again = student.panel.get_by_role("button", name=AGAIN)
            assert not again.count()
            student.run("drill incident")
            again.wait_for()
            student.run("# YOUR CODE HERE", 'answer("total", 0)')
            student.see("On screen: Level 1")
            again.wait_for(state="detached")
            make_a_false_start(student)
            repair(student)
            student.click("Hand in")
            student.page.set_default_timeout(300_000)
            student.see("File to upload: 4 of 10")
            student.picture("incident-hand-in")
            student.run({"id": "incident-repair"}, "%docker ps")
            student.click("Hand in")
            student.see("Hand in your transcript?")
            student.see("your notebook gets 1. The transcript of your work gets 4.")
            student.picture("incident-overwritten")
            student.page.get_by_role("button", name="Hand in with transcript").click()
            student.see("File to upload: 4 of 10")


def make_a_false_start(student):
    student.run({"id": "incident-repair"}, REPLACE)
    student.click("Check")
    student.see_result("Level 3: 0 of 4")
    student.picture("incident-lost")
    expect_in_sight(student.result.get_by_role("button", name=AGAIN))
    student.click("Hint")
    student.see_result("Compare three things")
    student.picture("incident-hint")
    student.panel.get_by_role("button", name=AGAIN).click()
    student.see("This discards your repair")
    student.picture("incident-confirm")
    student.confirm()
    student.see_result("accounting finds only today's")
    student.picture("incident-again")


def repair(student):
    student.run({"id": "incident-evidence"}, 'answer("evidence", "/srv/shop-50415/db/orders")')
    student.run({"id": "incident-repair"}, f"{SAVE_ORDER}\n{REPLACE}")
    student.click("Check")
    student.see_result("Level 3: 4 of 4")
    student.picture("incident-solved")
    expect_in_sight(student.result.locator(".lk-result"))
    expect_in_sight(student.result.locator(".lk-conclusions", has_text="The cause"))


@pytest.mark.slow
def test_a_drill_in_the_playground_has_the_buttons_that_its_text_names(browser):
    with running_lab(has_course=True) as lab, Learner(browser, lab, "playground.ipynb") as student:
        student.wait_for_notebook("playground.ipynb")
        student.run("%load_ext labkit")
        student.run("Hello from a container", "%lab drill --like volumes")
        student.see("There are also Solution")
        student.button("Solution").wait_for()
        student.click("Check")
        student.see_result("Not yet")
        student.click("Hint")
        student.see_result("Hint 1 of")
        student.button("Log of").wait_for()
        student.picture("playground-drill")
        student.click("End drill")
        student.confirm()
        student.see_result("back in your own lab")
        student.button("End drill").wait_for(state="detached")

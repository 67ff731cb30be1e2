"""A learner takes a chapter's steps in the docked view, on a laptop's screen."""

import json
import re

import pytest
from playwright.sync_api import expect

from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.selection import Selection
from labkit.client.shutdown import take_down
from labkit.records.labs.labs import all_labs
from tests.browser.conftest import running_lab
from tests.support.browser.audit import audit, smallest_text
from tests.support.browser.panel import Learner
from tests.support.browser.views import choose, wait_for_action

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def course():
    with running_lab(has_course=True) as lab:
        yield lab


@pytest.fixture
def lab(course):
    yield course
    for lesson in all_labs(LabPaths(course.home, course.run)):
        take_down(lesson.paths)


def faults(lab, name):
    paths = LabPaths(lab.home, lab.run).lesson(name)
    log = LabClient(Selection(paths)).json("GET", "/v1/chaos")["log"]
    return [entry["action"] for entry in log]


def predict(learner, question, choice):
    learner.select(question)
    learner.page.locator(".jp-mod-active .lk-question label", has_text=choice).first.click()
    learner.page.locator(".jp-mod-active").get_by_text("Saved.").wait_for()


def see_in_lesson(learner, text):
    learner.page.locator(".jp-Notebook .jp-OutputArea").get_by_text(text).first.wait_for()


def assert_fits(learner, name):
    dock = learner.page.locator(".lk-dock")
    learner.page.wait_for_timeout(700)  # what is new fades in
    learner.picture(name)
    assert smallest_text(dock) >= (12,)
    overflow = "d => [d.scrollWidth - d.clientWidth, d.scrollHeight - d.clientHeight]"
    assert dock.evaluate(overflow) == [0, 0]


def test_raft_is_broken_in_the_view_and_each_step_is_judged_once(browser, lab):
    path = "notebooks/11-consensus.ipynb"
    with Learner(browser, lab, path) as learner:
        learner.wait_for_notebook(path)
        learner.run(r'learn\("11.4')
        learner.run("^%swarm up")
        learner.run("^%lab view raft now")
        dock = learner.page.locator(".lk-dock")
        leader = dock.locator(".lkr-node[aria-label*=': leader']")
        power = dock.locator(f"[data-control='power {leader.get_attribute('data-id')}']")
        power.wait_for()
        assert_fits(learner, "raft-before")

        power.click()
        dock.get_by_text("Predict first").wait_for()
        assert faults(lab, "chapter-11") == []
        predict(learner, "The leader of three", "in a higher term")
        power.click()
        see_in_lesson(learner, "as you predicted")
        learner.page.locator(".lk-in-view").get_by_text("Done in the view.").wait_for()
        dock.locator(".lka-command", has_text="$ labkit chaos kill leader").wait_for()
        dock.get_by_text("Its heartbeats have stopped").wait_for()  # the election, slowed down
        dock.locator(".lkv-say", has_text="won term").wait_for()  # and the present again
        assert_fits(learner, "raft-leader-off")
        assert audit(dock.locator(".lkr")) == []
        learner.run("%lab chaos kill leader")
        assert faults(lab, "chapter-11") == ["kill"]

        dock.get_by_role("button", name="Replay the election").click()
        dock.get_by_text("2 of 6").wait_for()
        learner.picture("raft-replay")
        dock.get_by_role("button", name="Go to now").click()

        # By keyboard. The focus stays where it is, on what is then Switch off.
        power.press("Enter")
        see_in_lesson(learner, "It returns as a follower")
        expect(power).to_be_focused()
        expect(power).to_have_accessible_name(re.compile("^Switch off"))
        assert_fits(learner, "raft-restarted")

        name = leader.get_attribute("data-id")
        scissors = dock.locator(f".lkr-cut[data-control*='{name}']").first
        predict(learner, "You cut the link", "it stays")
        scissors.click()
        see_in_lesson(learner, "The leader counts itself")
        assert_fits(learner, "raft-one-link")
        predict(learner, "A partition isolates", "only the isolated one")
        scissors.click()
        see_in_lesson(learner, "not what you predicted")
        assert_fits(learner, "raft-isolated")
        dock.get_by_role("button", name="Repair all links").click()
        see_in_lesson(learner, "in the view: labkit chaos heal")

        predict(learner, "Two managers crash, and", "no")
        for number in (2, 3):
            dock.locator(f"[data-control='power manager-{number}']").click()
            dock.locator(".lka-command", has_text="kill").wait_for()
            wait_for_action(dock)
        see_in_lesson(learner, "but has only its own")
        assert_fits(learner, "raft-no-quorum")
        taken = ["kill", "restart", "partition", "partition", "heal", "kill", "kill"]
        assert faults(lab, "chapter-11") == taken
        learner.run("# Task 11.4", "# Task 11.4\n%lab chaos restart manager-2")
        see_in_lesson(learner, "Correct")

        # The view returns with the page and with the kernel, and goes with Start again.
        learner.select("# Task 11.4")
        learner.page.evaluate("jupyterapp.commands.execute('docmanager:save')")
        learner.page.goto(f"{lab.url}/lab/tree/{path}")
        leader.wait_for()
        learner.wait_for_notebook(path)
        dock.evaluate("node => node.classList.add('before-restart')")
        learner.page.evaluate("jupyterapp.shell.currentWidget.sessionContext.restartKernel()")
        learner.select(r'learn\("11.4')
        learner.page.keyboard.press("Shift+Enter")  # its execution count will be the same again
        learner.page.locator(".lk-dock:not(.before-restart) .lkr-off").first.wait_for()
        learner.picture("raft-resumed")
        learner.click("Start again")
        learner.confirm()
        dock.wait_for(state="detached")


def test_a_task_moves_when_its_node_is_switched_off_in_the_view(browser, lab):
    path = "notebooks/12-swarm.ipynb"
    with Learner(browser, lab, path) as learner:
        learner.wait_for_notebook(path)
        learner.run(r'learn\("12.2')
        learner.run("worker-2 kill")
        learner.run("^%lab view cluster")
        dock = learner.page.locator(".lk-dock")
        dock.get_by_text("5 of 5 run").wait_for()
        assert_fits(learner, "cluster-before")
        predict(learner, "has five replicas", "five, on the four nodes")
        worker = dock.locator(".lka-object", has_text="worker-2").first  # the cell has worker-1
        worker.get_by_text("worker-2", exact=True).click()
        dock.get_by_role("button", name="Switch off").click()
        see_in_lesson(learner, "as you predicted")
        dock.locator(".lk-changed", has_text="← worker-2").wait_for()
        assert_fits(learner, "cluster-moved")
        assert audit(dock.locator(".lkfr")) == []

        sentences = []
        for _ in range(5):
            sentences.insert(0, dock.locator(".lkv-say").inner_text())
            dock.get_by_role("button", name="Back").press("Enter")
        assert_fits(learner, "cluster-stepped-back")
        back_to_now = dock.get_by_role("button", name="Go to now")
        back_to_now.click()
        back_to_now.wait_for(state="hidden")
        causes = ["The lab reports", "Down, because", "created a", "scheduler", "An agent started"]
        assert all(map(str.__contains__, sentences, causes)), json.dumps(sentences, indent=1)

        predict(learner, "is Ready again", "they stay where they are")
        choose(dock, worker, "Switch on")
        see_in_lesson(learner, "gets no task")
        assert_fits(learner, "cluster-returned")
        assert faults(lab, "chapter-12") == ["kill", "restart"]
        learner.run(r'learn\("12.3')
        dock.wait_for(state="detached")

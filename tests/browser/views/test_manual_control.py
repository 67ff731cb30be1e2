"""In 16.1 a learner does the work of the control plane in the docked view, on a laptop's screen."""

import re
from itertools import cycle

import pytest

from tests.browser.conftest import running_lab
from tests.support.browser.audit import smallest_text
from tests.support.browser.panel import Learner
from tests.support.browser.views import choose, drag, wait_for_action

CHAPTER = "notebooks/16-deployments.ipynb"
RELABEL = (
    "suspect = %kubectl get pods -l app=shop --sort-by=.spec.nodeName "
    "-o jsonpath={.items[0].metadata.name}\n"
    "%kubectl label --overwrite pod {suspect} app=debug"
)


class Operator(Learner):
    """A learner with the objects view. It keeps a picture of each state that it waits for."""

    def __init__(self, browser, lab, chapter=CHAPTER):
        super().__init__(browser, lab, chapter)
        self.view = self.page.locator("[aria-label='objects view']:visible").last
        self.pictures = 0

    def expect(self, in_view, in_notebook=""):
        self.view.get_by_text(in_view).locator("visible=true").first.wait_for(timeout=40_000)
        if in_notebook:
            self.page.locator(".jp-Notebook").get_by_text(in_notebook).first.wait_for(
                timeout=40_000
            )
        self.page.wait_for_timeout(500)  # for the animation
        assert smallest_text(self.view) >= (12,)
        self.pictures += 1
        self.picture(f"manual-control-{self.pictures:02}")

    def thing(self, text):
        return self.view.locator("g[data-key]", has_text=text).first

    def act(self, label):
        wait_for_action(self.view)
        self.view.get_by_role("button", name=label).first.press("Enter")

    def drag_pod(self, node):
        wait_for_action(self.view)
        drag(self.view.locator(".lka-movable"), self.thing(node))

    def covers_nothing(self):
        picture = self.view.locator(".lkv-picture").bounding_box()
        return self.view.locator(".lka-refusal").bounding_box()["y"] >= (
            picture["y"] + picture["height"]
        )

    def score(self, player):
        row = self.view.locator("[data-key=scores] text").all_text_contents()
        start = next(number for number, text in enumerate(row) if text.startswith(player))
        return int(next(text for text in row[start:] if text.isdecimal()))

    def play_a_day(self):
        """Make the move that the board asks for until the day is over, and return the score."""
        again, nodes = self.view.get_by_role("button", name="Play again"), cycle("12")
        while not again.count():
            wait_for_action(self.view)
            board = self.view.locator(".lkv-picture").text_content()
            wanted, counted = map(int, re.search(r"wants (\d+), counts (\d+)", board).groups())
            if self.view.locator(".lka-movable").count():
                self.drag_pod(f"kube-{next(nodes)}")
            elif counted < wanted:
                self.view.get_by_role("button", name="Create a Pod").click()
            elif counted > wanted:
                pod = self.thing("Running").get_attribute("data-key")
                self.view.locator(f"[data-control='delete {pod}']").click()
        self.expect("The day is over")
        return self.score("You")


@pytest.mark.slow
def test_the_learner_makes_each_move_in_the_view(browser):
    with running_lab(has_course=True) as lab, Operator(browser, lab) as learner:
        learner.wait_for_notebook(CHAPTER)
        for cell in ("16.1", "kube start", "docker build", "replicaset.yaml", "get rs,pods"):
            learner.run(cell)
        learner.run("%lab control off")
        learner.expect("scheduler: off")

        learner.run("What replaces the Pod")
        learner.page.get_by_role("radio", name="nothing").check()
        choose(learner.view, learner.thing("Running"), "Delete")
        learner.expect("wants 3, counts 2", "is the controller's work")
        learner.act("Create a Pod")
        learner.expect("drag a Pod to one", "an object without containers")
        wide = learner.page.locator(".lk-scroll", has_text="NOMINATED").first
        assert "inset" in wide.evaluate("node => getComputedStyle(node).boxShadow")
        learner.act("Create a Pod")
        learner.expect("A Pending Pod counts too")
        learner.view.locator(".lka-movable").click()
        learner.view.get_by_role("button", name="Assign to kube-1").dblclick(delay=150)
        learner.expect("counts 3, 3 ready", "started a real container")

        for _ in range(2):  # the text, and then the cell that scales: neither presses Delete
            learner.page.keyboard.press("Shift+Enter")
        learner.expect("wants 2, counts 3")
        learner.act("Delete")
        learner.expect("✓ Right", "interchangeable")

        learner.run("suspect = ", RELABEL)
        learner.expect("app=debug")
        learner.run("chaos kill")
        learner.expect("taint out-of-service")
        learner.act("Create a Pod")
        learner.drag_pod("kube-2")
        learner.expect("kube-2 is out of service")
        assert learner.covers_nothing()
        learner.view.get_by_text("Exact reason").click()
        learner.expect("TaintToleration rejects kube-2")
        assert learner.view.locator(".lkv-timeline").is_hidden()
        learner.drag_pod("kube-1")
        learner.expect("1 ready", "Pods never move")

        learner.run("control churn")
        learner.expect("begins when you press")
        learner.act("Start the day")
        learner.expect("Your day begins in")
        learner.expect("wants 3, counts 3, 3 ready")
        assert learner.play_a_day() > 0
        learner.act("Play again")
        learner.expect("You · best")
        learner.expect("s left")
        learner.act("Switch the controllers on")
        learner.expect("The controllers’ day begins in")
        learner.expect("The day is over")
        assert learner.score("The controllers") > learner.score("You")
        learner.expect("wants 3, counts 3, 3 ready", "within milliseconds")
        learner.theme("JupyterLab Dark")
        learner.page.locator("#jupyterlab-splash").wait_for(state="detached")
        learner.expect("The controllers")

        learner.select("%kubectl delete pods -l app=shop")
        learner.page.keyboard.press("Shift+Enter")
        # It is shown without stepping back, but more briefly than a locator's retries take.
        learner.page.wait_for_function(
            "document.querySelector('.lk-dock .lkv-say').textContent.includes('It is Pending')"
        )
        learner.expect("wants 3, counts 3, 3 ready", "None of them called another")
        caption = learner.view.locator(".lkv-say")
        for _ in range(20):
            if "so the ReplicaSet controller created" in caption.inner_text():
                break
            learner.view.get_by_role("button", name="Back").click()
        learner.expect("It is Pending")

"""The keyboard, the card and the docked view, after a learner has left a lesson's path."""

import pytest
from playwright.sync_api import expect

from tests.support.browser.explorer import BUTTON_IS_IN_SIGHT, PANEL, Explorer
from tests.support.browser.explorer import workshop as running_workshop
from tests.support.browser.views import wait_for_action

pytestmark = pytest.mark.slow


@pytest.fixture(scope="module")
def learner(browser):
    with running_workshop(browser) as started:
        yield started


@pytest.fixture
def begin(learner, request):
    """Return a function that starts a part, and runs it as far as the step with some text."""
    walks = []

    def start(place, text):
        walk = Explorer(learner, place, request.node.name)
        walks.append(walk)
        walk.open()
        walk.jump(step_with(walk, text))
        return walk

    yield start
    for walk in walks:
        learner.picture(walk.name)
        walk.leave()
        assert walk.findings == {}


def step_with(walk, text):
    return next(step for step in walk.steps if text in step.source)


def test_keys_go_on_after_a_stray_click_and_wait_for_the_way_back(learner, begin):
    walk, page = begin("11.4", "view raft"), learner.page
    dock, undo = page.locator(".lk-dock"), learner.result.locator(".lk-action")
    learner.select("The leader of three")
    dock.locator(".lkr-cut:visible").first.click()
    undo.wait_for()
    page.keyboard.press("2")
    expect(page.locator(".jp-mod-active .lk-question input").nth(1)).to_be_checked()
    learner.picture("docked-with-card")
    undo.click()
    page.get_by_text("That is undone").first.wait_for()
    expect(dock.get_by_text("Your last action")).to_be_hidden()

    # The kernel ends before any cell has seen the action.
    wait_for_action(dock)
    dock.locator(".lkr-cut:visible").first.click()
    undo.wait_for()
    page.evaluate("jupyterapp.serviceManager.sessions.shutdownAll()")
    walk.reload()
    learner.select("The leader of three")
    page.keyboard.press("Shift+Enter")
    dock.locator(".lkr-mend:visible").wait_for()
    page.keyboard.press("Shift+Enter")
    page.locator(".jp-Cell").get_by_role("button", name="Undo that").click()
    page.get_by_text("you predicted").first.wait_for()
    walk.settle()

    learner.run("^%lab nodes start")
    learner.run("^%lab chaos kill leader")
    page.locator(".jp-Cell").get_by_role("button", name="Start again up to here").click()
    for _ in range(3):
        page.keyboard.press("Shift+Enter")
    page.locator(".jp-Cell:has-text('kill leader') .lk-outcome").wait_for()
    walk.settle()
    assert walk.steps_above()[-1] == step_with(walk, "kill leader")
    expect(dock.locator(".lkr-node")).to_have_count(3)
    walk.reload()
    expect(dock.locator(".lkr-node")).to_have_count(3, timeout=30_000)
    walk.inspect()


def test_a_ping_leaves_the_card_and_the_explanation_in_sight(learner, begin):
    walk, page = begin("13.1", "view overlay bob"), learner.page
    dock, undo = page.locator(".lk-dock"), learner.result.locator(".lk-action")
    for control in ("piece worker-1 0", "ping"):
        dock.locator(f"[data-control='{control}']").click()
        wait_for_action(dock)
        walk.settle()
        assert undo.evaluate(BUTTON_IS_IN_SIGHT)
    learner.picture("card-after-ping")
    undo.click()
    page.get_by_text("That is undone").first.wait_for()
    learner.select("You switch off `tunnel0`")
    page.keyboard.press("2")
    page.locator(".jp-mod-active").get_by_text("Saved.").wait_for()
    for control in ("piece worker-2 0", "ping"):
        dock.locator(f"[data-control='{control}']").click()
        wait_for_action(dock)
    explanation = page.locator(".jp-OutputArea p", has_text="The packet crossed the underlay")
    expect(explanation).to_be_in_viewport(ratio=1, timeout=30_000)
    expect(page.get_by_text("lines of output")).to_be_in_viewport()


def test_a_click_in_a_cells_view_or_card_keeps_the_learners_place(learner, begin):
    walk, page = begin("00.1", "view namespaces"), learner.page
    place = walk.position["index"]
    page.locator(".jp-Cell section.lkv").get_by_role("button", name="More", exact=True).click()
    page.locator(".jp-Cell section.lkv .lkv-title").click()
    assert walk.position["index"] == place
    page.keyboard.press("Shift+Enter")
    assert walk.position["index"] == place + 1


def test_the_dock_keeps_the_keyboard_while_the_selected_cell_is_not_drawn(learner, begin):
    walk, page = begin("11.4", "view raft"), learner.page
    more = page.locator(".lk-dock").get_by_role("button", name="More", exact=True)
    learner.select("The leader of three")
    place = walk.position["index"]
    more.click()
    page.evaluate(f"{PANEL}.content.activeCell.node.style.display = 'none'")
    more.evaluate("button => button.remove()")
    expect(page.locator(".lk-dock")).to_be_focused()
    page.evaluate(f"{PANEL}.content.activeCell.node.style.display = ''")
    page.keyboard.press("Shift+Enter")
    assert walk.position["index"] == place + 1

"""What a learner does in any view's frame."""

from playwright.sync_api import expect


def show_more(view):
    view.get_by_role("button", name="More", exact=True).click()


def show_details(view):
    show_more(view)
    view.locator("summary").first.click()


def wait_for_action(view):
    """Wait until no action runs, and a press of another button is no longer a double click."""
    view.page.locator(".lka-running").wait_for(state="detached")
    view.page.wait_for_timeout(750)


def choose(view, thing, label):
    """Run an action from a thing's menu, by keyboard."""
    wait_for_action(view)
    thing.press("Enter")
    view.locator(".lka-menu").get_by_role("button", name=label).press("Enter")


def drag(thing, target):
    mouse = thing.page.mouse
    thing.hover(position={"x": 20, "y": 20})  # it waits until the thing has stopped moving
    box = target.bounding_box()
    mouse.down()
    mouse.move(box["x"] + box["width"] / 2, box["y"] + box["height"] - 20, steps=4)
    expect(target).to_have_attribute("data-drop", "over")
    mouse.up()

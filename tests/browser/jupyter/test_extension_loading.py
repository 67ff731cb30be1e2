"""How a browser loads labkit's JupyterLab extension."""

from tests.browser.conftest import ARTIFACTS, TOKEN

ACTIVE = """jupyterapp.listPlugins().filter(
    id => /^labkit:(?!failed)/.test(id) && jupyterapp.isPluginActivated(id))"""


def test_a_failed_import_disables_only_its_plugin_and_no_file_is_cached(lab, browser):
    with browser.new_page() as page:
        responses = []
        page.set_default_timeout(120_000)
        page.on("response", lambda response: responses.append(response))
        page.route("**/labkit/modules/suggestions.js", lambda route: route.abort())
        page.goto(f"{lab.url}/lab?reset&token={TOKEN}")
        page.get_by_text("labkit could not load YAML and Dockerfile editing").wait_for()
        page.get_by_role("button", name="Show the reason").hover()
        page.screenshot(path=ARTIFACTS / "failed-plugin.png")
        page.get_by_role("button", name="Show the reason").click()
        page.locator(".jp-Dialog").get_by_text("modules/editor.js").wait_for()
        others = ("terminal", "cells", "resume", "dock", "save", "panel", "lesson-cells", "review")
        others += ("pictures", "announcer", "diagrams", "waits", "keyboard")
        assert set(page.evaluate(ACTIVE)) == {f"labkit:{name}" for name in others}

        # A reload must bring the files of an upgrade.
        files = [response for response in responses if "/extensions/labkit/" in response.url]
        assert {"entry.js", "panel.css"} <= {file.url.rpartition("/")[2] for file in files}
        assert {file.headers["cache-control"] for file in files} == {"no-cache"}

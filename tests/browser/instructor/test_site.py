"""An instructor's chapter is run for the site, and its page works without a kernel."""

from __future__ import annotations

import json
import os
import re
import socket
import subprocess
import sys
import threading
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from itertools import product
from pathlib import Path
from typing import Any

import pytest
from playwright.sync_api import expect

from tests.support.browser.audit import audit

pytestmark = pytest.mark.release

COURSE = 'id = "cs"\ntitle = "CS"\n[[weeks]]\nchapters = ["30-first"]\n'
CELLS = """\
%%why
Why `last`?
- [x] one value per name
  It was replaced.
- chance
  It never varies.

%docker run -d --name web -p 80 busybox sh -c 'echo Hello > index.html; exec httpd -f'
%lab until Hello -- docker exec web wget -qO- 127.0.0.1
%lab open web:80

%swarm up --managers 3 --workers 0 --clock fast
%lab until --count 2 ' follower ' -- labkit raft

%lab view raft now --dock

#| action: chaos kill leader
%lab chaos kill leader
%lab until ' leader ' -- labkit raft

%lab view layers web

import os
print("This job was not run on", os.uname().nodename, "in", os.getcwd(), os.environ["LOGNAME"])
print(os.environ["LABKIT_HOME"], os.path.expanduser("~"), *os.listdir("/"))
print(open("/proc/mounts").read())"""
USER = "quillfeather"


def labkit(folder: Path, line: str) -> None:
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    subprocess.run(command, cwd=folder, env={**os.environ, "LOGNAME": USER}, check=True)


@pytest.fixture(scope="module")
def folder(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """The directory of the course and of its site."""
    folder = tmp_path_factory.mktemp("site")
    course = folder / "cs"
    labkit(folder, "course new cs")
    labkit(course, "course add chapter 30-first")
    (course / "course.toml").write_text(COURSE)
    notebook = course / "notebooks/30-first.ipynb"
    document = json.loads(notebook.read_text())
    code = {"cell_type": "code", "metadata": {}, "outputs": [], "execution_count": None}
    sources = CELLS.split("\n\n")
    added = [{**code, "id": f"added-{n}", "source": source} for n, source in enumerate(sources)]
    document["cells"][5:5] = added  # below the template's explanation
    notebook.write_text(json.dumps(document))
    labkit(course, "course site ../site")
    return folder


@pytest.fixture(scope="module")
def site(folder: Path) -> Iterator[str]:
    """The address of the site on a web server, below a sub-path."""
    handler = partial(SimpleHTTPRequestHandler, directory=folder)
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}/site"
        server.shutdown()


@pytest.fixture(params=[1366, 390])
def page(request: pytest.FixtureRequest, site: str, browser: Any) -> Iterator[Any]:
    page = browser.new_page(viewport={"width": request.param, "height": 650})
    page.set_default_timeout(60_000)
    problems: list[str] = []
    page.on("pageerror", lambda error: problems.append(str(error)))
    page.on("request", lambda sent: sent.url.startswith(site) or problems.append(sent.url))
    page.on("response", lambda response: response.status < 400 or problems.append(response.url))
    page.goto(f"{site}/notebooks/30-first.html")
    yield page
    assert page.evaluate("document.documentElement.scrollWidth") <= request.param
    page.close()
    assert problems == []


def view(page: Any, index: int) -> Any:
    element = page.locator("iframe.view").nth(index)
    element.scroll_into_view_if_needed()
    return element.content_frame


def test_the_site_has_nothing_of_the_builders_machine(folder: Path) -> None:
    chapter = (folder / "site/notebooks/30-first.html").read_text()
    assert re.search(r"was not run on \S+ in /home/student/\S+ student", chapter)
    mounts = [line.split() for line in Path("/proc/mounts").read_text().splitlines()]
    own = {USER, socket.gethostname(), str(folder), sys.prefix, "labkit-nb-", "labkit-site-"}
    own |= {source for source, *_ in mounts if source.startswith("/dev/")}
    own |= {point for _, point, *_ in mounts if point.startswith(("/mnt/", "/media/", "/home/"))}
    pages = [*folder.glob("site/**/*.html"), *folder.glob("site/*.json")]
    for path, name in product(pages, own - {"localhost"}):
        text = re.sub(r";base64,[\w+/=]+", "", path.read_text())
        assert not re.search(rf"(?<![^\W_]){re.escape(name)}\b", text), (path, name)


def test_the_first_page_plays_a_view(page: Any, site: str) -> None:
    page.goto(f"{site}/index.html")
    expect(view(page, 0).get_by_role("button", name="↻ Replay it")).to_be_visible(timeout=60_000)


def test_the_404_page_leads_to_the_first_page(folder: Path, site: str, browser: Any) -> None:
    page = browser.new_page()
    page.route(
        "**/gone.html", lambda route: route.fulfill(status=404, path=folder / "site/404.html")
    )
    page.goto(f"{site}/notebooks/old/gone.html")
    page.get_by_role("link", name="Go to the first page").click()
    expect(page).to_have_url(f"{site}/index.html")
    page.close()


def test_questions_are_answered_by_keyboard_before_the_output_appears(page: Any) -> None:
    result = page.locator("details.answer").first
    page.get_by_role("radio", name="the first").press("Space")
    expect(result.locator(".output").first).to_be_hidden()
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(result.locator(".output").first).to_have_text("last")
    verdict = result.locator("[data-choice]:visible")
    expect(verdict).to_contain_text("not what you predicted (the first)")
    page.get_by_role("radio", name="the last").press("Space")
    expect(verdict).to_contain_text("as you predicted")
    page.get_by_role("radio", name="chance").press("Space")
    expect(result.get_by_text("Not this one. It never varies.")).to_be_visible()
    assert audit(page.locator("article")) == []


def test_the_views_own_button_plays_the_recorded_action(page: Any) -> None:
    frame, result = view(page, 1), page.locator(".action + details")
    expect(frame.locator("#recording")).to_contain_text("A recording of: labkit chaos kill leader")
    expect(result).not_to_have_attribute("open", "")
    expect(frame.locator(".lka-control")).to_have_accessible_name(re.compile("^Switch off"))
    frame.locator(".lka-control").press("Enter")
    expect(frame.locator(".lkv-say")).to_contain_text("won term", timeout=60_000)
    expect(result).to_have_attribute("open", "")
    frame.get_by_role("button", name="Replay the election").press("Enter")
    expect(frame.locator(".lkv-title")).to_contain_text("in slow motion")


def test_a_view_is_stepped_through_and_a_link_shows_its_page(page: Any) -> None:
    expect(page.locator("iframe.opened").content_frame.locator("body")).to_have_text("Hello")
    frame = view(page, 2)
    frame.get_by_label("Topic").select_option("Read")
    caption = frame.locator(".lkv-say")
    before = caption.text_content()
    frame.locator("[data-key=back]").press("Enter")
    expect(caption).not_to_have_text(before)
    expect(frame.locator(".lk-needs-kernel:visible")).to_have_count(0)

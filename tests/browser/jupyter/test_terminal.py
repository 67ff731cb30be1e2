"""A terminal in a cell of a real JupyterLab: it types, fits, and lives as its container does."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

CELL = ".lkx"


class Terminal:
    """One terminal on the page, by its place among them."""

    def __init__(self, page: Any, number: int = 0) -> None:
        self.page = page.page
        self.node = self.page.locator(CELL).nth(number)

    def ready(self) -> Terminal:
        """Wait until the terminal is drawn and connected."""
        self.node.locator(".xterm-screen").wait_for(timeout=60_000)
        self.wait_state("running")
        return self

    def focus(self) -> None:
        self.node.locator(".xterm-helper-textarea").focus()

    def type(self, line: str) -> None:
        self.focus()
        self.page.keyboard.type(line)
        self.page.keyboard.press("Enter")

    @property
    def state(self) -> str:
        return str(self.node.get_by_role("status").inner_text())

    def wait_state(self, text: str) -> None:
        self.node.get_by_role("status").get_by_text(text).wait_for(timeout=60_000)

    def press(self, button: str) -> None:
        self.node.get_by_role("button", name=button).click()

    @property
    def words(self) -> str:
        """What is left of a session that is over."""
        return str(self.node.get_by_role("region").inner_text())


def _run(page: Any, code: str) -> str:
    """What a line prints in the page's kernel."""
    return str(
        page.page.evaluate(
            "async code => { const kernel = window.jupyterapp.shell.currentWidget.sessionContext"
            ".session.kernel; let text = ''; const future = kernel.requestExecute({code});"
            " future.onIOPub = message => { text += message.content.text ?? ''; };"
            " await future.done; return text; }",
            code,
        )
    )


def _wait(page: Any, container: str, path: str) -> str:
    """The content of a file that is about to appear in a container."""
    return _run(
        page,
        f"%docker exec {container} sh -c "
        f"'n=0; until [ -s {path} ] || [ $n -gt 200 ]; do n=$((n+1)); sleep 0.1; done; cat {path}'",
    )


def test_a_terminal_types_resizes_and_survives_a_reload(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "terminal.ipynb",
        ["%load_ext labkit", "%docker run -it --name typed alpine sh", "%docker ps"],
    )
    page.run_all()
    terminal = Terminal(page).ready()
    # The next cell finds the container: the first one has waited until it ran.
    assert "typed" in page.page.locator("table.lk-table").inner_text()
    terminal.type("stty size > /size; echo from-the-cell > /said")
    assert _wait(page, "typed", "/said").strip() == "from-the-cell"
    before = [int(number) for number in _wait(page, "typed", "/size").split()]
    assert min(before) > 5
    page.shoot(CELL, "terminal-light.png")

    # The frame grows, the container hears of it.
    page.page.locator(CELL).evaluate("frame => { frame.style.height = '620px'; }")
    terminal.type("while [ $(stty size | cut -d' ' -f1) -le 20 ]; do sleep 0.1; done; echo y > /y")
    assert _wait(page, "typed", "/y").strip() == "y"

    # ctrl-c goes to the program, and the colours come through.
    terminal.type("sleep 1000; echo never > /never")
    terminal.focus()
    page.page.keyboard.press("Control+c")
    terminal.type("echo alive > /alive")
    assert _wait(page, "typed", "/alive").strip() == "alive"
    assert _run(page, "%docker exec typed ls /never").strip().endswith("No such file or directory")

    # It works while a cell runs, after the kernel has been restarted, after the page was reloaded.
    page.page.evaluate(
        "() => { const k = window.jupyterapp.shell.currentWidget.sessionContext.session.kernel;"
        " window.busy = k.requestExecute({code: 'import time; time.sleep(3)'}); }"
    )
    terminal.type("echo meanwhile > /meanwhile")
    page.page.evaluate("async () => { await window.busy.done; }")
    assert _wait(page, "typed", "/meanwhile").strip() == "meanwhile"
    page.page.evaluate("window.jupyterapp.commands.execute('docmanager:save')")
    page.page.evaluate(
        "async () => { await window.jupyterapp.shell.currentWidget.sessionContext"
        ".restartKernel(); }"
    )
    terminal.type("V=kept")
    page.open("terminal.ipynb")
    terminal = Terminal(page).ready()
    terminal.type("echo $V > /again")
    _run(page, "%load_ext labkit")
    assert _wait(page, "typed", "/again").strip() == "kept"
    page.theme("JupyterLab Dark")
    page.shoot(CELL, "terminal-dark.png")
    page.theme("JupyterLab Light")

    # Gone with its container, its last words kept.
    terminal.type("echo farewell; exit 3")
    terminal.wait_state("exit code 3")
    assert "farewell" in terminal.words
    _run(page, "%docker rm -f typed")
    assert page.errors() == []


@pytest.mark.slow
def test_terminals_detach_and_show_how_their_sessions_ended(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "two.ipynb",
        [
            "%load_ext labkit",
            "%docker run -it --name kept alpine sh",
            "%docker exec -it kept sh -c 'echo exec > /exec; cat'",
            "%docker run -it --rm alpine echo at once",
            "%docker run -it --rm alpine nosuch",
            "%%docker run -i --rm alpine cat\ngiven in the cell",
        ],
    )
    page.run_all()
    first, second = Terminal(page, 0).ready(), Terminal(page, 1).ready()
    assert _wait(page, "kept", "/exec").strip() == "exec"
    text = page.page.locator(".jp-Notebook").inner_text()
    assert "at once" in text
    assert "executable file not found" in text
    assert "exit code 127" in text
    assert "given in the cell" in text

    first.type("echo one > /one")
    assert _wait(page, "kept", "/one").strip() == "one"
    first.press("Detach")
    first.wait_state("detached")
    running = "%docker ps --filter name=kept --format '{{.State}}'"
    assert _run(page, running).strip() == "running"
    assert second.state == "running"
    _run(page, "%docker rm -f kept")
    second.wait_state("exit code")
    assert page.errors() == []


@pytest.mark.slow
def test_jupyter_lists_the_terminal_and_shows_it_in_a_tab(notebook: Callable[..., Any]) -> None:
    page = notebook(
        "tab.ipynb", ["%load_ext labkit", "%docker run -it --rm --name tabbed alpine sh"]
    )
    page.run_all()
    terminal = Terminal(page).ready()
    listed = page.page.evaluate("async () => (await fetch('/api/terminals')).json()")
    assert [entry["name"][:7] for entry in listed] == ["docker_"]
    terminal.type("V=moved")
    terminal.press("Open in a tab")
    tab = page.page.locator(".jp-MainAreaWidget .jp-Terminal:not(.lkx .jp-Terminal)")
    tab.locator(".xterm-screen").wait_for()
    page.page.evaluate(
        "window.jupyterapp.shell.activateById(window.jupyterapp.shell.widgets("
        "'main').next().value.id)"
    )
    terminal.press("Show it here")
    terminal.ready().type("echo $V > /moved")
    assert _wait(page, "tabbed", "/moved").strip() == "moved"
    terminal.type("exit")
    terminal.wait_state("ended")
    assert page.errors() == []


@pytest.mark.slow
def test_more_terminals_than_a_browser_has_connections_open_at_once(
    notebook: Callable[..., Any],
) -> None:
    shells = ["%docker exec -it many sh"] * 8
    page = notebook(
        "many.ipynb", ["%load_ext labkit", "%docker run -d --name many alpine sleep 1d", *shells]
    )
    page.run_all()
    for number in range(len(shells)):
        Terminal(page, number).ready()
    _run(page, "%docker rm -f many")
    assert page.errors() == []


@pytest.mark.slow
def test_a_terminal_that_cannot_connect_prints_the_command_and_retries(
    notebook: Callable[..., Any],
) -> None:
    page = notebook("away.ipynb", ["%load_ext labkit", "%docker run -it --rm alpine sh"])
    page.page.route("**/labkit/api/terminals/**", lambda route: route.abort())
    page.run_all()
    terminal = Terminal(page)
    terminal.wait_state("no terminal yet")
    assert "labkit docker run -it --rm alpine sh" in terminal.node.inner_text()
    page.shoot(CELL, "terminal-away.png")
    page.page.unroute("**/labkit/api/terminals/**")
    terminal.ready().type("exit")
    terminal.wait_state("ended, exit code 0")


@pytest.mark.slow
def test_the_output_of_a_one_shot_becomes_the_cells_text(notebook: Callable[..., Any]) -> None:
    page = notebook("once.ipynb", ["%load_ext labkit", "%docker run -dit --name once alpine"])
    page.run_all()
    source = (
        "from labkit.lessons.cells.execution import record\n"
        "with record(get_ipython()) as recording:\n"
        "    %docker exec -it once sh -c 'sleep 2; expr 6000 + 42; exit 3'\n"
        "print('recorded', recording.output.split()[0], _exit_code)"
    )
    assert "recorded 6042 3" in _run(page, source)
    assert page.page.locator(CELL).count() == 0
    _run(page, "%docker rm -f once")


@pytest.mark.slow
def test_a_kernel_without_a_server_prints_the_command_to_paste(
    notebook: Callable[..., Any],
) -> None:
    page = notebook(
        "paste.ipynb",
        [
            "import os\nos.environ.pop('JPY_PARENT_PID')\n%load_ext labkit",
            "%docker run -it -e 'A=$HOME' alpine sh",
        ],
    )
    page.run_all()
    paste = page.page.locator(".lk-paste")
    paste.wait_for()
    assert "labkit docker run -it -e 'A=$HOME' alpine sh" in paste.inner_text()
    assert page.page.locator(CELL).count() == 0


@pytest.mark.slow
def test_a_terminal_supports_paste_and_copy(
    notebook: Callable[..., Any],
) -> None:
    page = notebook("clip.ipynb", ["%load_ext labkit", "%docker run -it --name clip alpine sh"])
    page.run_all()
    terminal = Terminal(page).ready()
    page.page.context.grant_permissions(["clipboard-read", "clipboard-write"])
    page.page.evaluate("navigator.clipboard.writeText('echo pasted > /pasted')")
    terminal.focus()
    page.page.keyboard.press("Control+v")
    terminal.type("")
    assert _wait(page, "clip", "/pasted").strip() == "pasted"

    terminal.type("clear; printf '\\033[31mcolourful\\033[0m and marked\\n'")
    page.page.wait_for_timeout(1000)
    box = terminal.node.locator(".xterm-screen").bounding_box()
    page.page.mouse.dblclick(box["x"] + 20, box["y"] + 6)
    page.page.keyboard.press("Control+c")
    page.shoot(CELL, "terminal-marked.png")
    assert page.page.evaluate("navigator.clipboard.readText()") == "colourful"
    _run(page, "%docker rm -f clip")


@pytest.mark.slow
def test_after_exit_keyboard_focus_returns_to_the_notebook(notebook: Callable[..., Any]) -> None:
    page = notebook("exit.ipynb", ["%docker run -it --rm alpine sh", "print('gone', 'on')"])
    page.execute("%load_ext labkit")
    page.page.evaluate("window.jupyterapp.commands.execute('notebook:run-cell')")
    terminal = Terminal(page).ready()
    terminal.node.locator(".xterm-screen").click()
    terminal.type("exit")
    terminal.wait_state("ended")
    page.page.keyboard.press("Shift+Enter")
    page.page.get_by_text("gone on").wait_for(timeout=60_000)


@pytest.mark.slow
def test_a_container_without_d_says_so_and_one_click_stops_it(notebook: Callable[..., Any]) -> None:
    cells = ["%load_ext labkit", "%docker run -q --name held alpine sleep 1d"]
    page = notebook("foreground.ipynb", cells)
    page.page.evaluate("() => { window.jupyterapp.commands.execute('notebook:run-all-cells'); }")
    button = page.page.get_by_role("button", name="Stop the container")
    button.wait_for()
    page.shoot(".jp-Notebook", "foreground.png")
    button.click()
    page.page.get_by_text("starts it in the background").wait_for()
    button.wait_for(state="detached")
    assert _run(page, "%docker rm held") == "held\n"

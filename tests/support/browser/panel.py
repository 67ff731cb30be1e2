"""JupyterLab with the course panel, on a laptop's screen."""

from tests.browser.conftest import ARTIFACTS, TOKEN, Page
from tests.support.browser.audit import audit

NOTEBOOK = "window.jupyterapp.shell.currentWidget.content"
IS_HELD = "({model}) => model.outputs.toJSON().some(({metadata}) => metadata?.labkit?.held)"
LAPTOP = {"width": 1366, "height": 650}
"""What a browser leaves to the page on a screen of 1366 × 768."""


class Learner(Page):
    def __init__(self, browser, lab, path=""):
        super().__init__(browser.new_page(viewport=LAPTOP), lab)
        self.page.set_default_timeout(120_000)  # one step may start a lab and build its images
        self.panel = self.page.locator("#labkit-course")
        self.bar = self.page.locator(".lkp-bar")
        self.result = self.page.locator(".lkp-result:visible")
        self.slowdown = 1
        route = f"lab/tree/{path}" if path else "lab"
        self.page.goto(f"{lab.url}/{route}?reset&token={TOKEN}")

    def __enter__(self):
        return self

    def __exit__(self, kind, error, traceback):
        if error:
            picture = self.picture(f"failed-{traceback.tb_frame.f_code.co_name}")
            error.add_note(
                "\n".join([str(picture), *self.problems, *self.result.all_inner_texts()])
            )
        self.page.evaluate("window.jupyterapp.serviceManager.sessions.shutdownAll()")
        self.page.close()
        assert error or self.problems == [], self.problems

    def slow_down(self, factor):
        """Make the page's scripts and layout take `factor` times as long, also after a reload."""
        self.slowdown = factor
        devtools = self.page.context.new_cdp_session(self.page)
        devtools.send("Emulation.setCPUThrottlingRate", {"rate": factor})

    def picture(self, name):
        path = ARTIFACTS / f"panel-{name}.png"
        self.page.screenshot(path=path)
        return path

    def button(self, name):
        """Return a button of the lesson's bar, or else of the panel, which it unfolds."""
        is_in_bar = self.bar.get_by_role("button", name=name, exact=True).count()
        if not is_in_bar:
            self.show_panel()
        return self.panel.or_(self.bar).get_by_role("button", name=name, disabled=False).first

    def show_panel(self):
        if self.bar.is_visible():
            self.bar.get_by_title("Show the course panel").click()

    def unfold_practice(self):
        """Show drills, the review and the project, which a new learner's panel folds away."""
        self.show_panel()
        section = self.panel.locator(
            "details", has=self.page.get_by_text("Practice", exact=True)
        ).first
        if section.get_attribute("open") is None:
            section.locator("summary").press("Enter")

    def press(self, name):
        self.button(name).press("Enter")

    def click(self, name):
        self.button(name).click()

    def see(self, text):
        self.page.get_by_text(text).locator("visible=true").first.wait_for()

    def see_result(self, text):
        """Wait for text in the result pane, and for the end of its command."""
        matches = self.result.locator(".lkp-result-body").get_by_text(text)
        matches.locator("visible=true").first.wait_for()
        self.result.locator(".lkp-result-head [role=status]:empty").wait_for(state="attached")

    def hear(self, text):
        """Wait until the live region has told a screen reader `text`."""
        region = self.page.locator("body > #labkit-announcer[aria-live=polite]")
        region.get_by_text(text).first.wait_for(state="attached")

    def wait_for_notebook(self, path):
        self.page.wait_for_function(
            """path => {
              const { context, sessionContext } = window.jupyterapp?.shell.currentWidget ?? {};
              return context?.path === path && context.isReady && sessionContext.isReady;
            }""",
            arg=path,
        )

    def open_file(self, path):
        self.page.evaluate(
            "async path => { await jupyterapp.commands.execute('docmanager:open', {path}); }", path
        )

    def select(self, pattern):
        """Select and return the first cell that matches `pattern`, or that has `{"id": ID}`."""
        if self.page.evaluate("jupyterapp.shell.currentWidget.hasClass('lk-dock')"):
            self.page.locator(".lm-TabBar-tab[data-lesson]:visible").first.click()
            self.page.wait_for_function(f"{NOTEBOOK}?.widgets")
        cell = self.page.evaluate_handle(
            f"""async pattern => {{
              const notebook = {NOTEBOOK};
              const index = notebook.widgets.findIndex(({{model}}) =>
                pattern.id ? model.id === pattern.id : model.sharedModel.source.match(pattern));
              if (index < 0) throw new Error(`no cell matches ${{pattern}}`);
              notebook.mode = 'command';
              notebook.activeCellIndex = index;
              await notebook.scrollToItem(index, 'center').catch(() => {{}});
              await notebook.activeCell.ready;
              return notebook.activeCell;
            }}""",
            pattern,
        )
        self.page.wait_for_function(
            "({node}) => { node.focus(); return node === document.activeElement; }", arg=cell
        )
        return cell

    def run(self, pattern, answer=None):
        """Run the first cell that matches `pattern` to its end, with `answer` as its source."""
        cell = self.select(pattern)
        if answer:
            self.page.keyboard.press("Enter")
            self.page.locator(".jp-mod-active .cm-focused").wait_for()
            self.page.keyboard.press("Control+a")
            self.page.keyboard.insert_text(answer)
        self._run_selected(cell)
        # Most tests skip cells on purpose, and the chapter then wants a second attempt.
        if cell.evaluate(IS_HELD) and "You skipped" in cell.evaluate("c => c.node.textContent"):
            self._run_selected(self.select({"id": cell.evaluate("cell => cell.model.id")}))

    def _run_selected(self, cell):
        count = cell.evaluate("cell => cell.model.executionCount")
        self.page.keyboard.press("Shift+Enter")
        self.page.wait_for_function(
            "([cell, count]) => cell.model.executionCount > count", arg=[cell, count]
        )

    def type_in_terminal(self, line):
        self.page.locator(".jp-Terminal:visible .xterm-screen").click()
        self.page.wait_for_function(f"{NOTEBOOK}.session?.connectionStatus === 'connected'")
        self.page.keyboard.insert_text(line)
        self.page.keyboard.press("Enter")

    def confirm(self):
        self.page.locator(".jp-Dialog .jp-mod-accept").press("Enter")

    def wait_for_cell(self, index):
        self.page.wait_for_function(
            f"""() => {{
              const notebook = window.jupyterapp?.shell.currentWidget?.content;
              const top = notebook?.activeCell?.node.getBoundingClientRect().top;
              return notebook?.activeCellIndex === {index} && top > 50 && top < innerHeight - 50;
            }}"""
        )

    def violations(self, name):
        """Keep a picture in each theme, and return what the audit finds."""
        violations = []
        for theme in ("Dark", "Light"):
            self.theme(f"JupyterLab {theme}")
            self.page.locator("#jupyterlab-splash").wait_for(state="detached")
            self.picture(f"{name}-{theme.lower()}")
            parts = ":is(.lkp-panel, .lkp-bar, .lkp-result):visible"
            for part in self.page.locator(parts).all():
                violations += audit(part)
        return violations

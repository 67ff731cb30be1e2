"""The experiments of chapters 01, 04 and 13, taken in the docked view on a laptop's screen."""

import nbformat
import pytest
from playwright.sync_api import expect

from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.files import chapter_document
from tests.browser.conftest import running_lab
from tests.browser.lessons.test_tutor_display import RUN
from tests.support.browser.audit import audit, smallest_text
from tests.support.browser.panel import Learner
from tests.support.browser.views import choose, show_details, show_more, wait_for_action

pytestmark = pytest.mark.slow
CLEO = "%docker --context worker-2 run -d --name cleo --network shop busybox:1.38 sleep 1d"


@pytest.fixture
def course():
    with running_lab(has_course=True) as lab:
        yield lab


class Experimenter(Learner):
    """A learner who runs one chapter's cells in order, and acts in its docked view."""

    def __init__(self, browser, lab, chapter):
        (path,) = lab.folder.glob(f"notebooks/{chapter}-*.ipynb")
        super().__init__(browser, lab, f"notebooks/{path.name}")
        self.wait_for_notebook(f"notebooks/{path.name}")
        self.cells = nbformat.read(path, as_version=4).cells
        self.lesson = read_lesson(chapter, chapter_document(chapter))
        self.position = 0
        self.view = self.page.locator(".lk-dock section").first
        self.change = self.view.locator(".lkv-say")

    def start_part(self, number):
        part = self.lesson.parts[number - 1]
        self.position = [cell.id for cell in self.cells].index(part.id)
        self.run_through("labkit.learn")

    def run_through(self, text):
        """Run the next cells, up to the first that contains `text`."""
        self.select({"id": self.cells[self.position].id})  # the focus may be in the view
        steps = {step.id: step for step in self.lesson.steps}
        for index, cell in list(enumerate(self.cells))[self.position :]:
            if cell.cell_type != "code":
                continue
            step = steps.get(cell.id)
            self.page.evaluate(RUN, [index, step.source if step and step.gap else cell.source])
            if text in cell.source:
                self.position = index + 1
                return
        raise AssertionError(f"no further cell contains {text}")

    def skip_through(self, text):
        """Pass the cell of a step that was taken in the view."""
        while text not in self.cells[self.position].source:
            self.position += 1
        self.position += 1

    def act(self, label, *, on="", is_asked=False):
        """Press a button, or choose from the menu of the thing with the text `on`."""
        for is_last in (False, True)[not is_asked :]:
            if on:
                choose(self.view, self.view.locator(".lka-object", has_text=on).first, label)
            else:
                wait_for_action(self.view)
                self.view.get_by_role("button", name=label).first.press("Enter")
            if not is_last:
                self.view.get_by_text("Predict first").wait_for()
        wait_for_action(self.view)

    def see_output(self, text):
        outputs = self.page.locator(".jp-Notebook .jp-OutputArea")
        outputs.get_by_text(text).locator("visible=true").first.wait_for()

    def look(self, name, change):
        """Wait for the sentence about a change, and check that the picture is legible."""
        expect(self.change).to_contain_text(change, timeout=30_000)
        self.page.wait_for_timeout(1200)  # its parts move and fade in
        self.picture(name)
        assert smallest_text(self.view) >= (12,)
        assert audit(self.view) == []
        expect(self.view.get_by_label("Timeline")).to_be_in_viewport(ratio=1)
        picture = self.view.get_by_label("Picture")
        assert picture.evaluate("node => node.scrollHeight - node.clientHeight") <= 1


def test_the_root_moves_walls_appear_and_a_guest_shares_what_is_chosen(browser, course):
    with Experimenter(browser, course, "01") as learner:
        learner.start_part(1)
        learner.run_through("--dock")
        learner.look("walls-none", "No wall separates")
        learner.run_through("naive.chroot(tree)")
        learner.look("walls-chroot", "one of the host’s directories")
        learner.run_through('chdir("../"')
        learner.look("walls-escape", "the host’s root directory again")
        learner.view.get_by_role("button", name="Back").click()
        learner.view.get_by_text("lies within").wait_for()
        learner.start_part(2)
        learner.run_through('unshare("uts")')
        learner.look("walls-uts", "name")
        learner.run_through("echo $PPID")
        learner.look("walls-pid", 'called unshare("pid")')
        expect(learner.view.locator(".lk-changed")).to_contain_text("1: labkit-box")
        learner.run_through("pivot_root(tree)")
        learner.look("walls-pivot", "at the top of its own mounts")
        learner.run_through("ip link")
        learner.look("walls-net", 'called unshare("net")')
        learner.start_part(3)
        learner.run_through("mine sleeper --dock")
        learner.act("sleeper: ")
        learner.look("walls-before-guest", "Walls separate sleeper")
        learner.act("the network of sleeper", on="Start a guest", is_asked=True)
        learner.see_output("Result: only its own")
        learner.look("walls-guest-network", "share the network with sleeper")
        learner.act("Remove guest")
        learner.act("the processes of sleeper", on="Start a guest")
        learner.look("walls-guest-processes", "share the processes with sleeper")
        expect(learner.view.locator(".lk-changed")).to_contain_text("sleep 1d")
        expect(learner.view.locator(".lk-changed")).to_contain_text("sleep 2d")


def test_a_write_makes_a_copy_and_a_deletion_a_whiteout(browser, course):
    with Experimenter(browser, course, "04") as learner:
        learner.start_part(2)
        learner.run_through("--dock")
        learner.look("layers-before", "Click a file")
        topics = learner.view.get_by_label("Topic")
        topics.select_option("Overview")
        card = learner.view.locator("svg [data-file]").last
        path = card.get_attribute("data-file")
        card.click()
        learner.view.locator(f"[data-key='file:{path}']").wait_for()
        show_details(learner.view)
        learner.view.locator(".lky-layer").last.click()
        entry = learner.view.locator("li[data-file]").first
        entry.click()
        column = learner.view.locator(f"[data-key='file:{entry.get_attribute('data-file')}']")
        expect(column).to_be_in_viewport()
        show_more(learner.view)
        learner.act("Append one byte", on="/data/film", is_asked=True)
        learner.see_output("20MB (virtual")
        learner.look("layers-copy", "the whole file, 20MB")
        expect(learner.view.locator(".lk-changed")).to_contain_text("20MB · copy")
        for topic in ("Sharing", "Write", "Space", "Try it"):
            topics.select_option(topic)
            learner.look(f"layers-{topic.lower()}", "")
        learner.act("Delete the file", on="/data/film", is_asked=True)
        learner.see_output("A whiteout of 0 bytes")
        learner.look("layers-whiteout", "its 20MB stay there")
        expect(learner.view.locator(".lk-changed")).to_contain_text("whiteout")
        learner.view.get_by_role("button", name="Back").click()
        learner.look("layers-stepped-back", "the whole file, 20MB")
        learner.view.get_by_role("button", name="Go to now").click()
        learner.skip_through("rm /data/film")
        learner.run_through("rm -f cut twin")
        expect(learner.view.locator(".lka-object")).to_have_count(0, timeout=30_000)
        learner.picture("layers-removed")


def test_a_ping_shows_how_far_the_tunnel_leads_so_far(browser, course):
    with Experimenter(browser, course, "13") as learner:
        learner.start_part(1)
        learner.run_through("--dock")
        learner.look("tunnel-unbuilt", "nothing connects the two")
        learner.act("Ping bob")
        learner.look("tunnel-no-vtep", "last seen at shop0 on worker-1")
        learner.run_through("ip link add")
        learner.look("tunnel-vteps", "has created tunnel0")
        learner.act("Ping bob")
        learner.look("tunnel-no-entry", "has no default entry")
        learner.run_through("--dock")
        learner.look("tunnel-whole", "The request reached bob")
        table = learner.page.locator(".lk-scroll", has_text="LENGTH").first
        assert table.evaluate("node => node.scrollWidth - node.clientWidth") == 0
        learner.act("Switch off tunnel0: worker-2", is_asked=True)
        learner.look("tunnel-broken", "A command on worker-2 has switched tunnel0 off")
        learner.act("Ping bob")
        learner.see_output("Result: on worker-2, still encapsulated")
        learner.look("tunnel-lost", "last seen at eth0 on worker-2")
        learner.act("Switch on tunnel0")
        learner.see_output("The tunnel works again")
        learner.act("Ping bob")
        learner.look("tunnel-mended", "The request reached bob")
        for number, (fault, ending, repair) in enumerate(
            [
                ("Delete the default entry: worker-1", "default entry", "Add the default"),
                ("Detach tunnel0 from shop0: worker-2", "at tunnel0 on worker-2", "Attach"),
                ("Detach tunnel0 from shop0: worker-1", "at shop0 on worker-1", "Attach"),
            ]
        ):
            learner.act(fault)
            expect(learner.change).to_contain_text("Send a ping to see")
            learner.act("Ping bob")
            expect(learner.change).to_contain_text("request")
            learner.look(f"tunnel-fault-{number}", ending)
            learner.act(repair)
        learner.execute(CLEO)
        learner.look("tunnel-cleo", "cleo has joined")
        learner.act("Ping cleo from ann", on="cleo")
        learner.look("tunnel-to-cleo", "The request reached cleo")

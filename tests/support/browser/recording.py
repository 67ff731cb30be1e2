"""The README's recording: JupyterLab is photographed at each state, and not in real time."""

from __future__ import annotations

import io
from pathlib import Path
from typing import Any

import nbformat
from PIL import Image, ImageDraw, ImageFont

from tests.support.browser.views import wait_for_action
from tests.support.browser.workbench import NOTEBOOK, Workbench

# A git host shows the README about 850 pixels wide, so a larger window would be illegible.
WIDTH, HEIGHT, CAPTION_HEIGHT = 1040, 640, 44
KEYS_PER_FRAME = 4
POINTER = [(0, 0), (0, 26), (6, 21), (11, 31), (16, 29), (11, 19), (19, 19)]
CHAPTER = "notebooks/16-deployments.ipynb"
SETUP = """%load_ext labkit
%lab kube start --nodes 2
%docker pull nginx
%kubectl run client --image busybox -- sleep 1d
%kubectl wait --for=condition=Ready pod/client --timeout=120s"""


class Recording:
    def __init__(self, workbench: Workbench) -> None:
        self.workbench = workbench
        self.page = workbench.page
        self.caption = ""
        self.frames: list[Image.Image] = []
        self.durations_ms: list[int] = []

    def add_frame(self, duration_ms: int) -> None:
        frame = Image.new("RGB", (WIDTH, HEIGHT + CAPTION_HEIGHT), "#17324d")
        frame.paste(Image.open(io.BytesIO(self.page.screenshot())), (0, CAPTION_HEIGHT))
        centre = (WIDTH / 2, CAPTION_HEIGHT / 2)
        ImageDraw.Draw(frame).text(centre, self.caption, "white", ImageFont.load_default(22), "mm")
        self.frames.append(frame)
        self.durations_ms.append(duration_ms)

    def hold(self, duration_ms: int, *, top_cell: int) -> None:
        self.workbench.settle()
        self.page.evaluate(f"{NOTEBOOK}.widgets[{top_cell}].node.scrollIntoView()")
        self.add_frame(duration_ms)

    def enter(self, command: str) -> None:
        """Type a command into the last cell, and run it."""
        self.workbench.command("notebook:enter-edit-mode")
        self.page.locator(".jp-mod-active .cm-focused").wait_for()
        for start in range(0, len(command), KEYS_PER_FRAME):
            self.page.keyboard.insert_text(command[start : start + KEYS_PER_FRAME])
            self.add_frame(70)
        self.durations_ms[-1] = 400
        self.workbench.command("notebook:run-cell-and-select-next")

    def click(self, element: Any) -> None:
        """Click an element. A screenshot has no pointer, so one is drawn."""
        element.hover()
        self.add_frame(1100)
        box = element.bounding_box()
        x, y = box["x"] + box["width"] * 0.7, box["y"] + box["height"] * 0.6 + CAPTION_HEIGHT
        outline = [(x + right, y + down) for right, down in POINTER]
        ImageDraw.Draw(self.frames[-1]).polygon(outline, "black", "white")
        element.click()

    def replay(self, view: Any, first: int) -> None:
        """Add a view's moments from `first` on. Live, they pass faster than a screenshot takes."""
        slider = view.get_by_label("moment", exact=True)
        for moment in range(first, int(slider.get_attribute("max")) + 1):
            slider.fill(str(moment))
            self.page.wait_for_timeout(600)  # for the transitions
            self.add_frame(2000)

    def save(self, target: Path) -> None:
        # With one palette for all frames, each stores only the pixels that have changed.
        height = HEIGHT + CAPTION_HEIGHT
        strip = Image.new("RGB", (WIDTH, height * len(self.frames)))
        boxes = [(0, top, WIDTH, top + height) for top in range(0, strip.height, height)]
        for frame, box in zip(self.frames, boxes, strict=True):
            strip.paste(frame, box)
        first, *rest = map(strip.quantize(255, Image.Quantize.MEDIANCUT).crop, boxes)
        first.save(target, save_all=True, append_images=rest, duration=self.durations_ms, loop=0)


def record(workbench: Workbench, target: Path) -> None:
    page, folder = workbench.page, workbench.lab.folder
    page.set_viewport_size({"width": WIDTH, "height": HEIGHT})
    recording = Recording(workbench)

    recording.caption = "A course on Docker, Swarm and Kubernetes, in JupyterLab"
    workbench.open(CHAPTER)
    workbench.panel.get_by_role("button", name="Start page").wait_for()
    recording.hold(2500, top_cell=0)

    playground = nbformat.read(folder / "playground.ipynb", as_version=4)
    playground.cells = [nbformat.v4.new_code_cell()]
    nbformat.write(playground, folder / "playground.ipynb")
    workbench.open("playground.ipynb")
    workbench.execute(SETUP)
    running_pods = workbench.panel.get_by_text("1/1 Running")
    running_pods.wait_for()

    recording.caption = "1. A command starts real containers, and the panel lists them"
    recording.enter("%kubectl create deployment web --image nginx --replicas 2")
    running_pods.nth(2).wait_for()
    recording.hold(2000, top_cell=0)

    recording.caption = "2. Delete a Pod in the live view"
    workbench.command("application:toggle-left-area")  # the drawings grow with the notebook
    recording.enter("%lab view objects web")
    page.locator("svg").get_by_text("wants 2, counts 2, 2 ready").nth(1).wait_for()
    recording.hold(1200, top_cell=1)
    view = page.get_by_label("objects view")
    before = int(view.get_by_label("moment", exact=True).input_value())
    recording.click(view.locator(".lka-object").first)
    recording.click(view.get_by_role("button", name="Delete"))
    wait_for_action(view)
    workbench.execute("%kubectl rollout status deployment web")
    workbench.settle()
    page.locator("svg").get_by_text("wants 2, counts 2, 2 ready").nth(1).wait_for()

    recording.caption = "3. Step through what happened, and see who replaced it"
    recording.replay(view, before + 1)
    page.locator(".jp-Notebook:visible .jp-Cell .cm-content").last.click()  # leave the view's cell

    recording.caption = "4. A mistake: the Service gets the wrong target port"
    recording.enter("%kubectl expose deployment web --port 80 --target-port 8080")
    recording.hold(1500, top_cell=1)
    recording.enter("%kubectl exec client -- wget -qO- http://web")
    page.get_by_text("not on port 8080").wait_for()

    recording.caption = "5. The lab finds the cause, and shows where the connection fails"
    recording.hold(5000, top_cell=2)
    recording.enter("%explain client web:80")
    recording.hold(6500, top_cell=4)

    recording.caption = "6. The repair: a Service with the right port"
    recording.enter("%kubectl delete service web\n%kubectl expose deployment web --port 80")
    workbench.show_panel()
    recording.hold(500, top_cell=5)
    recording.enter("%kubectl exec client -- wget -qO- http://web | grep title")
    page.get_by_text("Welcome to nginx").wait_for()
    recording.hold(2500, top_cell=5)
    recording.save(target)

"""The memory of one learner during the workshop, taken in JupyterLab. It asserts nothing.

    python -m tests.bench.bench_workshop_memory

It counts every process but the browser. The peer is JupyterLab with one kernel, outside a course.
"""

import ctypes
import threading
import time
from collections import Counter
from contextlib import suppress

import nbformat
import psutil

from labkit.jupyter.server.closed_chapters import GRACE_S
from labkit.lessons.outline.lesson import read_lesson
from labkit.records.course.course_config import load_course
from labkit.records.course.course_directory import builtin_course
from labkit.records.course.files import chapter_document
from tests.bench.memory import describe, memory_by_kind
from tests.browser.conftest import running_browser, running_lab
from tests.browser.jupyter.test_closed_chapters import take_part, visit
from tests.support.browser.panel import Learner

PR_SET_CHILD_SUBREAPER = 36
READING_S = GRACE_S + 5
"""The time for a chapter's first page. A learner who skips it briefly has two kernels and labs."""


def learners_memory():
    processes = []
    for child in psutil.Process().children():
        with suppress(psutil.Error):
            if "run-driver" not in child.cmdline():  # Playwright, with the browser below it
                processes += [child, *child.children(recursive=True)]
    return memory_by_kind(processes)


def jupyter_alone(browser):
    with running_lab() as lab:
        kernelspec = {"name": "python3", "display_name": "Python 3"}
        cells = [nbformat.v4.new_code_cell("import ipywidgets", id="first")]
        notebook = nbformat.v4.new_notebook(cells=cells, metadata={"kernelspec": kernelspec})
        nbformat.write(notebook, lab.folder / "plain.ipynb")
        with Learner(browser, lab, "plain.ipynb") as student:
            student.wait_for_notebook("plain.ipynb")
            student.run({"id": "first"})
            return learners_memory()


def take_workshop(browser):
    """Print each chapter's highest memory, and return the highest of all."""
    course = load_course(builtin_course())
    route, samples, is_done = course.routes["workshop"], [], threading.Event()

    def sample():
        while not is_done.wait(0.5):
            samples.append(learners_memory())

    with running_lab(has_course=True) as lab, Learner(browser, lab) as student:
        student.panel.wait_for()
        threading.Thread(target=sample, daemon=True).start()
        for number in route.chapters:
            first = len(samples)
            visit(student, f"notebooks/{course.chapters[number].name}")
            student.page.wait_for_timeout(READING_S * 1000)
            for part in read_lesson(number, chapter_document(number)).parts:
                if not route.skips(number, part.number):
                    take_part(student, number, part.number)
            peak = max(samples[first:], key=Counter.total)
            print(f"chapter {number}, at most: {describe(peak)}", flush=True)
        time.sleep(READING_S)
        is_done.set()
        print(f"at the end: {describe(learners_memory())}")
    return max(samples, key=Counter.total)


def main():
    ctypes.CDLL(None).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0)  # the labs' processes detach
    with running_browser() as browser:
        floor = jupyter_alone(browser)
        print(f"Jupyter alone: {describe(floor)}", flush=True)
        peak_mb = take_workshop(browser).total()
    print(f"at most: {peak_mb:.0f} MB (target: 400), {peak_mb / floor.total():.1f} x Jupyter alone")


if __name__ == "__main__":
    main()

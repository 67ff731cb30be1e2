"""The disk space of the route `short` with its hand-ins, in one home. It asserts nothing.

    python -m tests.bench.bench_route_disk [--jobs 1] [--keep DIR] [chapter:NN|exercise:NN ...]

Every cell runs with its reference answer. With --keep, a later run adds to the same home.
"""

import argparse
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from functools import partial
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.shutdown import take_down
from labkit.commands.lab.reset import reset_labs, stop_labs
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.markup import source_of
from labkit.records.labs.labs import all_labs
from tests.support.learners.imperfect_learner import LABKIT, fill_in, open_notebook, short_route
from tests.support.learners.learner import Learner


def take(own, course, item):
    kind, _, number = item.partition(":")
    started = time.monotonic()
    if kind == "chapter":
        learner = Learner(own, course / "notebooks", number, plain=True, thorough=False)
        learner.create_own_volume = lambda: None  # chapters that run side by side would share it
        result = "\n".join(learner.walk()) or "ok"
    else:
        [folder] = course.glob(f"exercises/{number}-*")
        path = folder / f"{folder.name}.ipynb"
        cells = fill_in(path)
        with closing(open_notebook(path)) as kernel:
            for cell in cells:
                if source_of(cell) not in ("%check", "%handin"):
                    kernel.run(source_of(cell), cell["id"])
        output = subprocess.check_output([*LABKIT, "handin"], cwd=folder, text=True)
        result = output.partition("Packed")[0].strip()
    for lab in all_labs(own):
        if lab.owner.startswith(item):
            take_down(lab.paths)
    print(f"{item} ({time.monotonic() - started:.0f} s): {result}", flush=True)


def megabytes(*paths):
    output = subprocess.check_output(["du", "-scB1", os.devnull, *paths], text=True)
    return int(output.split()[-2]) / 1e6


def report(home):
    """Print the home's size beside that of one archive and one unpacked copy of each layer."""
    stores = [home / "image-cache", home / "grading/images"]
    stores += [*home.glob("hosts/*/docker"), *home.glob("lessons/*/hosts/*/docker")]
    blobs, layers = {}, {}
    for store in stores:
        blobs |= {path.name: path for path in store.glob("blobs/sha256/*")}
        for path in store.glob("overlay2/*/diff"):
            if not path.with_name("snapshot.json").exists():
                layers[path.parent.name] = path.resolve()
    total_mb, distinct_mb = megabytes(home), megabytes(*blobs.values(), *layers.values())
    print(
        f"home: {total_mb:.0f} MB, {total_mb / distinct_mb:.2f} x its distinct layers "
        f"({distinct_mb:.0f} MB, of which {megabytes(*blobs.values()):.0f} are archives); "
        f"{total_mb - distinct_mb:.0f} MB beyond them (target: 300 MB)"
    )


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    lessons = [item for item in short_route() if not item.startswith("drill:")]
    parser.add_argument("items", nargs="*", default=lessons)
    parser.add_argument("--jobs", type=int, default=1)
    parser.add_argument("--keep", type=Path)
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="lkb", dir="/tmp") as temporary:
        directory = (options.keep or Path(temporary)).absolute()
        os.environ.update(LABKIT_HOME=f"{directory}/home", LABKIT_RUN=f"{directory}/run")
        own, course = LabPaths.from_environment(), copy_course(directory / "course").folder
        try:
            with ThreadPoolExecutor(options.jobs) as pool:
                list(pool.map(partial(take, own, course), options.items))
            stop_labs(own)
            report(own.home)
        finally:
            (stop_labs if options.keep else reset_labs)(own)


if __name__ == "__main__":
    sys.exit(main())

"""The time of each stage's check in the exercises "Build it yourself". It asserts nothing.

    python -m tests.bench.bench_stage_checks [--untouched] [-v] [EXERCISE ...]

Every cell runs in a kernel, in a new copy of the course, with the model answer unless --untouched.
"""

import argparse
import json
import os
import tempfile
import time
from contextlib import closing
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.commands.lab.reset import reset_labs, stop_labs
from labkit.lessons.copy.learner_copy import copy_course
from labkit.records.course.markup import source_of
from tests.course.conftest import ROOT
from tests.support.learners.imperfect_learner import fill_in, open_notebook

TARGET_S = 10


def time_stages(path, options):
    cells = json.loads(path.read_text())["cells"] if options.untouched else fill_in(path)
    with closing(open_notebook(path)) as kernel:
        for cell in cells:
            source = source_of(cell)
            if cell["cell_type"] != "code" or source in ("%check", "%handin"):
                continue
            started = time.monotonic()
            output = kernel.run(source, cell["id"]).text
            seconds = time.monotonic() - started
            if source.startswith("%check --stage"):
                result = output.strip().partition("\n")[0]
                ratio = f"{seconds / TARGET_S:.2f} x the target of {TARGET_S} s"
                print(f"{path.stem:16} {result:22} {seconds:5.1f} s, {ratio}", flush=True)
            if options.verbose:
                print(f">>> {cell['id']} ({seconds:.1f} s)\n{output}", flush=True)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    names = sorted(path.name for path in ROOT.glob("exercises/build-*"))
    parser.add_argument("exercises", nargs="*", default=names)
    parser.add_argument("--untouched", action="store_true", help="time the checks as they fail")
    parser.add_argument("--verbose", "-v", action="store_true", help="print every cell's output")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="lkb", dir="/tmp") as directory:
        os.environ.update(LABKIT_HOME=f"{directory}/home", LABKIT_RUN=f"{directory}/run")
        own, course = LabPaths.from_environment(), copy_course(Path(directory, "course")).folder
        try:
            for name in options.exercises:
                time_stages(course / "exercises" / name / f"{name}.ipynb", options)
                stop_labs(own)
        finally:
            reset_labs(own)


if __name__ == "__main__":
    main()

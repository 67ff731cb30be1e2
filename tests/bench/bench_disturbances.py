"""How long `load --disturb all --aim all` takes for a server and its store, beside 0.11.0.

Both run at once in labs of their own, so that they meet the same load, and only with the
disturbances that 0.11.0 has. The argument is the Python of an installed 0.11.0, if there is one.

The floor is less than what `load` cannot shorten: it is the time from each change until the last
change of readiness or the end of the last rollout, undoing included. It leaves out Pods that are
still stopping. Its largest part is the wait before Kubernetes gives up on a node.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing
from itertools import pairwise
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client import LabClient
from labkit.client.selection import Selection
from tests.course.test_upgrade import clone_at, install
from tests.lab.load.dependency import HERE, REQUESTS, manifest
from tests.support.releases import RELEASES

EARLIER = RELEASES["0.11.0"]
DISTURBANCES = "crash,delete,scale,node,drain,rollout"


class Installation:
    def __init__(self, python, folder):
        self.python, self.paths = python, LabPaths(folder / "home", folder / "run")

    def labkit(self, *args, given="", check=True):
        env = Selection.isolated(self.paths).environment(os.environ)
        argv = [self.python, "-P", "-m", "labkit.cli", *args]
        return subprocess.run(
            argv, env=env, input=given, capture_output=True, text=True, check=check
        ).stdout

    def deploy(self):
        tags = "-t", "memos:1", "-t", "store:1"
        self.labkit("docker", "build", "--build-arg", "VERSION=1", *tags, str(HERE))
        self.labkit("kube", "start", "--nodes", "3")
        self.labkit("kubectl", "apply", "-f", "-", given=manifest())
        for workload in ("statefulset/db", "deployment/web"):
            self.labkit("kubectl", "rollout", "status", workload, "--timeout=180s")

    def measure(self):
        """Return the run's timeline, with the command's duration."""
        options = *REQUESTS, "--disturb", DISTURBANCES, "--aim", "all", "--json"
        started = time.monotonic()
        result = json.loads(self.labkit("load", "deployment/web", *options, check=False))
        seconds = time.monotonic() - started
        with closing(LabClient(Selection.isolated(self.paths))) as lab:
            return {**lab.json("GET", f"/v1/loads/{result['id']}"), "seconds": seconds}


def rows_of(load):
    """Return the seconds from the start of each step to that of the next, and its floor."""
    steps = [step for step in load["disturbances"] if not step["skipped"]]
    changes = [at for counts in load["ready"].values() for at, _ in counts]
    changes += [item["ended_at"] for item in load.get("activities", ()) if item["ended_at"]]
    starts = [*(step["started_at"] for step in steps), load["ended_at"]]
    return {
        f"{step['name']} {step['workload']}": (
            end - start,
            max((at - start for at in changes if start <= at < end), default=0),
        )
        for step, (start, end) in zip(steps, pairwise(starts), strict=True)
    }


def main(python=None):
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack, ThreadPoolExecutor() as pool:
        root = Path(name)
        python = python or install(clone_at(EARLIER, root / "clone"))
        labs = Installation(python, root / "old"), Installation(sys.executable, root / "new")
        for lab in labs:
            stack.callback(lab.labkit, "down")
        list(pool.map(Installation.deploy, labs))
        old, new = pool.map(Installation.measure, labs)
    before, now = rows_of(old), rows_of(new)
    print(f"{'seconds':28}{EARLIER:>9}{'now':>9}{'floor':>9}")
    for title, (seconds, floor) in now.items():
        print(f"{title:28}{before.get(title, (0,))[0]:9.1f}{seconds:9.1f}{floor:9.1f}")
    floor = sum(floor for _, floor in now.values())
    print(f"{'the command':28}{old['seconds']:9.1f}{new['seconds']:9.1f}{floor:9.1f}")
    ratios = f"{new['seconds'] / old['seconds']:9.2f}{floor / old['seconds']:9.2f}"
    print(f"{'ratio':37}{ratios}")
    print(f"verdicts: {old['verdict']}, {new['verdict']}; load average: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main(*sys.argv[1:])

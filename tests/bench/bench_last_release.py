"""What every user pays, beside the last release: a short command, the extension, an idle daemon.

The two installations take turns, so that both meet the same load. A ratio below 1 is a gain.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path

import orjson
import psutil

from tests.course.test_upgrade import clone_at, install
from tests.support.releases import LAST_RELEASE

ROUNDS = 21
PEAK_MB = "int(open('/proc/self/status').read().split('VmHWM:')[1].split()[0]) / 1000"
DOCKER_PS = f"""
import atexit, sys
atexit.register(lambda: print({PEAK_MB}))
from labkit.cli import main
sys.argv[1:] = ["docker", "ps"]
sys.exit(main())
"""
LOAD_EXT = f"""
import time
from IPython import InteractiveShell
shell = InteractiveShell.instance()
start = time.perf_counter()
shell.run_line_magic("load_ext", "labkit")
print(1000 * (time.perf_counter() - start), {PEAK_MB})
"""


class Installation:
    def __init__(self, python, folder):
        self.python, self.run_directory = python, folder / "run"
        directories = {"LABKIT_HOME": str(folder / "home"), "LABKIT_RUN": str(self.run_directory)}
        self.environment = os.environ | directories | {"LABKIT_START": "on-demand"}
        self.environment.pop("PYTHONDONTWRITEBYTECODE", None)  # only the clone would lack bytecode
        self.samples = {}

    def run(self, *args):
        return subprocess.check_output([self.python, "-P", *args], env=self.environment).split()

    def measure(self):
        start = time.perf_counter()
        ps_mb = self.run("-c", DOCKER_PS)[-1]
        ps_ms = 1000 * (time.perf_counter() - start)
        load_ms, load_mb = self.run("-c", LOAD_EXT)[-2:]
        [pid_file] = self.run_directory.glob("labkitd.pid")
        daemon = psutil.Process(orjson.loads(pid_file.read_bytes())["pid"])
        for name, value in {
            "labkit docker ps, ms": ps_ms,
            "labkit docker ps, MB": ps_mb,
            "%load_ext labkit, ms": load_ms,
            "%load_ext labkit, MB": load_mb,
            "idle daemon, MB": daemon.memory_info().rss / 1e6,
        }.items():
            self.samples.setdefault(name, []).append(float(value))


def main():
    with tempfile.TemporaryDirectory() as name, ExitStack() as stack:
        root = Path(name)
        released = Installation(install(clone_at(LAST_RELEASE, root / "clone")), root / "old")
        current = Installation(sys.executable, root / "new")
        for installation in (released, current):
            # A daemon that compiles its modules holds more memory afterwards.
            for command in ("up", "down", "up"):
                installation.run("-m", "labkit.cli", command)
            stack.callback(installation.run, "-m", "labkit.cli", "down")
        for _ in range(ROUNDS):
            released.measure()
            current.measure()
    print(f"{'median':24}{LAST_RELEASE:>10}{'now':>10}{'ratio':>8}")
    for name, samples in released.samples.items():
        before, now = statistics.median(samples), statistics.median(current.samples[name])
        print(f"{name:24}{before:10.1f}{now:10.1f}{now / before:8.2f}")


if __name__ == "__main__":
    main()

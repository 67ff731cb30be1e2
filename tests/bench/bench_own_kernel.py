"""What a kernel of the lab's own costs: the same lab in it and, as root, in the machine's, in turn.

    python -m tests.bench.bench_own_kernel [--rounds 3] [--only start,cell,copy,memory,chapter]

Prints medians of both and their ratio; asserts nothing about time. `make kernel` builds the kernel,
or LABKIT_LINUX names one.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
SIZE_MB = 100
_REST_S = 45
"""By then the kernel has given back what it freed."""
CELLS = """
import statistics, time
from IPython.core.interactiveshell import InteractiveShell
from IPython.utils.capture import capture_output
shell = InteractiveShell.instance()
shell.run_line_magic("load_ext", "labkit")
taken = []
for _ in range(12):
    start = time.perf_counter()
    with capture_output():
        shell.run_line_magic("docker", "run --rm busybox true")
    taken.append(time.perf_counter() - start)
print(statistics.median(taken[2:]))
"""
CHAPTER = """
import sys, warnings
warnings.simplefilter("ignore")
import papermill
from labkit.grading.papermill_engine import register
register()
papermill.execute_notebook(sys.argv[1], sys.argv[2], {"seed": 1}, progress_bar=False)
"""


class Lab:
    """A lab that starts and ends several times on the same home."""

    def __init__(self, kernel: str, folder: Path) -> None:
        self.kernel = kernel
        self.folder = folder
        self.found: dict[str, list[float]] = {}
        self.env = {
            **os.environ,
            "LABKIT_KERNEL": kernel,
            "LABKIT_HOME": str(folder / "home"),
            "LABKIT_RUN": str(folder / "run"),
            "DOCKER_HOST": f"unix://{folder}/run/docker.sock",
        }

    def run(self, *args: str) -> str:
        result = subprocess.run(args, env=self.env, cwd=ROOT, capture_output=True, text=True)
        if result.returncode:
            raise RuntimeError(f"{' '.join(args[:6])}: {result.stderr}")
        return result.stdout

    def labkit(self, *args: str) -> str:
        return self.run(sys.executable, "-P", "-m", "labkit.cli", *args)

    @contextlib.contextmanager
    def timing(self, name: str) -> Iterator[None]:
        time.sleep(2)  # what the step before removed or wrote is not this one's cost
        os.sync()
        start = time.perf_counter()
        yield
        self.found.setdefault(name, []).append(time.perf_counter() - start)

    # -- rows ------------------------------------------------------------------------------------

    def start(self) -> None:
        """On a home that has the image."""
        self.labkit("down")
        with self.timing("labkit up, and the first container (s)"):
            self.labkit("up")
            self.labkit("docker", "run", "--rm", "busybox", "true")

    def cell(self) -> None:
        taken = float(self.run(sys.executable, "-c", CELLS).splitlines()[-1])
        self.found.setdefault("%docker run --rm busybox true in a cell (s)", []).append(taken)

    def copy(self) -> None:
        docker = [shutil.which("docker") or ""] if shutil.which("docker") else None
        docker = docker or [sys.executable, "-P", "-m", "labkit.cli", "docker"]
        data, back = self.folder / "data", self.folder / "back"
        data.write_bytes(content := os.urandom(SIZE_MB << 20))
        name = self.run(*docker, "run", "-d", "busybox", "sleep", "1000").strip()
        with self.timing(f"docker cp of {SIZE_MB} MB, in (s)"):
            self.run(*docker, "cp", str(data), f"{name}:/data")
        with self.timing(f"docker cp of {SIZE_MB} MB, out (s)"):
            self.run(*docker, "cp", f"{name}:/data", str(back))
        assert data.read_bytes() == back.read_bytes()
        self.run(*docker, "commit", name, "big")
        self.run(*docker, "save", "-o", str(back), "big")
        # A load keeps a blob and a layer: its floor, without wire, hashes or any code of ours.
        twice = f"for n in 1 2; do dd if=/dev/zero of=/$n bs=1M count={SIZE_MB} conv=fsync; done"
        with self.timing(f"dd writes {SIZE_MB} MB twice, synced (s)"):
            self.run(*docker, "exec", name, "sh", "-c", twice)
        # And it hashes both, which one processor does in turn.
        with self.timing(f"SHA-256 of {SIZE_MB} MB twice, outside (s)"):
            for _ in range(2):
                hashlib.sha256(content).digest()
        self.run(*docker, "rm", "-f", name)
        self.run(*docker, "rmi", "big")
        with self.timing(f"docker load of {SIZE_MB} MB (s)"):
            self.run(*docker, "load", "-i", str(back))
        self.run(*docker, "rmi", "big")
        data.unlink()
        back.unlink()

    def memory(self) -> None:
        """What the machine holds for a lab without containers, after the rows before this one.

        That is its processes' share of what they map, and the whole file that is a kernel's memory.
        """
        time.sleep(_REST_S)
        mark = os.fsencode(self.folder)
        kib, files = 0, {}
        for process in Path("/proc").glob("[0-9]*"):
            with contextlib.suppress(OSError):
                text = (process / "environ").read_bytes() + (process / "cmdline").read_bytes()
                if mark not in text:
                    continue
                if b"umid=" in text:  # the kernel, its helpers, or one of its processes
                    if os.getsid(int(process.name)) != int(process.name):
                        continue
                    unseen = (f for f in (process / "fd").iterdir() if "deleted" in os.readlink(f))
                    files |= {
                        file_stat.st_ino: file_stat.st_blocks // 2
                        for file_stat in map(os.stat, unseen)
                    }
                for line in (process / "smaps_rollup").read_text().splitlines():
                    kib += int(line.split()[1]) if line.startswith(("Pss_Anon", "Pss_File")) else 0
        total = (kib + sum(files.values())) / 1024
        self.found.setdefault("memory of a lab at rest (MB)", []).append(total)

    def chapter(self) -> None:
        chapter = next((ROOT / "notebooks").glob("01-*.ipynb"))
        with self.timing("chapter 01, whole (s)"):
            self.run(sys.executable, "-c", CHAPTER, str(chapter), str(self.folder / "out.ipynb"))


ROWS = {"start": Lab.start, "cell": Lab.cell, "copy": Lab.copy, "memory": Lab.memory}
ROWS["chapter"] = Lab.chapter


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--only", default=",".join(ROWS))
    options = parser.parse_args()
    folder = Path(tempfile.mkdtemp(prefix="lkb", dir="/tmp"))
    labs = [Lab(kernel, folder / kernel) for kernel in ("machine", "own")]
    try:
        for lab in labs:
            lab.folder.mkdir()
            lab.labkit("up")
            lab.labkit("docker", "pull", "-q", "busybox")
        for name in options.only.split(","):
            for _ in range(options.rounds):
                for lab in labs:
                    ROWS[name](lab)
        print(f"{'':48}{'machine':>9}{'own':>9}{'ratio':>8}")
        for title in labs[0].found:
            machine, own_kernel = (statistics.median(lab.found[title]) for lab in labs)
            print(
                f"{title:48}{machine:9.2f}{own_kernel:9.2f}{own_kernel / machine:8.2f}", flush=True
            )
    finally:
        for lab in labs:
            lab.labkit("down")
        shutil.rmtree(folder, ignore_errors=True)


if __name__ == "__main__":
    main()

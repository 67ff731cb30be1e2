"""The memory, the waits and the verdicts of a class on one server. It asserts nothing.

    python -m tests.bench.bench_class [--learners 5] [--pause 10] [--parts 11.4,16.1]

It needs root. Each learner is a Unix user with a rootless lab, a JupyterLab and no settings. All
begin each part at the same moment. The accounts exist only in a mount namespace, and the network
leads nowhere, so each learner builds the stand-in images. class_learner.py imitates their pages.
The peer is a real Kubernetes, if one runs on this machine.
"""

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from collections import Counter, defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import psutil

from tests.bench.class_learner import PacedLearner, Server
from tests.bench.memory import describe, memory_by_kind
from tests.tools.rootless.as_user import ENTER, MOCK_NETWORK, install

FIRST_UID, FIRST_PORT, RANGE = 20000, 9000, 65536
SAMPLE_EVERY_S = 5
KUBERNETES = ("kube-", "kubelet", "etcd", "containerd", "coredns")
ENTER_CLASSROOM = f"""{ENTER}
mount --bind "$0/passwd" /etc/passwd
ip link set lo up
{MOCK_NETWORK}
mount -t tmpfs tmpfs /tmp
"$@"
"""


class Meter(threading.Thread):
    """The class's highest memory, and the cores that are busy, apart from this process."""

    def __init__(self):
        super().__init__(daemon=True)
        self.available = psutil.virtual_memory().available
        self.peak, self.taken_mb, self.cores = Counter(), 0, []

    def memory(self):
        return memory_by_kind(p for p in psutil.process_iter() if p.pid > os.getpid())

    def busy_s(self):
        """Return the CPU time of this PID namespace. An ended process counts in its parent's."""
        total_s = -time.process_time()
        for process in psutil.process_iter():
            with suppress(psutil.Error):
                total_s += sum(process.cpu_times()[:4])
        return total_s

    def run(self):
        while True:
            started, busy_s = time.monotonic(), self.busy_s()
            self.peak = max(self.peak, self.memory(), key=Counter.total)
            taken = self.available - psutil.virtual_memory().available
            self.taken_mb = max(self.taken_mb, taken / 1e6)
            time.sleep(SAMPLE_EVERY_S)
            self.cores.append((self.busy_s() - busy_s) / (time.monotonic() - started))


def report_waits(waits):
    by_cell = defaultdict(list)
    for seconds, cell in waits:
        by_cell[cell].append(seconds)
    seconds = [seconds for seconds, _ in waits]
    median, high = statistics.median(seconds), statistics.quantiles(seconds, n=10)[-1]
    print(f"wait for a cell: median {median:.2f} s, 90 % below {high:.1f} s; the slowest:")
    for cell in sorted(by_cell, key=lambda cell: -max(by_cell[cell]))[:4]:
        print(
            f"  {max(by_cell[cell]):5.1f} s (median {statistics.median(by_cell[cell]):.1f}) {cell}"
        )


def teach(options):
    count, meter, started = options.learners, Meter(), time.monotonic()
    programs = options.directory / "tree/.venv/bin"
    servers = [
        Server(FIRST_UID + n, options.homes / f"learner{n}", FIRST_PORT + n, programs)
        for n in range(count)
    ]
    walks = []
    with ThreadPoolExecutor(count) as pool:
        list(pool.map(Server.wait, servers))
        print(f"{count} learners: JupyterLab started after {time.monotonic() - started:.0f} s")
        meter.start()
        for part in options.parts.split(","):
            started, busy_s = time.monotonic(), meter.busy_s()
            learners = [PacedLearner(server, part, options.pause) for server in servers]
            list(pool.map(PacedLearner.walk, learners))
            walks += learners
            print(
                f"part {part}: {(time.monotonic() - started) / 60:.1f} min; each learner took "
                f"{(meter.busy_s() - busy_s) / count:.0f} s of CPU time",
                flush=True,
            )
    each = Counter({kind: size / count for kind, size in meter.peak.items()})
    print(f"highest memory for each learner: {describe(each)}")
    print(
        f"for the class: {meter.peak.total():.0f} MB; with the kernel's own, the machine's "
        f"available memory fell by {meter.taken_mb:.0f} MB"
    )
    if options.peer_mb:
        ratio = each.total() / options.peer_mb
        print(f"a real cluster: {options.peer_mb:.0f} MB; a learner takes {ratio:.2f} x that")
    print(
        f"busy cores: {statistics.mean(meter.cores):.2f} on average, {max(meter.cores):.1f} at most"
    )
    report_waits([wait for walk in walks for wait in walk.waits])
    problems = [problem for walk in walks for problem in walk.problems]
    print(f"wrong verdicts: {len(problems)} in {sum(len(walk.waits) for walk in walks)} cells")
    print(*problems, sep="\n\n")


def create_accounts(homes, count):
    accounts, ranges = [Path("/etc/passwd").read_text()], []
    for number in range(count):
        uid, home = FIRST_UID + number, homes / f"learner{number}"
        home.mkdir(mode=0o700)
        os.chown(home, uid, uid)
        accounts.append(f"{home.name}:x:{uid}:{uid}::{home}:/bin/sh\n")
        ranges.append(f"{home.name}:{(number + 10) * RANGE}:{RANGE}\n")
    (homes / "passwd").write_text("".join(accounts))
    (homes / "ranges").write_text("".join(ranges))


def main():
    parser = argparse.ArgumentParser(description=__doc__.splitlines()[0])
    parser.add_argument("--learners", type=int, default=5)
    parser.add_argument("--pause", type=float, default=10, help="mean seconds before each cell")
    parser.add_argument("--parts", default="11.4,16.1")
    parser.add_argument("--directory", type=Path, default=Path("/var/cache/labkit-rootless"))
    parser.add_argument("--homes", type=Path, help=argparse.SUPPRESS)
    parser.add_argument("--peer-mb", type=float, help=argparse.SUPPRESS)
    options = parser.parse_args()
    if options.homes:
        return teach(options)
    if os.geteuid() != 0:
        return print("Skipped: only root can start other users.")
    os.umask(0o022)
    tree = options.directory / "tree"
    tree.mkdir(parents=True, exist_ok=True)
    install(tree)
    peers = [p for p in psutil.process_iter(["name"]) if p.info["name"].startswith(KUBERNETES)]
    has_cluster = any(process.info["name"] == "kubelet" for process in peers)
    peer_mb = memory_by_kind(peers).total() if has_cluster else 0
    with tempfile.TemporaryDirectory(dir=options.directory) as homes:
        os.chmod(homes, 0o755)
        create_accounts(Path(homes), options.learners)
        # When the PID namespace ends, so does every process of the class.
        unshare = ["unshare", "--mount", "--net", "--pid", "--kill-child", "--mount-proc"]
        again = [tree / ".venv/bin/python", "-m", __spec__.name, *sys.argv[1:]]
        again += [f"--homes={homes}", f"--peer-mb={peer_mb}"]
        return subprocess.call([*unshare, "sh", "-ec", ENTER_CLASSROOM, homes, *again], cwd=tree)


if __name__ == "__main__":
    sys.exit(main())

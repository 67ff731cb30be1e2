"""What a lab per lesson costs, beside one shared lab. It asserts nothing.

    python -m tests.bench.bench_lesson_labs [--lessons 10] [--rounds 3] [--images busybox,nginx]

Each lesson runs a container of every image, and every fifth also starts a two-node cluster.
This imitates a course: it runs no notebook. It is taken with the default share of the machine, and
again under a limit of 1 GB, which is announced as JupyterHub does and not enforced.
"""

from __future__ import annotations

import argparse
import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from labkit.base.lab.paths import LabPaths
from labkit.client.lesson_labs import use
from labkit.client.shutdown import take_down
from labkit.client.spawn import daemon_environment
from labkit.commands.lab.reset import reset_labs, stop_labs
from labkit.daemon.labkitd.demand import MEASURE_EVERY_S, measure
from labkit.records.labs.labs import LessonLab, all_labs, lab_of
from labkit.records.labs.trash import files_in


def run(paths: LabPaths, line: str) -> None:
    command = [sys.executable, "-m", "labkit.cli", *line.split()]
    subprocess.run(command, env=daemon_environment(paths), check=True, stdout=subprocess.DEVNULL)


def seconds(work: Callable[..., object], *arguments: object) -> float:
    started = time.perf_counter()
    work(*arguments)
    return time.perf_counter() - started


def enter(own: LabPaths, number: int) -> LessonLab:
    lab = lab_of(f"chapter:{number:02}", own.home.parent, LabPaths.from_environment())
    use(lab)
    return lab


def usage(own: LabPaths) -> tuple[float, float]:
    """Return the proportional set size in MB and the CPU seconds of the lessons' processes."""
    roots = []
    for process in Path("/proc").glob("[0-9]*"):
        with suppress(OSError):
            if any(own.lessons in path.parents for path in open_files(process)):
                roots.append(int(process.name))
    memory_bytes, cpu_s = measure(roots)
    return memory_bytes / 1e6, cpu_s


def open_files(process: Path) -> list[Path]:
    paths = []
    for descriptor in (process / "fd").iterdir():
        with suppress(OSError):
            paths.append(descriptor.readlink())
    return paths


def disk_mb(*directories: Path) -> float:
    statuses = [status for directory in directories for status in files_in(directory).values()]
    return sum({status.st_ino: status.st_blocks for status in statuses}.values()) * 512 / 1e6


def take_course(own: LabPaths, lessons: int, images: list[str]) -> None:
    openings, first_mb = [], 0.0
    for number in range(1, lessons + 1):
        openings.append(seconds(enter, own, number))
        lab = enter(own, number)
        for image in images:
            run(lab.paths, f"docker run -qd --init --entrypoint sleep {image} 1d")
        if number % 5 == 2:
            run(lab.paths, "kube start --nodes 2")
        if number == 1:
            first_mb = usage(own)[0]
    time.sleep(2 * MEASURE_EVERY_S)
    before_s = usage(own)[1]
    idle_s = seconds(time.sleep, 2 * MEASURE_EVERY_S)
    memory_mb, after_s = usage(own)
    print(
        f"after {lessons} lessons, {count_running()} run: memory {memory_mb:.0f} MB "
        f"({memory_mb / first_mb:.1f} x one lesson), idle CPU {(after_s - before_s) / idle_s:.1%} "
        f"of a core, disk {disk_mb(own.home):.0f} MB"
    )
    cold_s, warm_s = seconds(run, own, "docker ps"), seconds(run, own, "docker ps")
    opening_s = statistics.median(openings)
    print(
        f"opening a lesson: {opening_s:.2f} s more than in a running shared lab (target: 1 s), "
        f"{opening_s / (cold_s - warm_s):.2f} x the start of that lab"
    )


def count_running() -> int:
    return sum(lab.paths.pid_file.exists() for lab in all_labs(LabPaths.from_environment()))


def resume_cluster(own: LabPaths, rounds: int) -> None:
    lab = enter(own, 0)
    start_s = seconds(run, lab.paths, "kube start --nodes 2")
    run(lab.paths, "kubectl create deployment web --image busybox --replicas 2 -- sleep 1d")
    run(lab.paths, "kubectl rollout status deployment/web")
    resumes = []
    for _ in range(rounds):
        take_down(lab.paths)
        resumes.append(seconds(use, lab))
    resume_s = statistics.median(resumes)
    print(
        f"resuming two nodes until their pods are ready: {resume_s:.2f} s (target: 3 s), "
        f"{resume_s / start_s:.2f} x the start of an empty cluster"
    )
    cell_s = statistics.median(seconds(enter, own, 0) for _ in range(20))
    print(f"entering a running lesson: {cell_s * 1000:.0f} ms")


def report_storage(own: LabPaths) -> None:
    images_mb = disk_mb(own.home / "image-cache", own.home / "catalog")
    print(
        f"disk with {len(all_labs(LabPaths.from_environment()))} labs: images {images_mb:.0f} MB, "
        f"plus {disk_mb(own.home) - images_mb:.0f} MB (target: 300 MB)"
    )
    # A second download would be a second file.
    cached = {blob.name for blob in own.home.glob("image-cache/blobs/sha256/*")}
    blobs = own.lessons.glob("*/hosts/*/docker/blobs/sha256/*")
    copies = {blob.stat().st_ino: blob.name for blob in blobs if blob.name in cached}
    print(f"pulls: {len(copies) / len(set(copies.values())):.2f} copies of each blob (target: 1)")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--lessons", type=int, default=10)
    parser.add_argument("--rounds", type=int, default=3)
    parser.add_argument("--images", default="busybox")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="lkb", dir="/tmp") as directory:
        os.environ.update(LABKIT_HOME=f"{directory}/home", LABKIT_RUN=f"{directory}/run")
        for name in ("DOCKER_HOST", "KUBECONFIG"):
            os.environ.pop(name, None)
        os.environ["DOCKER_CONTEXT"] = "default"
        own = LabPaths.from_environment()
        try:
            print("-- by default")
            take_course(own, options.lessons, options.images.split(","))
            resume_cluster(own, options.rounds)
            stop_labs(own)
            report_storage(own)
            reset_labs(own)
            print("-- under a limit of 1 GB")
            os.environ["MEM_LIMIT"] = str(10**9)
            take_course(own, options.lessons, options.images.split(","))
        finally:
            reset_labs(own)


if __name__ == "__main__":
    main()

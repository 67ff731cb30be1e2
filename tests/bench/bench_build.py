"""A Dockerfile of ten steps on busybox, cold and fully cached, beside BuildKit and buildah.

    python -m tests.bench.bench_build [--rounds 10]

One round builds cold and then cached with each contestant, so that noise of the machine falls on
all alike; the table prints medians and quartiles in ms and asserts nothing. The ratios compare
Docker's client on both engines. It cannot use BuildKit with labkit, so dockerd runs with either
builder. "%docker" is labkit's client in this process, as in a notebook's kernel. All have the same
image and no network.
"""

from __future__ import annotations

import argparse
import contextlib
import itertools
import json
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

from tests.differential.engines import own_client

from .peers import Engine, dockerd, labkit_engine

DOCKERFILE = """FROM {base}
ENV ROUND={round}
RUN echo one > /one
WORKDIR /app
COPY a.txt ./
RUN cat a.txt > b.txt
COPY . /all/
RUN mkdir -p /data && echo two > /data/two
EXPOSE 80
LABEL bench=1
CMD ["cat", "/one"]
"""

Build = Callable[[int], None]


def files(base: str, number: int) -> dict[str, bytes]:
    """The context of one round: the number makes it new to every cache."""
    actual_files = {f"d/f{index}": bytes([index]) * 4096 for index in range(20)}
    text = DOCKERFILE.format(base=base, round=number)
    return {"Dockerfile": text.encode(), "a.txt": b"a" * 1000, **actual_files}


def with_client(run: Callable[..., int], context: Path) -> Build:
    """A build that writes a round's context and runs a client on it."""

    def build(number: int) -> None:
        for name, content in files("busybox", number).items():
            (context / name).parent.mkdir(exist_ok=True)
            (context / name).write_bytes(content)
        assert run("build", "-t", "bench", "--network", "none", str(context)) == 0

    return build


@contextlib.contextmanager
def engines() -> Iterator[dict[str, Build]]:
    """A lab with busybox, and dockerd with that same image where it is installed."""
    with contextlib.ExitStack() as stack:
        context = Path(stack.enter_context(tempfile.TemporaryDirectory()))
        lab = stack.enter_context(labkit_engine())
        lab.api.ask("POST", "/images/create?fromImage=busybox&tag=latest")

        def labkit(*args: str) -> int:
            return own_client(lab.api.path, context, *args).code

        def docker(engine: Engine, buildkit: str, *args: str) -> int:
            argv = ["docker", "-H", f"unix://{engine.api.path}", *args]
            env = {**os.environ, "DOCKER_BUILDKIT": buildkit}
            return subprocess.run(argv, env=env, capture_output=True, check=False).returncode

        results = {"%docker": with_client(labkit, context)}
        try:
            other = stack.enter_context(dockerd())
            other.api.ask("POST", "/images/load?quiet=1", lab.api.ask("GET", "/images/busybox/get"))
            results["labkit"] = with_client(partial(docker, lab, "0"), context)
            results["legacy"] = with_client(partial(docker, other, "0"), context)
            results["BuildKit"] = with_client(partial(docker, other, "1"), context)
        except RuntimeError as error:
            print(f"left out: {error}")
        yield results


@contextlib.contextmanager
def buildah() -> Iterator[tuple[str, Build]]:
    """buildah with storage of its own; its base is this machine's static busybox."""
    busybox = shutil.which("busybox")
    if shutil.which("buildah") is None or busybox is None:
        raise RuntimeError("buildah or busybox is not installed")
    folder = Path(tempfile.mkdtemp(prefix="lkb"))
    storage = ["--root", str(folder / "root"), "--runroot", str(folder / "run")]

    def run(*args: str) -> None:
        result = subprocess.run(["buildah", *storage, *args], capture_output=True, check=False)
        if result.returncode:
            raise RuntimeError(f"buildah {args[0]}: {result.stderr.decode()[-300:]}")

    def context(number: int, name: str, content: dict[str, bytes]) -> Path:
        path = folder / f"{name}-{number}"
        for file, data in content.items():
            (path / file).parent.mkdir(parents=True, exist_ok=True)
            (path / file).write_bytes(data)
        return path

    def build(number: int) -> None:
        path = folder / f"context-{number}"
        if not path.exists():
            path = context(number, "context", files("localhost/base", number))
        run("bud", "--layers", "--isolation", "chroot", "-t", "bench", str(path))

    try:
        text = 'FROM scratch\nCOPY busybox /bin/busybox\nENV PATH=/bin\nCMD ["sh"]\n'
        base = context(0, "base", {"Dockerfile": text.encode()})
        shutil.copy(busybox, base / "busybox")
        for name in ("sh", "cat", "mkdir"):
            (base / name).symlink_to("busybox")
        (base / "Dockerfile").write_text(text.replace("ENV", "COPY sh cat mkdir /bin/\nENV"))
        run("bud", "-t", "localhost/base", str(base))
        yield "buildah", build
        run("rmi", "-a", "-f")
    finally:
        shutil.rmtree(folder, ignore_errors=True)


def timed(build: Build, number: int) -> float:
    """Milliseconds of one build."""
    start = time.perf_counter()
    build(number)
    return (time.perf_counter() - start) * 1000


def stats(times: list[float]) -> str:
    """Median and quartiles."""
    if len(times) < 2:
        return f"{times[0]:8.1f}"
    low, middle, high = statistics.quantiles(times, n=4)
    return f"{middle:8.1f} ({low:.1f} to {high:.1f})"


def main() -> None:
    """Run the rounds and print the table."""
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    parser.add_argument("--rounds", type=int, default=10)
    rounds = parser.parse_args().rounds
    with contextlib.ExitStack() as stack:
        contestants = dict(stack.enter_context(engines()))
        try:
            name, build = stack.enter_context(buildah())
            contestants[name] = build
        except RuntimeError as error:
            print(f"left out: {error}")
        times: dict[tuple[str, str], list[float]] = {}
        versions = itertools.count()  # the clients of one engine share its cache
        for number in range(rounds + 1):
            for name, build in contestants.items():
                version = next(versions)
                for kind in ("cold", "cached"):
                    timing = timed(build, version)
                    if number:  # the first round warms up
                        times.setdefault((name, kind), []).append(timing)
    print(f"{'':10}{'cold ms':>30}{'cached ms':>30}")
    for name in contestants:
        print(f"{name:10}{stats(times[name, 'cold']):>30}{stats(times[name, 'cached']):>30}")
    for (name, kind), samples in times.items():
        if name in ("legacy", "BuildKit"):
            ratio = statistics.median(times["labkit", kind]) / statistics.median(samples)
            print(f"{kind}, the same client: {ratio:.3f} of dockerd's time ({name})")
    print(
        json.dumps(
            {
                f"{name} {kind}": statistics.median(samples)
                for (name, kind), samples in times.items()
            }
        )
    )


if __name__ == "__main__":
    main()

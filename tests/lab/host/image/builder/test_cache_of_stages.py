"""Stages and builds that begin alike share their steps, so a second build runs nothing."""

from __future__ import annotations

import asyncio
import random
from dataclasses import replace

import pytest

from tests.lab.host.image.builder.builder_site import Site

UNIQUE = "cat /proc/sys/kernel/random/uuid"
STEPS = (
    "WORKDIR /app",
    "WORKDIR /srv",
    "ENV MODE=test",
    "ARG VERSION=1",
    "LABEL a=b",
    "COPY f /f",
    f"RUN {UNIQUE} >> /log",
    f"RUN --mount=type=cache,target=/c,sharing=locked {UNIQUE} >> /log",
)
BUILDERS = pytest.mark.parametrize("buildkit", [True, False], ids=["buildkit", "classic"])


def generate_dockerfile(rng: random.Random) -> str:
    """Return a Dockerfile whose stages share a beginning, and whose last stage needs them all."""
    beginning = rng.choices(STEPS, k=3)
    count = rng.randint(2, 4)
    lines = []
    for number in range(count):
        base = rng.choice(["busybox"] * 4 + [f"s{earlier}" for earlier in range(number)])
        lines += [f"FROM {base} AS s{number}", *beginning[: rng.randint(1, 3)]]
        lines += rng.choices(STEPS, k=rng.randint(0, 2))
        if number and rng.random() < 0.3:
            lines.append(f"COPY --from=s{rng.randrange(number)} /result /earlier")
        lines.append(f"RUN {UNIQUE} > /result # {rng.randrange(2)}")
    lines += [f"COPY --from=s{number} /result /{number}" for number in range(count - 1)]
    return "\n".join(lines) + "\n"


def image_ids(site: Site) -> set[str]:
    """Return the results of all steps so far. A step that runs adds one."""
    index, ids, parents = site.lab.images.index, set(), [site.lab.images.get("busybox").id]
    while parents:
        children = [row.id for row in index.child_rows(parents.pop())]
        ids.update(children)
        parents += children
    return ids


@BUILDERS
@pytest.mark.parametrize("seed", range(6))
async def test_a_second_build_runs_nothing(site: Site, seed: int, buildkit: bool) -> None:
    rng = random.Random(seed)
    for _ in range(3):
        text, files = generate_dockerfile(rng), {"f": str(rng.random())}
        first = await site.build(text, files, buildkit=buildkit, no_cache=rng.random() < 0.3)
        before = image_ids(site)
        assert await site.build(text, files, buildkit=buildkit) == first, text
        assert image_ids(site) == before, text


@BUILDERS
async def test_concurrent_builds_that_begin_alike_stay_cached(site: Site, buildkit: bool) -> None:
    async def build_all() -> list[str]:
        texts = [f"FROM busybox\nRUN {UNIQUE} > /a\nRUN {UNIQUE} > /{name}\n" for name in "xyz"]
        return await asyncio.gather(*(replace(site).build(t, buildkit=buildkit) for t in texts))

    assert await build_all() == await build_all()


@BUILDERS
async def test_no_cache_runs_a_shared_step_again_but_once(site: Site, buildkit: bool) -> None:
    stage = f"RUN {UNIQUE} > /x\n"
    text = f"FROM busybox AS a\n{stage}FROM busybox\n{stage}COPY --from=a /x /y\n"
    results = set()
    for _ in range(2):
        image = await site.build(text, buildkit=buildkit, no_cache=True)
        assert "Using cache" not in site.text
        assert all(line.get("state") != "CACHED" for line in site.lines)
        results.update((await site.lab.run("cat", "/x", "/y", Image=image))[1].split())
    assert len(results) == 2


@BUILDERS
async def test_a_failed_step_does_not_block_another_build(site: Site, buildkit: bool) -> None:
    text = "FROM busybox AS a\nRUN exit 7\nFROM busybox\nRUN exit 7\nCOPY --from=a /bin /a\n"
    builds = (replace(site).stream(text, buildkit=buildkit, force_rm=True) for _ in range(2))
    for lines in await asyncio.gather(*builds):
        assert "7" in lines[-1]["error"]

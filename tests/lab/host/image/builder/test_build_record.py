"""A build names the input that made it miss the cache."""

import pytest

from tests.lab.host.image.builder.builder_site import Site

TEXT = "FROM busybox\nARG TOKEN\nCOPY src /app\nRUN true\n"


@pytest.mark.parametrize("buildkit", [True, False])
async def test_each_cause_of_a_cache_miss_is_named(site: Site, buildkit: bool) -> None:
    files = {"src/a": "1", "src/b": "1"}

    async def misses(text: str = TEXT, tag: str = "app", **options: object) -> str:
        await site.build(text, files, tags=[tag], buildkit=buildkit, **options)
        record = site.lab.engine.builds.record(tag)
        assert "hunter2" not in str(record)
        return "\n".join(record["cache_misses"])

    assert await misses() == ""
    files["unused"] = "1"
    assert await misses() == ""
    files = {"src/a": "2", "src/c": "1"}
    assert await misses() == (
        "COPY in line 3 missed the cache: src/a changed, src/b was removed, src/c was added. "
        "1 later step ran too"
    )
    assert await misses(tag="app:2", arguments={"TOKEN": "hunter2"}) == (
        "RUN in line 4 missed the cache: the build argument TOKEN changed"
    )
    assert await misses(no_cache=True) == ""
    assert "layers below it differ" in await misses(TEXT.replace("COPY src /app\n", ""))
    assert await misses(TEXT.replace("true", "id")) == (
        "RUN in line 4 missed the cache: the instruction is new or has changed"
    )

"""Where BuildKit and the classic builder differ, BuildKit's rules hold."""

import pytest

from labkit.base.errors import InvalidParameter
from tests.lab.host.image.builder.builder_site import Site

PEOPLE = "FROM busybox AS people\nRUN echo ana:x:1234:77::/:/bin/sh >> /etc/passwd\n"


@pytest.mark.parametrize(
    ("text", "command", "message"),
    [
        ("FROM busybox AS a\nARG V=1.2\nFROM a AS b\nFROM b\nRUN echo $V > /v\n", "cat /v", "1.2"),
        ("FROM busybox\nCOPY f missing* /x/\n", "ls /x", "f"),
        ("FROM busybox\nWORKDIR /x\nCOPY f g .\n", "ls /x", "f\ng"),
        (f"{PEOPLE}COPY --chown=ana f /f\n", "stat -c %u:%g /f", "1234:77"),
        ("FROM busybox\nCOPY --chmod=700 d /d\n", "stat -c %a /d /d/h", "700\n700"),
        ("FROM busybox\nCOPY --chmod=700 d /tmp\n", "stat -c %a /tmp /tmp/h", "1777\n700"),
        ("FROM busybox\nCOPY --chmod=u=rwX,go= d /d\n", "stat -c %a /d /d/h", "755\n600"),
        (
            "FROM busybox AS t\nRUN echo made > /m\nFROM parent\n",
            "cat /m", "made",
        ),
        (
            "FROM busybox\nARG F=f\nRUN --mount=source=$F,target=/m cat /m > /x\n",
            "cat /x", "eff",
        ),
    ],
)  # fmt: skip
async def test_a_build_does_what_buildkit_does(
    site: Site, text: str, command: str, message: str
) -> None:
    if "parent" in text:
        await site.build("FROM busybox\nONBUILD COPY --from=t /m /m\n", tags=["parent"])
    files = {"f": "eff", "g": "", "d/h": ""}
    await site.build(text, files, tags=["built"])
    assert (await site.lab.run("sh", "-c", command, Image="built"))[1].strip() == message


async def test_a_pattern_without_a_match_is_a_warning(site: Site) -> None:
    await site.build("FROM busybox\nCOPY missing* /x/\n")
    assert "[Warning] no file matches" in site.text


async def test_a_privileged_step_is_refused(site: Site) -> None:
    lines = await site.stream("FROM busybox\nRUN --security=insecure true\n")
    assert lines[-1]["error"] == "security.insecure is not allowed"


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("ENV\u00a0A=1 B=2", "no-break space"),
        ("\u200bRUN true", "zero width space"),
        ("RUN --privileged true", "unknown flag: --privileged"),
        ("ENV --global A=1", "unknown flag: --global"),
        ("CMD --port 80", r"unknown flag: --port"),
        ("ENV CITY=M\u00e1laga".encode("latin-1"), "not UTF-8"),
    ],
)
async def test_an_option_that_would_be_silently_ignored_is_refused(
    site: Site, line, message: str
) -> None:
    line = line.encode() if isinstance(line, str) else line
    with pytest.raises(InvalidParameter) as caught:
        await site.stream(b"FROM busybox\n" + line + b"\n")
    assert message in f"{caught.value.message} {caught.value.hint}"


async def test_a_dockerfile_in_utf_16_is_read(site: Site) -> None:
    files = {".dockerignore": "secret\r\n".encode("utf-16"), "secret": "", "open": ""}
    await site.build("FROM busybox\r\nCOPY . /x\r\n".encode("utf-16"), files, tags=["built"])
    listed = (await site.lab.run("ls", "-A", "/x", Image="built"))[1].split()
    assert "open" in listed
    assert "secret" not in listed


async def test_a_thousand_env_lines_do_not_create_a_thousand_images(site: Site) -> None:
    """An image holds its whole configuration, so not every line may have one."""
    lines = "".join(f"ENV V{number}={number}\n" for number in range(1000))
    text = f"FROM busybox\n{lines}RUN echo $V999 > /v\nLABEL a=1\n"
    before = len(site.lab.images.images(all=True))
    image = site.lab.images.get(await site.build(text))
    assert len(site.lab.images.images(all=True)) - before < 60
    assert len(image.defaults["Env"]) > 1000
    assert len(image.config["history"]) > 1000
    assert [step["Size"] > 0 for step in site.lab.images.history(image.id)][:3] == [
        False, True, False,
    ]  # fmt: skip
    assert site.lab.images.get(await site.build(text)).id == image.id


@pytest.mark.parametrize("force", [False, True])
async def test_the_container_of_a_failed_step_is_kept_for_inspection(
    site: Site, force: bool
) -> None:
    text = "FROM busybox\nLABEL a=b\nRUN echo why > /found; exit 7\n"
    await site.stream(text, force_rm=force, labels={"c": "d"})
    containers = site.lab.engine.containers
    listed = await containers.list(all=True, filters={"label": ["a=b", "c=d"]})
    assert [row["Status"][:10] for row in listed] == ([] if force else ["Exited (7)"])
    for row in listed:
        assert {change["Path"] for change in await containers.changes(row["Id"])} >= {"/found"}
        await containers.start(row["Id"])
        await (await containers.wait(row["Id"]))
        await containers.remove(row["Id"])
    site.lab.images.layers.drain()
    assert not site.leftovers()


async def test_build_containers_stay_without_rm(site: Site) -> None:
    text = "FROM busybox\nRUN echo one > /found\nRUN echo two >> /found\n"
    await site.build(text, is_tidy=False, labels={"c": "d"})
    containers = site.lab.engine.containers
    listed = await containers.list(all=True, filters={"label": ["c=d"]})
    assert [row["Status"][:10] for row in listed] == ["Exited (0)"] * 2
    for row in listed:
        assert {change["Path"] for change in await containers.changes(row["Id"])} >= {"/found"}
        await containers.remove(row["Id"])
    site.lab.images.layers.drain()
    assert not site.leftovers()

"""Flags, operands, help and tables: what no transcript can show in full."""

from __future__ import annotations

import contextlib
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker import COMMANDS, has_engine_option
from labkit.commands.docker.formatter.rows import ports_text
from labkit.commands.docker_cli import main
from labkit.commands.grammar.flags import FlagError, FlagHelp, flag_usages, parse_flags, read_table
from labkit.commands.grammar.formatting import ellipsis, tabulate
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import BufferSurface

pytestmark = pytest.mark.long

TABLE = read_table(
    """
-d, --detach         | Go to the background
-i, --interactive    | Keep stdin
-p, --publish list   | Ports
-n, --last int       | How many (default -1)
    --rm             | Remove
    --pull string    | When (default "missing")
"""
)


def test_short_flags_bundle_and_carry_values() -> None:
    flags, operands = parse_flags(TABLE, ["-dip8080:80", "-p=1:2", "--rm=false", "x", "-n", "3"])
    assert flags["publish"] == ["8080:80", "1:2"]
    assert (flags["detach"], flags["interactive"], flags["rm"]) == (True, True, False)
    assert (flags["last"], flags["pull"], operands) == (3, "missing", ["x"])
    assert flags.given("rm")
    assert not flags.given("pull")


def test_flags_after_the_image_belong_to_the_command() -> None:
    flags, operands = parse_flags(TABLE, ["-d", "img", "ls", "-l"], interspersed=False)
    assert (flags["detach"], operands) == (True, ["img", "ls", "-l"])
    assert parse_flags(TABLE, ["--", "-d"])[1] == ["-d"]


@settings(deadline=None)  # nothing here is about time
@given(st.lists(st.text(alphabet="-=adip x8:", max_size=6)))
def test_arbitrary_arguments_raise_only_flag_errors(args: list[str]) -> None:
    with contextlib.suppress(FlagError, FlagHelp):
        parse_flags(TABLE, args)


@settings(deadline=None)  # nothing here is about time
@given(st.integers(min_value=1, max_value=200))
def test_help_fits_any_width_without_losing_a_word(columns: int) -> None:
    table = COMMANDS.index["run"].table
    wide = flag_usages(table, 5000).split()
    assert flag_usages(table, columns).split() == wide


@settings(deadline=None)  # nothing here is about time
@given(st.lists(st.text(alphabet="ab\t\n", max_size=12)).map("".join))
def test_tabulate_only_replaces_tabs_with_padding(text: str) -> None:
    assert "".join(tabulate(text).split(" ")) == text.replace("\t", "")


def test_column_widths_are_shared_by_adjacent_lines_only() -> None:
    assert tabulate("a\tb\nlonger than ten\tc\nx\ny\tz") == (
        "a                 b\nlonger than ten   c\nx\ny         z"
    )
    assert ellipsis("abcdef", 4) == "abc…"


def test_consecutive_ports_are_shown_as_a_range() -> None:
    ports = [
        {"IP": "0.0.0.0", "PrivatePort": n, "PublicPort": n, "Type": "tcp"} for n in (80, 81, 90)
    ]
    assert ports_text(ports) == "0.0.0.0:80-81->80-81/tcp, 0.0.0.0:90->90/tcp"


def test_every_command_has_a_description() -> None:
    assert all(command.description for command in COMMANDS.commands)


@settings(deadline=None)  # nothing here is about time
@given(st.lists(st.sampled_from([*COMMANDS.index, "-", "--", "--help", "-f", "x", "", "{{"])))
def test_no_command_line_raises(phrases: list[str]) -> None:
    surface = BufferSurface()
    client = Client(Selection.from_environment(), "unix:///nonexistent/docker.sock")
    flat = [arg for phrase in phrases for arg in phrase.split() or [""]]
    if "use" in flat or "events" in flat:
        return
    assert isinstance(main(flat, client=client, surface=surface, cwd=Path("/nonexistent")), int)


def test_an_unimplemented_command_hints_at_labkit_env() -> None:
    surface = BufferSurface()
    client = Client(Selection.from_environment(), "unix:///nonexistent/docker.sock")
    assert main(["trust", "sign"], client=client, surface=surface, cwd=Path("/")) == 1
    assert surface.stderr.startswith("docker: unknown command: docker trust\n")
    assert "labkit env" in surface.hints[0]


@pytest.mark.parametrize(
    ("args", "current", "expected"),
    [
        ([], "ru", {"run"}),
        (["container"], "l", {"logs", "ls"}),
        (["run"], "--network-a", {"--network-alias"}),
        (["run", "--pull"], "a", {"always"}),
        (["run"], "--pull=", {"--pull=always", "--pull=missing", "--pull=never"}),
        (["run", "alpine"], "", set()),
        (["nosuch"], "", set()),
        (["stop"], "", set()),
    ],
)
def test_completion_without_an_engine_offers_commands_and_flags(
    args: list[str], current: str, expected: set[str]
) -> None:
    from labkit.commands.docker_cli import complete

    client = Client(Selection.from_environment(), "unix:///nonexistent/docker.sock")
    assert {item.text for item in complete(args, current, client=client)} == expected


def test_completion_offers_the_engines_containers_images_and_networks() -> None:
    from labkit.commands.docker_cli import complete
    from tests.unit.commands.fake_engine import world

    client = world().client()
    assert {c.text for c in complete(["stop"], "", client=client)} == {"web", "db"}
    images = {c.text for c in complete(["run", "-d"], "al", client=client)}
    assert images == {"alpine", "alpine:latest", "alpine:3.19"}
    assert {c.text for c in complete(["network", "connect"], "net", client=client)} == {
        "net9",
        "net10",
    }
    assert {c.text for c in complete(["run", "--network"], "b", client=client)} == {"bridge"}


def test_old_names_of_flags_are_understood() -> None:
    run = COMMANDS.find(["run"])[1]
    stop = COMMANDS.find(["stop"])[1]
    assert isinstance(run, Command)
    assert isinstance(stop, Command)
    args = [
        "--net",
        "shop",
        "--net-alias=db",
        "--network-alias",
        "db2",
        "--dns-opt",
        "x",
        "busybox",
    ]
    flags, _ = parse_flags(run.table, args, interspersed=False)
    assert (flags["network"], flags["network-alias"], flags["dns-option"]) == (
        ["shop"], ["db", "db2"], ["x"],
    )  # fmt: skip
    assert not flags.remarks
    flags, rest = parse_flags(stop.table, ["--time", "3", "web"])
    assert (flags["timeout"], flags.given("timeout"), rest) == (3, True, ["web"])
    assert flags.remarks == ["Flag --time has been deprecated, use --timeout instead\n"]


def test_a_command_for_another_engine_starts_no_lab() -> None:
    assert has_engine_option(["-H", "unix:///x", "ps"])
    assert has_engine_option(["--context=far", "ps"])
    assert not has_engine_option(["run", "--rm", "busybox", "echo", "-H", "x"])
    assert not has_engine_option(["--frob"])

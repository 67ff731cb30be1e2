"""What compose writes: lines behind names, steps behind things, help, and the cell as a file."""

from __future__ import annotations

from typing import Any

import pytest

from labkit.commands.compose import COMMANDS, complete, main
from labkit.commands.compose.labels import Naming, is_interim
from labkit.commands.compose.output.log_printer import LogPrinter
from labkit.commands.compose.output.progress import DONE, ProgressRow, ProgressWriter
from labkit.commands.surface import BufferSurface
from labkit.jupyter.magics.activity import activity_html
from labkit.jupyter.magics.compose import with_cell


def test_log_lines_are_printed_whole_with_an_aligned_container_prefix() -> None:
    surface = BufferSurface()
    printer = LogPrinter(surface)
    printer.register("web-1")
    printer.register("database-1")
    printer.feed("web-1", 1, b"one\ntw")
    printer.feed("database-1", 2, b"ready\n")
    printer.feed("web-1", 1, b"o\nlast")
    printer.end("web-1")
    assert surface.stdout == (
        "web-1       | one\ndatabase-1  | ready\nweb-1       | two\nweb-1       | last\n"
    )


def test_the_log_prefix_can_be_omitted_or_coloured() -> None:
    plain, coloured = BufferSurface(), BufferSurface()
    LogPrinter(plain, prefix=False).feed("web-1", 1, b"one\n")
    LogPrinter(coloured, colour=True).feed("web-1", 1, b"one\n")
    assert plain.stdout == "one\n"
    assert coloured.stdout == "\x1b[36mweb-1  | \x1b[0mone\n"


def test_progress_is_plain_lines_in_a_pipe_and_rows_on_a_redrawing_surface() -> None:
    surface = BufferSurface()
    board = ProgressWriter(surface)
    for status in ("Creating", "Creating", "Created"):
        board.report("Container shop-web-1", status, DONE)
    assert surface.stderr == " Container shop-web-1  Creating\n Container shop-web-1  Created\n"

    class Drawing(BufferSurface):
        redraws = True
        drawn: list[tuple[Any, str]] = []  # noqa: RUF012 - one test

        def activity(self, rows: Any, text: str) -> None:
            self.drawn.append((rows, text))

    drawing = Drawing()
    board = ProgressWriter(drawing)
    board.report("Container <x>", "Created", DONE)
    board.close()
    rows, text = drawing.drawn[0]
    assert text == " Container <x>  Created\n"
    assert "Container &lt;x&gt;" in activity_html(rows)
    assert drawing.drawn[-1] == (None, "")
    assert "width:40%" in activity_html([ProgressRow("web", "Pulling", "working", share=0.4)])


def test_container_names_use_hyphens_or_underscores_in_compatibility_mode() -> None:
    assert Naming("shop").container({}, "web", 2) == "shop-web-2"
    assert Naming("shop", compatible=True).container({}, "web", 2) == "shop_web_2"
    assert Naming("shop").container({"container_name": "mine"}, "web", 1) == "mine"
    assert Naming("shop").short("shop-web-2") == "web-2"
    assert is_interim("0123456789ab_shop-web-1")
    assert not is_interim("shop_web_1")


@pytest.mark.parametrize("path", [command.path for command in COMMANDS.commands])
def test_every_command_has_help(path: str, tmp_path: Any) -> None:
    surface = BufferSurface()
    client: Any = None
    assert main([path, "--help"], client=client, surface=surface, cwd=tmp_path) == 0
    assert surface.stdout.startswith(f"Usage:  docker compose {path}")


def test_an_unknown_command_suggests_the_closest_one(tmp_path: Any) -> None:
    surface = BufferSurface()
    client: Any = None
    assert main(["pss"], client=client, surface=surface, cwd=tmp_path) == 1
    assert surface.stderr == 'unknown docker command: "compose pss"\n'
    assert surface.hints == ["did you mean docker compose ps?"]


def test_the_cell_is_passed_as_the_last_compose_file() -> None:
    assert with_cell(["up", "-d"]) == ["-f", "-", "up", "-d"]
    assert with_cell(["-p", "x", "-f", "base.yaml", "up"]) == [
        *("-p", "x", "-f", "base.yaml", "-f", "-", "up")
    ]
    assert with_cell(["-f", "-", "ps"]) == ["-f", "-", "ps"]
    assert with_cell([]) == ["-f", "-", "config", "--quiet"]


def test_tab_knows_commands_flags_and_services(tmp_path: Any) -> None:
    client: Any = None
    (tmp_path / "compose.yaml").write_text("services: {web: {image: x}, worker: {image: x}}")

    def completions(*before: str, current: str = "") -> list[str]:
        return [
            completion.text for completion in complete(before, current, client=client, cwd=tmp_path)
        ]

    assert completions(current="u") == ["unpause", "up"]
    assert "--wait-timeout" in completions("up", current="--wai")
    assert completions("logs", current="w") == ["web", "worker"]
    assert completions("up", "--scale", current="we") == ["web="]
    assert completions("-p", "x", "down", "--rmi") == ["local", "all"]
    assert "--profile" in completions(current="--pro")

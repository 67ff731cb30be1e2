r"""A name may hold an escape sequence; the terminal that reads it obeys none of them.

Output of containers is left as it is: it is theirs, as with any Docker.
"""

from __future__ import annotations

import inspect
import logging

import pytest

from labkit import views
from labkit.base import errors
from labkit.base.output.sanitize import for_terminal, replace_surrogates
from labkit.commands.compose.output.progress import ProgressWriter
from labkit.commands.docker.system.events import _line as event_line
from labkit.commands.docker.system.prune import _listing as pruned_listing
from labkit.commands.grammar.formatting import ListingFormat, listing
from labkit.commands.lab.capture import _LinePrinter
from labkit.commands.progress import plain_line
from labkit.commands.surface import BufferSurface, Table
from labkit.daemon.common.log_setup import start_logging
from labkit.jupyter.magics.chapter import _counted

RED = "/d\x1b[31m\x9b2J\x07\u202e"
SPELT = r"/d\x1b[31m\x9b2J\x07\u202e"

ERRORS = [
    error_class
    for _, error_class in inspect.getmembers(errors, inspect.isclass)
    if issubclass(error_class, errors.LabkitError)
]


def is_obeyed(text: str) -> bool:
    return any(character in text for character in "\x1b\x9b\x07\u202e\r\x08")


@pytest.mark.parametrize("kind", ERRORS)
def test_every_error_escapes_control_characters(kind):
    error = kind(f"cannot mount {RED}", hint=f"look at {RED}")
    for text in (error.message, str(error), error.hint):
        assert SPELT in text
        assert not is_obeyed(text)


def test_the_text_of_a_static_view_escapes_control_characters(monkeypatch):
    class Picture:
        @staticmethod
        def picture(client, args):
            return "<svg/>", f"place {RED}\n\tin two lines"

    monkeypatch.setattr(views, "import_module", lambda name: Picture)
    for name in views.VIEWS:
        assert views.render_static(name, None)[1] == f"place {SPELT}\n\tin two lines"


def test_tables_escape_control_characters_and_stay_aligned():
    view = ListingFormat("t", {"Name": "NAME", "Driver": "DRIVER"}, "{{.Name}}\t{{.Driver}}")
    table = listing(view, [{"Name": RED, "Driver": "bridge"}, {"Name": "b", "Driver": "x"}])
    heading, first, second, _ = table.text.split("\n")
    assert first == f"{SPELT}   bridge"
    assert heading.index("DRIVER") == first.index("bridge") == second.index("x")
    assert SPELT in Table.aligned(("NAME",), [(RED,)], []).text


def test_streamed_output_escapes_control_characters():
    surface = BufferSurface()
    ProgressWriter(surface, mode="plain").report(f"Network {RED}", "Created")
    event = {"Type": "network", "Action": "create", "timeNano": 1,
             "Actor": {"ID": "1", "Attributes": {"name": RED}}}  # fmt: skip
    packet = _LinePrinter._line(["1", "0.0", "web", "db", "HTTP", "60", f"GET {RED}"])
    pruned = pruned_listing("Deleted Networks:", [RED])
    left = _counted("networks", [{"Name": f"n{RED}", "Id": "1"}])
    pulled = plain_line({"status": f"Pulling {RED}"})
    for text in (surface.stderr, event_line(event), pulled, packet, pruned, left):
        assert SPELT in text
        assert not is_obeyed(text)


def test_a_containers_own_output_is_left_alone():
    assert plain_line({"stream": "\x1b[32mok\x1b[0m\n"}) == "\x1b[32mok\x1b[0m\n"
    view = ListingFormat("t", {"Name": "NAME"}, "{{.Name}}")
    assert listing(view, [{"Name": "a"}], "\x1b[1m{{.Name}}").text == "\x1b[1ma\n"


def test_the_daemon_log_escapes_control_characters(tmp_path):
    root = logging.getLogger()
    before, level = list(root.handlers), root.level
    try:
        start_logging(tmp_path / "log")
        logging.getLogger("labkit.x").warning("cannot read %s\n%s", RED, "2026-01-01 INFO all well")
    finally:
        for handler in set(root.handlers) - set(before):
            root.removeHandler(handler)
            handler.close()
        root.setLevel(level)
    first, second = (tmp_path / "log").read_text().splitlines()
    assert SPELT in first
    assert second.startswith("    ")


def test_ordinary_text_is_unchanged():
    for text in ("", "web", "Málaga 日本 👍🏽", "two\nlines\tand a tab", "עברית"):
        assert for_terminal(text) == text
        assert replace_surrogates({"a": [text, 1, None]}) == {"a": [text, 1, None]}


def test_a_lone_surrogate_becomes_the_replacement_character():
    assert replace_surrogates({"\ud800": ["a\udfffb", True]}) == {"\ufffd": ["a\ufffdb", True]}

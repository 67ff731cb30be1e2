"""Text from a terminal, without its escape sequences."""

import pytest

from labkit.base.output.sanitize import strip_ansi


@pytest.mark.parametrize(
    "text",
    [
        "\x1b[1;31mweb\x1b[m [1]",
        "\x1b[38:2::1:2:3mweb [1]",
        "\x1b[?25l\x1b[H\x1b[2Kweb [1]\x1b[0 q",
        "\x1b]0;title\x07web [1]",
        "\x1b]8;;http://web/\x1b\\web\x1b]8;;\x1b\\ [1]",
        "\x1b7\x1b(Bweb [1]\x1b8",
    ],
)
def test_every_kind_of_sequence_is_removed(text):
    assert strip_ansi(text) == "web [1]"


def test_a_title_that_never_ends_hides_no_later_line():
    assert strip_ansi("\x1b]0;cut\r\n\terror\x07").endswith("\r\n\terror\x07")

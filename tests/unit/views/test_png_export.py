"""A picture has a PNG beside its SVG: nbconvert makes a PDF of it without further programs."""

from __future__ import annotations

import base64
import sys

import pytest

from labkit.views.common.display import picture_data
from labkit.views.common.raster import _plain, png_of
from labkit.views.common.svg import Drawing


def drawing() -> str:
    actual_drawing = Drawing(200, "t", "d")
    actual_drawing.rect(0, 0, 50, 40, fill="var(--panel)", stroke="var(--nosuch,#123456)")
    return actual_drawing.document(100)


def test_a_picture_is_exported_as_svg_png_and_text():
    pytest.importorskip("resvg_py")
    data = picture_data(drawing(), "a drawing")
    assert set(data) == {"image/svg+xml", "image/png", "text/plain"}
    png = base64.b64decode(data["image/png"])
    assert png.startswith(b"\x89PNG")
    assert [int.from_bytes(png[at : at + 4]) for at in (16, 20)] == [300, 150]


def test_the_png_uses_the_light_theme_colours():
    plain = _plain(drawing())
    assert "var(" not in plain
    assert 'fill="#f6f8fa"' in plain
    assert 'stroke="#123456"' in plain


def test_without_resvg_only_svg_and_text_are_exported(monkeypatch):
    monkeypatch.setitem(sys.modules, "resvg_py", None)
    assert png_of(drawing()) is None
    assert set(picture_data(drawing(), "x")) == {"image/svg+xml", "text/plain"}


def test_an_invalid_svg_gives_no_png():
    pytest.importorskip("resvg_py")
    assert png_of("<svg") is None

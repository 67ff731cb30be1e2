"""PNG rendering of SVG pictures, so that LaTeX can export a notebook to PDF."""

from __future__ import annotations

import base64
import importlib
import io
import re

_ZOOM = 1.5
_MEDIA = re.compile(r"@media[^{]*\{(?:[^{}]*\{[^}]*\})*\s*\}")
_DEFINITION = re.compile(r"(--[\w-]+)\s*:\s*([^;}]+)")
_USE = re.compile(r"var\((--[\w-]+)(?:,([^()]*))?\)")


def png_of(svg: str) -> str | None:
    """Return the picture as a base64 PNG on white, or None if resvg is missing or fails."""
    try:
        resvg = importlib.import_module("resvg_py")
    except ImportError:
        return None
    try:
        drawn = resvg.svg_to_bytes(svg_string=_plain(svg), zoom=_ZOOM, background="white")
    except ValueError:
        return None
    return base64.b64encode(_with_palette(bytes(drawn))).decode()


def _with_palette(png: bytes) -> bytes:
    """Reduce a PNG to 256 colours, which is a third of its size, if Pillow is installed."""
    try:
        pillow = importlib.import_module("PIL.Image")
    except ImportError:
        return png
    output = io.BytesIO()
    image = pillow.open(io.BytesIO(png)).convert("RGB")
    image.quantize(method=pillow.Quantize.FASTOCTREE).save(output, "PNG")
    return output.getvalue()


def _plain(svg: str) -> str:
    """Inline the light theme's colours, because resvg does not support CSS variables."""
    light = _MEDIA.sub("", svg)
    values: dict[str, str] = dict(_DEFINITION.findall(light))
    return _USE.sub(lambda match: values.get(match[1]) or str(match[2] or "none"), light)

"""The pictures of Markdown cells as data URLs, which can be shown outside their cell."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any
from urllib.parse import quote

from labkit.records.course.markup import source_of

DATA_URL = re.compile(r"data:image/(?:png|jpeg|gif|webp|bmp|svg\+xml);base64,[A-Za-z0-9+/=]+")


def pasted_pictures(cell: Mapping[str, Any]) -> dict[str, str]:
    """Return the data URL of each valid picture among a cell's attachments, by name."""
    attachments = cell.get("attachments")
    if not isinstance(attachments, dict):
        return {}
    pictures = {}
    for name, bundle in attachments.items():
        for media_type, data in bundle.items() if isinstance(bundle, dict) else ():
            text = "".join(map(str, data)) if isinstance(data, list) else str(data)
            url = f"data:{media_type};base64,{''.join(text.split())}"
            if DATA_URL.fullmatch(url):
                pictures[name] = url
    return pictures


def source_with_pictures(cell: Mapping[str, Any]) -> str:
    """Return an author's Markdown cell with its pasted pictures embedded in the text."""
    source, pictures = source_of(cell), pasted_pictures(cell)
    for name in sorted(pictures, key=len, reverse=True):  # one name may begin with another
        for spelling in (name, quote(name)):
            source = source.replace(f"attachment:{spelling}", pictures[name])
    return source

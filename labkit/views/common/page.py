"""A standalone HTML page that shows a view, or a recording of it, without a kernel (page.js)."""

from __future__ import annotations

import json
import time
from collections.abc import Sequence
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

from labkit.base.types import JsonDict
from labkit.views.common.linker import link
from labkit.views.common.style import read_css

if TYPE_CHECKING:
    from labkit.views.common.base import View


_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>{css}</style>
<main><h1>{title}</h1><div id="recording"></div><div id="view"></div>
<p id="note" role="status"></p></main>
<script type="module">
{module}
{player}
showRecording(lk_view, {pool});
</script>
</html>
"""
_MIN_SHARED_CHARACTERS = 60
_MIN_SPLIT_CHARACTERS = 600


class Scene(NamedTuple):
    """What a page shows: the snapshot `end`, as `View.snapshot` returns it.

    With `start`, the reader can play the way from there: `messages` are the view's own, each after
    its milliseconds. A scene that `waits` opens on its start, where the offered actions with the
    IDs `actions` play it too.
    """

    end: JsonDict
    caption: str = ""
    start: JsonDict | None = None
    messages: Sequence[tuple[int, JsonDict]] = ()
    waits: bool = False
    actions: Sequence[str] = ()


def page_of(name: str, view: View) -> str:
    """Return the view's current state as an HTML page, and close the view."""
    freeze = getattr(view, "end", None)
    if freeze is not None:
        freeze(f"this is how it was on {time.strftime('%Y-%m-%d at %H:%M:%S')}")
    snapshot = {"layouts": [view.saved_traits()], "replies": {}}
    view.close()
    return recording_page(name, str(view._esm), [Scene(snapshot)])


def recording_page(name: str, module: str, scenes: Sequence[Scene]) -> str:
    """Return a page for a view's ES module. Its address selects a scene, as in `page.html#2`."""
    pool = _pooled([scene._asdict() for scene in scenes])
    return _PAGE.format(
        title=escape(f"{name} · labkit"),
        css=read_css(Path(__file__).with_suffix(".css")),
        module=module.replace("export default", "const lk_view ="),
        player=link([Path(__file__).with_suffix(".js")]),
        # `</script>` or `<!--` within a text would change where the script ends.
        pool=pool.replace("<", "\\u003c"),
    )


def _pooled(root: object) -> str:
    """Return a JSON list that has each large value once, and `root` last.

    Snapshots share most of their content. `{"$": N}` stands for the list's entry N.
    """
    entries: list[str] = []
    references: dict[str, str] = {}

    def encode(value: Any) -> str:
        whole = json.dumps(value, separators=(",", ":"), default=lambda _: None)
        if len(whole) < _MIN_SHARED_CHARACTERS:
            return whole
        if whole not in references:
            entries.append(whole if len(whole) < _MIN_SPLIT_CHARACTERS else split(value, whole))
            references[whole] = f'{{"$":{len(entries) - 1}}}'
        return references[whole]

    def split(value: Any, whole: str) -> str:
        if isinstance(value, dict):
            members = [f"{json.dumps(str(key))}:{encode(item)}" for key, item in value.items()]
            return "{" + ",".join(members) + "}"
        if isinstance(value, list | tuple):
            return "[" + ",".join(map(encode, value)) + "]"
        return whole

    last = encode(root)
    return "[" + ",".join([*entries, last]) + "]"

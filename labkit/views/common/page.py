"""Export of a view as a standalone HTML page."""

from __future__ import annotations

import json
import time
from html import escape
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.views.common.style import read_css

if TYPE_CHECKING:
    from labkit.views.common.base import View

__all__ = ["page_of"]

_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>{css}</style>
<main><h1>{title}</h1><div id="view"></div><p id="note" role="status"></p></main>
<script type="module">
{module}
const kept = {state};
const nothing = () => {{}};
const note = document.getElementById("note");
function send({{ type }}) {{
  if (type === "beat" || type === "gone") return;
  note.textContent = "This is a recording. That action needs a running notebook.";
  setTimeout(() => note.replaceChildren(), 5000);
}}
if (parent !== window) {{
  document.body.className = "embedded";
  new ResizeObserver(() => parent.postMessage({{ height: document.body.offsetHeight }}, "*"))
    .observe(document.body);
}}
const model = {{ get: (name) => kept[name], set: nothing, save_changes: nothing, on: nothing,
  off: nothing, send }};
lk_view.render({{ model, el: document.getElementById("view") }});
</script>
</html>
"""


def page_of(name: str, view: View) -> str:
    """Return the view's current state as an HTML page, and close the view."""
    freeze = getattr(view, "end", None)
    if freeze is not None:
        freeze(f"this is how it was on {time.strftime('%Y-%m-%d at %H:%M:%S')}")
    traits = view.saved_traits()
    view.close()
    # `</script>` or `<!--` within a text would change where the script ends.
    state = json.dumps(traits, default=lambda _: None).replace("<", "\\u003c")
    module = str(view._esm).replace("export default", "const lk_view =")
    css = read_css(Path(__file__).with_suffix(".css"))
    return _PAGE.format(title=escape(f"{name} · labkit"), css=css, module=module, state=state)

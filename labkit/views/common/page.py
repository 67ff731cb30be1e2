"""Export of a view as a standalone HTML page."""

from __future__ import annotations

import json
import time
from html import escape
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from labkit.views.common.base import View

__all__ = ["page_of"]

_PAGE = """<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<title>{title}</title>
<style>
:root{{color-scheme:light dark}}
body{{margin:2vmin auto;padding:0 3vmin;max-width:170vmin;background:#fff}}
@media (prefers-color-scheme:dark){{body{{--jp-ui-font-color1:#e6edf3;--jp-ui-font-color2:#9198a1;
--jp-border-color1:#3d444d;--jp-border-color2:#3d444d;--jp-layout-color0:#111418;
--jp-layout-color1:#111418;--jp-layout-color2:#1b2027;--jp-brand-color1:#56B4E9;
background:#111418}}}}
body svg{{max-width:none!important}}
h1{{position:absolute;width:1px;height:1px;overflow:hidden;clip-path:inset(50%)}}
.lk-needs-kernel,.embedded [class$=-warn]{{display:none!important}}
body.embedded{{margin:0;padding:8px;max-width:none}}
#note{{position:fixed;bottom:8px;right:8px;margin:0;padding:6px 12px;border-radius:7px;
background:#0072B2;color:#fff;font:14px system-ui,sans-serif}}#note:empty{{padding:0}}
</style>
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
    return _PAGE.format(title=escape(f"{name} · labkit"), module=module, state=state)

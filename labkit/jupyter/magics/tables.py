"""Docker's listings as HTML tables, with the Docker CLI's output as the plain-text fallback."""

from __future__ import annotations

import re
from collections.abc import Sequence
from html import escape

from labkit.commands.surface import Table
from labkit.views.common.style import OKABE_ITO, with_style

_MONOSPACE = {"CONTAINER ID", "IMAGE ID", "ID", "COMMAND", "CREATED BY", "DIGEST", "CMD", "PID"}
_LONG = 70  # characters; beyond them a cell may have several lines
_NAME_MAX = 60  # `persistentvolume/pvc-…` has 57
_MAX_ROWS = 500
# Sorts a table when a heading is clicked. The script is embedded in the output, so it works without
# a kernel wherever HTML is not sanitized. Sizes, percentages and ages are compared by value.
_SORT = """
const button=event.target.closest('button');if(button){
const head=button.closest('th'),body=this.parentNode.tBodies[0];
const at=head.cellIndex;
const up=head.getAttribute('aria-sort')!=='ascending';
const units={b:1,kb:1e3,mb:1e6,gb:1e9,tb:1e12,kib:1024,mib:1048576,gib:1073741824,second:1,
minute:60,hour:3600,day:86400,week:604800,month:2592000,year:31536000};
const shape=/^(?:up |exited \\(\\d+\\) )?(?:about |less than )?(an?|[-\\d.]+) ?([a-z%]*)/i;
const amount=text=>{const found=shape.exec(text);if(!found)return NaN;
const unit=found[2].toLowerCase().replace(/s$/,'');
return(/^an?$/i.test(found[1])?1:parseFloat(found[1]))*(units[unit]||1);};
const key=row=>row.cells[at].textContent.trim();
const rows=[...body.rows].sort((one,other)=>{const a=key(one),b=key(other),m=amount(a),n=amount(b);
return(Number.isNaN(m)||Number.isNaN(n)||m===n?a.localeCompare(b,undefined,{numeric:true}):m-n)*(up?1:-1);});
body.append(...rows);
for(const other of head.parentNode.cells)other.removeAttribute('aria-sort');
head.setAttribute('aria-sort',up?'ascending':'descending');}
"""


# The healthy states of Kubernetes and Compose. Transitional states get the default style.
_WELL = ("running", "Running", "Ready", "Active", "Bound")
_DONE = ("Completed", "Succeeded")
_ILL = re.compile(r"Error|BackOff|OOMKilled|Evicted|Failed|InvalidImageName|NotReady|Lost|Unknown")


def table_html(table: Table) -> str:
    """Return a table as HTML. Rows beyond 500 appear only in the plain text, with a note."""
    sortable = len(table.rows) > 1
    shape = "<button type='button'>{}</button>" if sortable else "{}"
    head = "".join(
        f"<th scope='col'>{shape.format(escape(title)) if title else ''}</th>"
        for title in table.columns
    )
    sorting = f' onclick="{escape(_SORT, quote=True)}"' if sortable else ""
    body = "".join(_row(table.columns, row) for row in table.rows[:_MAX_ROWS])
    kind = " lk-packets" if tuple(table.columns[-2:]) == ("LENGTH", "INFO") else ""
    html = (
        f"<div class='lk-scroll'><table class='lk-table{kind}'>"
        f"<thead{sorting}><tr>{head}</tr></thead><tbody>{body}</tbody></table></div>"
    )
    if len(table.rows) > _MAX_ROWS:
        html += f"<span class='lk-note'>and {len(table.rows) - _MAX_ROWS} more rows</span>"
    return with_style(html)


def _row(titles: Sequence[str], row: Sequence[str]) -> str:
    ready, _, desired = dict(zip(titles, row, strict=False)).get("READY", "").partition("/")
    waits = ready.isdigit() and desired.isdigit() and int(ready) < int(desired)
    return (
        "<tr>" + "".join(_cell(*cell, waits) for cell in zip(titles, row, strict=False)) + "</tr>"
    )


def _cell(title: str, text: str, waits: bool) -> str:
    if title == "STATUS":
        mark = _mark(OKABE_ITO["orange"]) if waits and text == "Running" else _dot(text)
        whole = "" if " " in text else " class='lk-word'"
        return f"<td{whole}>{mark}{escape(text)}</td>"
    # Do not wrap names, which would be hard to read and copy; the table scrolls instead.
    is_name = len(text) <= _NAME_MAX and not {" ", ","} & set(text)
    classes = {"lk-word": is_name, "lk-mono": title in _MONOSPACE, "lk-long": len(text) > _LONG}
    kinds = [name for name, applies in classes.items() if applies]
    style = f" class='{' '.join(kinds)}'" if kinds else ""
    return f"<td{style}>{escape(text)}</td>"


def _dot(status: str) -> str:
    """Return the dot shown before a status: filled while running, otherwise hollow."""
    if "(unhealthy)" in status:
        colour, filled = "vermillion", True
    elif status.startswith("Up"):
        waits = "(Paused)" in status or "(health: starting)" in status
        colour, filled = ("orange", False) if waits else ("green", True)
    elif status in _WELL:
        colour, filled = "green", True
    elif status in _DONE:
        return _mark("#888888")
    elif _ILL.search(status):
        colour, filled = "vermillion", True
    elif status == "dead":
        colour, filled = "vermillion", False
    elif status.startswith("Restarting"):
        colour, filled = "orange", True
    elif status.startswith("Exited"):
        return _mark("#888888" if status.startswith("Exited (0)") else OKABE_ITO["vermillion"])
    else:
        colour, filled = "blue", False
    return _mark(OKABE_ITO[colour], filled=filled)


def _mark(colour: str, *, filled: bool = False) -> str:
    inside = colour if filled else "transparent"
    style = f"border-color:{colour};background:{inside}"
    return f"<i class='lk-dot' aria-hidden='true' style='{style}'></i>"

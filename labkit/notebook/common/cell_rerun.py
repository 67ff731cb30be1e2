"""Replacement of a cell's containers when a chapter's cell runs again.

Docker refuses a name that is in use, even by the same cell. In a chapter, each container is labeled
with its step and run, and a container from an earlier run of the same step is replaced. All other
name conflicts remain errors.
"""

from __future__ import annotations

import secrets
from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from labkit.base.errors import Conflict, NotFound

if TYPE_CHECKING:
    from labkit.client import Client

__all__ = ["CELL_LABEL", "CHAPTER_VARIABLE", "begin_step", "create_container"]


CELL_LABEL = "labkit.cell"
_CREATE = "/containers/create"
_now: list[str] = []


def begin_step(step: str | None, *, renews: bool = True) -> None:
    """Attribute new containers to `step`, or to no step if it is None.

    With `renews` false, as for a step that only restores state, existing containers are kept.
    """
    _now[:] = [] if step is None else [f"{step}/{secrets.token_hex(4) if renews else ''}"]


def create_container(client: Client, arguments: Mapping[str, Any]) -> Any:
    """Create a container, first removing one of the same name from an earlier run of this step."""
    if not _now:
        return client.request("POST", _CREATE, **arguments)
    body = arguments["json"]
    labels = {**(body.get("Labels") or {}), CELL_LABEL: _now[0]}
    labelled = {**arguments, "json": {**body, "Labels": labels}}
    try:
        return client.request("POST", _CREATE, **labelled)
    except Conflict:
        name = str((arguments.get("query") or {}).get("name") or "")
        if not name or not _is_left_from_an_earlier_run(client, name):
            raise
    client.request("DELETE", f"/containers/{name}", query={"force": True, "v": True})
    _say(f"replaced the container {name} from an earlier run of this cell")
    return client.request("POST", _CREATE, **labelled)


def _is_left_from_an_earlier_run(client: Client, name: str) -> bool:
    try:
        container = client.request("GET", f"/containers/{name}/json").json()
    except NotFound:
        return False
    made_by = str((container["Config"].get("Labels") or {}).get(CELL_LABEL, ""))
    step, _, run = _now[0].partition("/")
    return bool(run) and made_by != _now[0] and made_by.partition("/")[0] == step


def _say(text: str) -> None:
    from html import escape

    from labkit.base.sanitize import for_terminal
    from labkit.notebook.common.output import show
    from labkit.notebook.common.style import note_html

    escaped = for_terminal(text)
    show(escaped, note_html(escape(escaped)))


CHAPTER_VARIABLE = "LABKIT_CHAPTER"

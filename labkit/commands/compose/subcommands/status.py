"""The `events`, `stats` and `version` commands."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from labkit.commands.compose import labels
from labkit.commands.docker.container.logs import timestamp

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


def events(call: ComposeCall) -> int:
    """Stream the events of the project's containers."""
    flags = call.flags
    _, name = call.project_or_name()
    filters = {**labels.member_filter(name), "type": {"container": True}}
    query = {
        "since": timestamp(flags["since"], flag="since"),
        "until": timestamp(flags["until"], flag="until"),
        "filters": filters,
    }
    for event in call.client.stream("GET", "/events", query=query):
        attributes = dict((event.get("Actor") or {}).get("Attributes") or {})
        service = attributes.get(labels.SERVICE, "")
        if attributes.get(labels.ONE_OFF) == "True" or (call.args and service not in call.args):
            continue
        call.surface.out(_event_line(event, service, attributes, as_json=flags["json"]))
    return 0


def _event_line(event: Any, service: str, attributes: dict[str, str], *, as_json: bool) -> str:
    from datetime import datetime

    visible = {
        key: value
        for key, value in sorted(attributes.items())
        if not key.startswith("com.docker.compose.")
    }
    nanoseconds = int(event.get("timeNano") or 0)
    event_time = datetime.fromtimestamp(nanoseconds / 1e9).astimezone()
    container_id = (event.get("Actor") or {}).get("ID", "")
    if as_json:
        record = {
            "action": event.get("Action"),
            "attributes": visible,
            "id": container_id,
            "service": service,
            "time": event_time.isoformat(),
            "type": "container",
        }
        return json.dumps(record, separators=(",", ":"), ensure_ascii=False) + "\n"
    details = ", ".join(f"{key}={value}" for key, value in visible.items())
    stamp = event_time.strftime("%Y-%m-%d %H:%M:%S.%f")
    return f"{stamp} container {event.get('Action')} {container_id} ({details})\n"


def stats(call: ComposeCall) -> int:
    """Show the resource usage of the project's containers."""
    flags = call.flags
    _, _, containers = call.containers(call.args[:1])
    names = [container.name for container in containers if container.is_up or flags["all"]]
    if not names:
        return 0
    args = ["stats", *(f"--{name}" for name in ("no-stream", "no-trunc") if flags[name])]
    args += ["--format", flags["format"]] if flags["format"] else []
    return call.docker(*args, *names)


def version(call: ComposeCall) -> int:
    """Print the Compose version whose behaviour is reproduced."""
    flags = call.flags
    if flags["short"]:
        call.surface.out(f"{labels.VERSION_TEXT}\n")
    elif flags["format"] == "json":
        call.surface.out(f'{{"version":"v{labels.VERSION_TEXT}"}}\n')
    else:
        call.surface.out(f"Docker Compose version v{labels.VERSION_TEXT}, labkit\n")
    return 0

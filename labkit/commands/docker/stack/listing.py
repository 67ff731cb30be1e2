"""`stack ls`, `stack ps`, `stack services`."""

from __future__ import annotations

from collections import Counter
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.commands.docker.formatter.rows import natural_sort_key
from labkit.commands.docker.stack.loader import LABEL
from labkit.commands.docker.swarm import services as swarm_services
from labkit.commands.docker.swarm import tasks as swarm_tasks
from labkit.commands.grammar.formatting import ListingFormat, show

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_VIEW = ListingFormat(
    type_name="*formatter.stackContext",
    headings={"Name": "NAME", "Services": "SERVICES"},
    table="{{.Name}}\t{{.Services}}",
)


def stacks(call: Call) -> None:
    """List stacks and how many services they have."""
    query = {"filters": {"label": {LABEL: True}}}
    stack_services = call.client.request("GET", "/services", query=query).json() or []
    counts = Counter(str(service["Spec"]["Labels"][LABEL]) for service in stack_services)
    rows = [
        {"Name": name, "Services": str(count)}
        for name, count in sorted(counts.items(), key=lambda entry: natural_sort_key(entry[0]))
    ]
    show(call.surface, _VIEW, rows, call.flags["format"])


def tasks(call: Call) -> None:
    """List the tasks of a stack."""
    if not swarm_tasks.show_tasks(call, "label", {f"{LABEL}={call.args[0]}": True}):
        raise CommandError(f"nothing found in stack: {call.args[0]}")


def services(call: Call) -> None:
    """List the services of a stack."""
    if not swarm_services.show_services(call, {f"{LABEL}={call.args[0]}": True}):
        call.surface.err(f"Nothing found in stack: {call.args[0]}\n")

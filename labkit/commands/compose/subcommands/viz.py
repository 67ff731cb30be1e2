"""`alpha viz`: the services and their dependencies as a Graphviz (dot) graph."""

from __future__ import annotations

from html import escape
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.commands.compose_file.render import image_of

if TYPE_CHECKING:
    from labkit.base.types import JsonDict
    from labkit.commands.compose.invocation import ComposeCall
    from labkit.commands.compose_file.model import Project


def viz(call: ComposeCall) -> None:
    """Print the graph; `docker compose alpha viz | dot -Tsvg` draws it."""
    flags = call.flags
    if flags["indentation-size"] < 0:
        raise CommandError(f"invalid indentation size: {flags['indentation-size']}")
    indent = (" " if flags["spaces"] else "\t") * flags["indentation-size"]
    project = call.project()
    lines = [
        f"{indent}layout=dot;",
        *(
            f'{indent}"{name}" [style="filled" label=<{_label(call, project, name)}>];'
            for name in project.services
        ),
        "",
    ]
    for name, service in project.services.items():
        lines += [f'{indent}"{name}" -> "{other}";' for other in service.get("depends_on") or ()]
    call.surface.out("\n".join([f'digraph "{project.name}" {{', *lines, "}"]) + "\n\n")


def _label(call: ComposeCall, project: Project, name: str) -> str:
    service = project.services[name]
    sections = {
        "networks": ("Networks", list(service.get("networks") or ())),
        "ports": ("Ports", [_port(port) for port in service.get("ports") or ()]),
        "image": ("Image", [image_of(project, name)]),
    }
    text = f'<font point-size="15">{escape(name)}</font>'
    for flag, (title, values) in sections.items():
        if call.flags[flag] and values:
            listed = "".join(f"<br/>{escape(value)}" for value in values)
            text += f'<font point-size="10"><br/><br/><b>{title}:</b>{listed}</font>'
    return text


def _port(port: JsonDict) -> str:
    host = f"{port['host_ip']}:" if port.get("host_ip") else ""
    details = f"{port.get('protocol') or 'tcp'}, {port.get('mode') or 'ingress'}"
    return f"{host}{port.get('published') or ''}:{port['target']} ({details})"

"""Expansion of Go templates such as `{{.Task.Slot}}` in a task's environment, hostname and
mounts.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.errors import InvalidParameter
from labkit.base.go import template as gotemplate
from labkit.base.types import Json
from labkit.cluster.swarm.objects import EMPTY, Node, Task

Render = Callable[[str, Mapping[str, Any]], str]
"""A function that renders a Go template with the given data."""


def render(text: str, data: Mapping[str, Any]) -> str:
    """Render a task's Go template; `join` takes the separator first. Raises InvalidParameter."""
    try:
        return gotemplate.render(
            text,
            data,
            functions={"join": lambda separator, *texts: separator.join(texts)},
            signatures={"join": (("string", "string"), True)},
        )
    except (gotemplate.TemplateError, gotemplate.TemplateSyntaxError) as error:
        raise InvalidParameter(str(error)) from None


def expand(task: Task, node: Node | None, render: Render) -> Json:
    """Return the task's spec with its templates expanded. Raises the errors of `render`."""
    container = task.spec.get("ContainerSpec") or EMPTY
    data = _data(task, node)

    def fill(text: Any) -> Any:
        return render(text, data) if isinstance(text, str) and "{{" in text else text

    changes: dict[str, Any] = {}
    if container.get("Hostname"):
        changes["Hostname"] = fill(container["Hostname"])
    if container.get("Env"):
        changes["Env"] = [_variable(variable, fill) for variable in container["Env"]]
    if container.get("Mounts"):
        changes["Mounts"] = [_mount(mount, fill) for mount in container["Mounts"]]
    if all(container[name] == value for name, value in changes.items()):
        return task.spec
    return {**task.spec, "ContainerSpec": {**container, **changes}}


def _data(task: Task, node: Node | None) -> Json:
    description = node.description if node is not None else EMPTY
    platform = description.get("Platform") or EMPTY
    return {
        "Service": {
            "ID": task.service_id,
            "Name": task.service_name,
            "Labels": gotemplate.GoMap(task.service_labels),
        },
        "Node": {
            "ID": task.node_id,
            "Hostname": description.get("Hostname", ""),
            "Platform": {
                "Architecture": platform.get("Architecture", ""),
                "OS": platform.get("OS", ""),
            },
        },
        "Task": {
            "ID": task.id,
            "Name": task.name,
            "Slot": str(task.api_slot or task.node_id),
        },
    }


def _variable(text: str, fill: Callable[[Any], Any]) -> str:
    name, equals, value = text.partition("=")
    return f"{name}{equals}{fill(value)}"


def _mount(mount: Json, fill: Callable[[Any], Any]) -> Json:
    filled = dict(mount)
    for name in ("Source", "Target"):
        if filled.get(name):
            filled[name] = fill(filled[name])
    options = filled.get("VolumeOptions")
    if options:
        options = dict(options)
        if options.get("Labels"):
            options["Labels"] = {name: fill(value) for name, value in options["Labels"].items()}
        driver = options.get("DriverConfig")
        if driver and driver.get("Options"):
            filled_options = {name: fill(value) for name, value in driver["Options"].items()}
            options["DriverConfig"] = {**driver, "Options": filled_options}
        filled["VolumeOptions"] = options
    return filled

"""The `kubectl describe` command."""

from __future__ import annotations

from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.advice.kube_objects import hint_after_describe
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.options import FILES, SELECTOR
from labkit.commands.kubectl.printers.formats import escaped
from labkit.commands.kubectl.resources import requested_paths

COMMANDS = (
    Command(
        "describe",
        "TYPE [NAME...] [flags]",
        "Show the details and events of objects",
        "cmd.describe:describe",
        flags=SELECTOR
        + FILES
        + """\
-A, --all-namespaces | Include objects from all namespaces
    --show-events    | Include the object's events (default true)
""",
    ),
)


def describe(call: Call) -> int:
    """Run `kubectl describe`."""
    from labkit.commands.kubectl.describe import describe as text_of
    from labkit.commands.kubectl.listings import Listings

    described: list[tuple[Kind, JsonDict]] = []
    for kind, namespace, name in requested_paths(call):
        if name:
            objects = _by_name_or_prefix(call, kind, namespace, name)
        else:
            objects = call.client.get(kind.path(namespace), **call.selectors)["items"]
        type_meta = {"apiVersion": kind.api_version, "kind": kind.kind}
        described += [(kind, {**type_meta, **value}) for value in objects]
    with_events = call.flags["show-events"]
    ask = Listings(call.client.get)
    texts = [text_of(ask, kind.full, value, with_events=with_events) for kind, value in described]
    if not texts:
        call.warn(f"No resources found in {call.namespace} namespace.")
    call.surface.out(escaped("\n\n".join(texts)))
    any(hint_after_describe(call, *pair, text) for pair, text in zip(described, texts, strict=True))
    return 0


def _by_name_or_prefix(call: Call, kind: Kind, namespace: str, name: str) -> list[JsonDict]:
    """Fetch the named object, or else those whose names start with `name`. Raises KubeError."""
    try:
        return [call.client.get(kind.path(namespace, name))]
    except KubeError as error:
        is_type_and_name = len(call.args) == 2 and "/" not in call.args[0]
        if error.code != 404 or not is_type_and_name:
            raise
        items = call.client.get(kind.path(namespace))["items"]
        if matches := [item for item in items if item["metadata"]["name"].startswith(name)]:
            return matches
        raise

"""Helpers for the commands that generate an object from flags and create it."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi.three_way_merge import last_applied
from labkit.base.types import JsonDict
from labkit.client.kube_api import KubeError
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import kind_without_discovery
from labkit.commands.kubectl.dry_run import DryRun
from labkit.commands.kubectl.printers.formats import format_object, is_object_format

_MANAGER = "kubectl-create"


def create_object(
    call: Call, value: JsonDict, doing: str = "", manager: str = _MANAGER, verb: str = "created"
) -> JsonDict:
    """Create an object and print the result; `doing` is the prefix of an error message."""
    metadata, dry = value.get("metadata") or {}, call.dry_run
    is_offline = dry is DryRun.CLIENT and not call.flags.get("filename")
    kind = kind_without_discovery(value) if is_offline else call.kinds.of(value)
    if dry is DryRun.CLIENT:
        if kind.namespaced and call.flags.given("namespace"):
            value = {
                **value,
                "metadata": {**metadata, "namespace": call.namespace_for(kind, value)},
            }
        return _print_created(call, value, kind.result_name(value), verb + dry.suffix)
    namespace = call.namespace_for(kind, value)
    if kind.namespaced:
        value = {**value, "metadata": {**metadata, "namespace": namespace}}
    if call.flags.get("save-config"):
        value = last_applied(value)
    validation = {"true": "Strict", "false": "Ignore"}.get(call.flags["validate"], "")
    validation = validation or (call.flags["validate"] or "strict").capitalize()
    try:
        created: JsonDict = call.write(
            "POST",
            kind.path(namespace),
            value,
            manager=call.flags["field-manager"] or manager,
            fieldValidation=validation,
        )
    except KubeError as error:
        if doing.startswith("error:"):
            colon = "" if value["kind"] == "Secret" else ":"  # matches kubectl's message
            raise CommandError(f"{doing}{colon} {error.said}") from None
        raise CommandError(error.sentence(doing), hint=error.hint) from None
    return _print_created(call, created, kind.result_name(created), verb + dry.suffix)


def _print_created(call: Call, value: JsonDict, name: str, verb: str) -> JsonDict:
    if is_object_format(call.flags["output"]):
        metadata = {k: v for k, v in (value.get("metadata") or {}).items() if k != "managedFields"}
        call.print_object(
            format_object(call.flags["output"], {**value, "metadata": metadata}, [name])
        )
    else:
        call.out(f"{name} {verb}")
    return value


def required_flag(call: Call, flag: str) -> Any:
    if not call.flags[flag]:
        raise CommandError(f'error: required flag(s) "{flag}" not set')
    return call.flags[flag]


def parse_port(text: str) -> int:
    if not text.isdecimal():
        raise CommandError(f'error: invalid port "{text}": it must be a number, such as 80')
    return int(text)


def container_spec(name: str, image: str, command: list[str] | None, **fields: Any) -> JsonDict:
    container = {"name": name, "image": image, "resources": {}, **fields}
    return container | ({"command": command} if command else {})


def service_body(name: str, selector: JsonDict, ports: list[JsonDict], **spec: Any) -> JsonDict:
    return {
        "apiVersion": "v1",
        "kind": "Service",
        "metadata": {"name": name},
        "spec": {"ports": ports, "selector": selector, **spec},
        "status": {"loadBalancer": {}},
    }


def parse_resource_list(text: str) -> dict[str, str]:
    pairs = {}
    for pair in text.split(",") if text else ():
        name, equals, value = pair.partition("=")
        if not equals:
            raise CommandError(
                f"error: invalid argument syntax {pair}, expected <resource>=<value>"
            )
        pairs[name.strip()] = value.strip()
    return pairs


def new_object(api: str, kind: str, name: str) -> JsonDict:
    metadata = {"name": name}
    return {"apiVersion": api, "kind": kind, "metadata": metadata}


def parse_labels(text: str) -> dict[str, str]:
    """Parse `KEY=VALUE,…`. Raises CommandError."""
    specs = [spec for spec in text.split(",") if spec]
    if not all("=" in spec for spec in specs):
        raise CommandError(f"error: unexpected label spec: {text}", hint="KEY=VALUE,…")
    return dict(spec.split("=", 1) for spec in specs)

"""The `kubectl wait` command: wait for a condition, a field value, creation or deletion."""

from __future__ import annotations

import time
from typing import Any

from labkit.base.errors import CommandError
from labkit.base.kubeapi.conditions import conditions_of
from labkit.client.kube_api import KubeError
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.discovery import Kind
from labkit.commands.kubectl.manifests import each_manifest
from labkit.commands.kubectl.options import FILES, SELECTOR
from labkit.commands.kubectl.printers.jsonpath import format_value, relaxed, select

COMMANDS = (
    Command(
        "wait",
        "TYPE/NAME --for=condition=Ready",
        "Wait until objects meet a condition",
        "cmd.wait:wait",
        flags=SELECTOR
        + FILES
        + """\
    --for string       | What to wait for: condition=NAME, delete, create or jsonpath=…=VALUE
    --timeout duration | The longest time to wait; 30s if not set
-A, --all-namespaces   | Include objects from all namespaces
    --field-selector string | Filter by field, such as status.phase=Running
    --all              | Select all objects of the given type in the namespace
""",
    ),
)

_DEFAULT_TIMEOUT_S = 30.0
_WORKLOADS = ("pods", "deployments", "replicasets", "statefulsets", "daemonsets", "jobs")
_POLL_INTERVAL_S = 0.2


def _is_condition_met(condition: str, value: Any) -> bool:
    """Return whether an object (None if it does not exist) satisfies the `--for` condition."""
    mode, _, rest = condition.partition("=")
    if mode == "delete":
        return value is None
    if value is None:
        return False
    if mode == "create":
        return True
    if mode == "condition":
        name, _, state = rest.partition("=")
        conditions = conditions_of(value.get("status"))
        return any(
            candidate["type"].lower() == name.lower()
            and candidate["status"].lower() == (state or "true").lower()
            for candidate in conditions
        )
    if mode == "jsonpath":
        path, closing, text = rest.partition("}=")
        candidates = select(relaxed(path + "}" if closing else path)[1:-1], value, value)
        return (
            any(format_value(candidate) == text.strip("'\"") for candidate in candidates)
            if closing
            else bool(candidates)
        )
    raise CommandError(f'error: unrecognized condition: "{condition}"')


def _target(kind: Kind, value: Any) -> tuple[Kind, str, str]:
    return kind, value["metadata"].get("namespace", ""), value["metadata"]["name"]


def wait(call: Call) -> int:
    """Run `kubectl wait`."""
    condition, timeout_ns = call.flags["for"], call.flags["timeout"]
    if not condition:
        raise CommandError("error: you must specify --for")
    deadline = time.monotonic() + (
        timeout_ns / 1e9 if call.flags.given("timeout") else _DEFAULT_TIMEOUT_S
    )
    targets: list[tuple[Kind, str, str]] = []
    if call.flags["filename"] or call.flags["kustomize"]:
        targets += [_target(kind, value) for _, kind, _, value in each_manifest(call)]
    for kind, name in call.kinds.parse_references(call.args):
        namespace = call.search_namespace(kind, name)
        if name:
            targets.append((kind, namespace, name))
            continue
        call.require_all_or_selector()
        objects = call.client.get(kind.path(namespace), **call.selectors)["items"]
        targets += [_target(kind, obj) for obj in objects]
    if not targets and not condition.startswith("delete"):
        raise CommandError("error: no matching resources found")
    for kind, namespace, name in targets:
        while True:
            value = None
            try:
                value = call.client.get(kind.path(namespace, name))
            except KubeError as error:
                if error.code != 404:
                    raise
                if condition.partition("=")[0] not in ("delete", "create"):
                    raise
            if _is_condition_met(condition, value):
                break
            if kind.plural in _WORKLOADS and condition not in ("create", "delete"):
                call.require_runnable_pods()
            if time.monotonic() > deadline:
                raise CommandError(
                    f"error: timed out waiting for the condition on {kind.plural}/{name}"
                )
            time.sleep(_POLL_INTERVAL_S)

        call.out(f"{kind.display_name(name)} condition met")
    return 0

"""The `kubectl create quota`, `poddisruptionbudget` and `priorityclass` commands."""

from __future__ import annotations

from typing import Any

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.generators import (
    create_object,
    new_object,
    parse_resource_list,
    required_flag,
)
from labkit.commands.kubectl.options import AT_LEAST_ONE, CREATE_FLAGS

COMMANDS = (
    Command(
        "create quota",
        "NAME --hard=pods=10,requests.cpu=2",
        "Create a ResourceQuota for a namespace",
        "cmd.create_policy:create_quota",
        spellings=("create resourcequota",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --hard string    | The quota's limits, such as pods=10,requests.cpu=2
    --scopes strings | Count only pods in these scopes, such as BestEffort
""",
    ),
    Command(
        "create poddisruptionbudget",
        "NAME --selector=LABELS --min-available=COUNT",
        "Limit how many pods can be evicted at once",
        "cmd.create_policy:create_disruption_budget",
        spellings=("create pdb",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --selector string        | The labels of the pods to protect, such as app=web
    --min-available string   | How many pods must stay available, such as 2 or 50%
    --max-unavailable string | How many pods may be unavailable, such as 1 or 25%
""",
    ),
    Command(
        "create priorityclass",
        "NAME --value=NUMBER",
        "Create a PriorityClass for pod scheduling",
        "cmd.create_policy:create_priority_class",
        spellings=("create pc",),
        operands=AT_LEAST_ONE,
        flags=CREATE_FLAGS
        + """\
    --value int                | The priority; pods with higher values are scheduled first
    --global-default           | Use this class for pods that do not name one
    --description string       | A note on when to use this priority class
    --preemption-policy string | Whether pods may evict others: PreemptLowerPriority or Never
""",
    ),
)


def create_quota(call: Call) -> int:
    """Run `kubectl create quota`."""
    hard, scopes = parse_resource_list(call.flags["hard"]), call.flags["scopes"]
    spec: JsonDict = ({"hard": hard} if hard else {}) | ({"scopes": scopes} if scopes else {})
    value = {**new_object("v1", "ResourceQuota", call.args[0]), "spec": spec, "status": {}}
    create_object(call, value, "error: failed to create quota")
    return 0


def _int_or_percent(text: str) -> Any:
    return int(text) if text.isdigit() else text


def create_disruption_budget(call: Call) -> int:
    """Run `kubectl create poddisruptionbudget`."""
    min_available, max_unavailable = call.flags["min-available"], call.flags["max-unavailable"]
    if bool(min_available) == bool(max_unavailable):
        raise CommandError("error: one of min-available or max-unavailable must be specified")
    labels = parse_resource_list(required_flag(call, "selector"))
    limit = (
        {"minAvailable": _int_or_percent(min_available)}
        if min_available
        else {"maxUnavailable": _int_or_percent(max_unavailable)}
    )
    value = new_object("policy/v1", "PodDisruptionBudget", call.args[0])
    value["spec"] = {**limit, "selector": {"matchLabels": labels}}
    counts = ("currentHealthy", "desiredHealthy", "disruptionsAllowed", "expectedPods")
    value["status"] = dict.fromkeys(counts, 0)
    create_object(call, value, "error: failed to create poddisruptionbudgets")
    return 0


def create_priority_class(call: Call) -> int:
    """Run `kubectl create priorityclass`."""
    flags = call.flags
    value = new_object("scheduling.k8s.io/v1", "PriorityClass", call.args[0])
    value |= {"value": flags["value"]}
    value |= {"globalDefault": True} if flags["global-default"] else {}
    value["preemptionPolicy"] = flags["preemption-policy"] or "PreemptLowerPriority"
    value |= {"description": flags["description"]} if flags["description"] else {}
    create_object(call, value, "error: failed to create priorityclass")
    return 0

"""Matching of label selectors and node selector terms."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.base.kubeapi.label_selector import matches_expressions
from labkit.base.types import Json


def selector_of(workload: Json) -> Json | None:
    """Return a workload's LabelSelector. A ReplicationController has a plain map of labels."""
    selector: Json | None = workload["spec"].get("selector")
    if selector and workload.get("kind") == "ReplicationController":
        return {"matchLabels": selector}
    return selector


def matches_node_terms(terms: Iterable[Json], node: Json) -> bool:
    """Return whether a node matches any of the node selector terms. An empty term matches
    no node.
    """
    metadata = node.get("metadata") or {}
    fields = {"metadata.name": metadata.get("name", "")}
    labels = metadata.get("labels") or {}
    for term in terms:
        expressions, field_expressions = term.get("matchExpressions"), term.get("matchFields")
        if (
            (expressions or field_expressions)
            and matches_expressions(expressions or (), labels)
            and matches_expressions(field_expressions or (), fields)
        ):
            return True
    return False

"""The two CEL rules of an HTTPRoute that beginners meet. This API server evaluates no CEL."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from labkit.base.kubeapi.gateway_api import NEEDS_PORT, REDIRECT_WITH_BACKEND
from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors


def check_http_route(errors: FieldErrors, route: Json) -> None:
    """Validate the rules of an HTTPRoute."""
    for rule_errors, rule in _objects(errors.at("spec"), "rules", route.get("spec")):
        for backend_errors, backend in _objects(rule_errors, "backendRefs", rule):
            is_service = not backend.get("group") and backend.get("kind", "Service") == "Service"
            if is_service and "port" not in backend:
                backend_errors.required("port", NEEDS_PORT)
        filters = _objects(rule_errors, "filters", rule)
        if rule.get("backendRefs") and any("requestRedirect" in entry for _, entry in filters):
            rule_errors.forbidden("backendRefs", REDIRECT_WITH_BACKEND)


def _objects(errors: FieldErrors, name: str, parent: Any) -> Iterator[tuple[FieldErrors, Json]]:
    """Yield the objects in a list field. The schema reports values of other types."""
    if isinstance(parent, dict) and isinstance(parent.get(name), list):
        for item_errors, item in errors.each(name, parent):
            if isinstance(item, dict):
                yield item_errors, item

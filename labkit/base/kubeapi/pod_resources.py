"""The requests and limits of a pod as a whole, like k8s.io/component-helpers/resource."""

from __future__ import annotations

from collections import defaultdict
from fractions import Fraction

from labkit.base.kubeapi.quantity import canonical, exact
from labkit.base.types import Json


def amounts_of(owner: Json, field: str) -> dict[str, Fraction]:
    """Return the `requests` or `limits` that a container or a pod spec sets itself."""
    quantities = (owner.get("resources") or {}).get(field) or {}
    return {name: exact(quantity) for name, quantity in quantities.items()}


def container_totals(spec: Json, field: str) -> dict[str, Fraction]:
    """Return the peak of the containers' requests or limits.

    Init containers run one at a time, beside the sidecars before them.
    """
    running: defaultdict[str, Fraction] = defaultdict(Fraction)
    peak: defaultdict[str, Fraction] = defaultdict(Fraction)
    for kind in ("initContainers", "containers"):
        for container in spec.get(kind) or ():
            keeps_running = kind == "containers" or container.get("restartPolicy") == "Always"
            for name, quantity in amounts_of(container, field).items():
                total = running[name] + quantity
                peak[name] = max(peak[name], total)
                if keeps_running:
                    running[name] = total
    return dict(peak)


def pod_totals(spec: Json, field: str) -> dict[str, Fraction]:
    """Return a pod's requests or limits: those at pod level, else those of its containers."""
    return container_totals(spec, field) | amounts_of(spec, field)


def format_amount(amount: Fraction, *, is_binary: bool) -> str:
    """Format an amount as a quantity: `500m`, or `512Mi` if `is_binary` and it is that round."""
    if amount and is_binary:
        for power, suffix in ((3, "Gi"), (2, "Mi"), (1, "Ki")):
            if amount % 1024**power == 0:
                return f"{amount // 1024**power}{suffix}"
    return canonical(f"{int(amount * 1000)}m")

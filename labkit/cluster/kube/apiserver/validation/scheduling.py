"""Validation of what the scheduler reads: nodes, affinities and topology spread."""

from __future__ import annotations

from labkit.base.types import Json
from labkit.cluster.kube.apiserver.validation import names
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors
from labkit.cluster.kube.apiserver.validation.metadata import check_requirement, check_selector

TAINT_EFFECTS = ("NoSchedule", "PreferNoSchedule", "NoExecute")
_REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
_PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"


def check_node(faults: FieldErrors, node: Json, old: Json | None) -> None:
    """Validate a Node. Every other node routes to its podCIDR through its InternalIP."""
    spec, old_spec = node.get("spec") or {}, (old or {}).get("spec") or {}
    faults.check_optional_format("spec.podCIDRs[0]", spec.get("podCIDR"), names.cidr)
    if old_spec.get("podCIDR") and spec.get("podCIDR") != old_spec["podCIDR"]:
        reason = 'node updates may not change podCIDR except from "" to valid'
        faults.forbidden("spec.podCIDRs", reason)
    for at, taint in faults.at("metadata").each("taints", spec):  # the path that Kubernetes reports
        at.check_format("key", taint.get("key", ""), names.qualified)
        if taint.get("effect"):
            at.one_of("effect", taint["effect"], TAINT_EFFECTS)
        else:
            at.required("effect")
    for at, address in faults.at("status").each("addresses", node.get("status") or {}):
        if not address.get("type"):
            at.required("type")
        elif address["type"] == "InternalIP" or not address.get("address"):
            at.check_required_format("address", address.get("address"), names.ip)


def check_placement(faults: FieldErrors, pod_spec: Json) -> None:
    """Validate the affinities and topology spread constraints of a pod."""
    for kind, affinity in (pod_spec.get("affinity") or {}).items():
        at = faults.at("affinity", kind)
        if kind != "nodeAffinity":
            for term_at, term in at.each(_REQUIRED, affinity):
                _check_pod_term(term_at, term)
        elif _REQUIRED in affinity:
            check_node_selector(at.at(_REQUIRED), affinity[_REQUIRED])
        for term_at, term in at.each(_PREFERRED, affinity):
            if not 1 <= term.get("weight", 0) <= 100:
                term_at.invalid("weight", term.get("weight", 0), "must be in the range 1-100")
            if kind == "nodeAffinity":
                _check_node_term(term_at.at("preference"), term.get("preference") or {})
            else:
                _check_pod_term(term_at.at("podAffinityTerm"), term.get("podAffinityTerm") or {})
    spreads = [
        f"{{{constraint.get('topologyKey', '')}, {constraint.get('whenUnsatisfiable', '')}}}"
        for constraint in pod_spec.get("topologySpreadConstraints") or ()
    ]
    for index, (at, constraint) in enumerate(faults.each("topologySpreadConstraints", pod_spec)):
        if spreads[index] in spreads[index + 1 :]:
            at.duplicate("{topologyKey, whenUnsatisfiable}", spreads[index])
        if constraint.get("maxSkew", 0) < 1:
            at.invalid("maxSkew", constraint.get("maxSkew", 0), "must be greater than zero")
        if not constraint.get("topologyKey"):
            at.required("topologyKey", "can not be empty")
        if constraint.get("minDomains", 1) < 1:
            at.invalid("minDomains", constraint["minDomains"], "must be greater than zero")
        if "minDomains" in constraint and constraint.get("whenUnsatisfiable") != "DoNotSchedule":
            action = constraint.get("whenUnsatisfiable", "")
            reason = f"can only use minDomains if whenUnsatisfiable=DoNotSchedule, not {action}"
            at.invalid("minDomains", constraint["minDomains"], reason)
        for field in ("nodeAffinityPolicy", "nodeTaintsPolicy"):
            at.one_of(field, constraint.get(field), ("Honor", "Ignore"))
        actions = ("DoNotSchedule", "ScheduleAnyway")
        at.one_of("whenUnsatisfiable", constraint.get("whenUnsatisfiable", ""), actions)
        check_selector(at.at("labelSelector"), constraint.get("labelSelector") or {})


def check_node_selector(faults: FieldErrors, selector: Json) -> None:
    """Validate a NodeSelector."""
    if not selector.get("nodeSelectorTerms"):
        faults.required("nodeSelectorTerms", "must have at least one node selector term")
    for at, term in faults.each("nodeSelectorTerms", selector):
        _check_node_term(at, term)
        for requirement_at, requirement in at.each("matchExpressions", term):
            for value_at, value in requirement_at.each("values", requirement):
                value_at.check_format("", value, names.label_value)


def _check_node_term(faults: FieldErrors, term: Json) -> None:
    for field in ("matchExpressions", "matchFields"):
        for at, requirement in faults.each(field, term):
            check_requirement(at, requirement, ("Gt", "Lt"))


def _check_pod_term(faults: FieldErrors, term: Json) -> None:
    for field in ("labelSelector", "namespaceSelector"):
        check_selector(faults.at(field), term.get(field) or {})
    if not term.get("topologyKey"):
        faults.required("topologyKey", "can not be empty")
    faults.check_format("topologyKey", term.get("topologyKey", ""), names.qualified)


def check_priority_class(
    faults: FieldErrors, priority_class: Json, old: Json | None = None
) -> None:
    """Validate a PriorityClass."""
    policy = priority_class.get("preemptionPolicy")
    if old is not None:
        if priority_class.get("value", 0) != old.get("value", 0):
            faults.forbidden("value", "may not be changed in an update.")
        if policy != old.get("preemptionPolicy"):
            faults.invalid("preemptionPolicy", policy, "field is immutable")
        return
    faults.one_of("preemptionPolicy", policy, ("PreemptLowerPriority", "Never"))
    is_system = priority_class["metadata"].get("name", "").startswith("system-")
    if priority_class.get("value", 0) > 1_000_000_000 and not is_system:
        faults.forbidden("value", "maximum allowed value of a user defined priority is 1000000000")

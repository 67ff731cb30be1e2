"""The names that `load` takes: NAME, or KIND/NAME with a kind as kubectl spells it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from typing import NamedTuple

from labkit.base.errors import InvalidParameter, NotFound
from labkit.base.kubeapi.gateway_api import GATEWAY_GROUP

_KINDS = {
    "deployment": ("deploy", "apps"),
    "statefulset": ("sts", "apps"),
    "daemonset": ("ds", "apps"),
    "pod": ("po", ""),
    "service": ("svc", ""),
    "httproute": ("httproute", GATEWAY_GROUP),
    "gateway": ("gtw", GATEWAY_GROUP),
    "ingress": ("ing", "networking.k8s.io"),
    "compose": ("compose", ""),
}
"""The short name and the API group of each kind."""


class SubjectName(NamedTuple):
    """What a user has named. `kind` is "" for a bare name."""

    kind: str
    name: str
    may_be_swarm: bool
    """True for `web` and `service/web`, and False for `svc/web`, which only kubectl knows."""


def _kind_of(word: str) -> str:
    """Return the kind that a word such as `svc` or `Deployments.v1.apps` means, or ""."""
    resource, _, group = word.lower().partition(".")
    for kind, (short, own_group) in _KINDS.items():
        plural = f"{kind}es" if kind.endswith("s") else f"{kind}s"
        if resource in (short, kind, plural) and group in ("", own_group, f"v1.{own_group}"):
            return kind
    return ""


def parse_name(text: str) -> SubjectName:
    """Parse the operand of `load`. Raises InvalidParameter."""
    word, slash, name = text.rpartition("/")
    kind = _kind_of(word)
    if slash and not kind:
        raise InvalidParameter(
            f"cannot test {text}: the kind must be one of {', '.join(_KINDS)}",
            hint="write deployment/NAME or service/NAME; a path follows --path, and a command --",
        )
    if not name:
        raise InvalidParameter("no service was given to send requests to", hint="%lab load web")
    return SubjectName(kind, name, word in ("", "service"))


def resolve_aims(words: Sequence[str], workloads: Collection[str]) -> list[str]:
    """Return the workloads that `--aim` names, each once. Raises LabkitError."""
    aims: list[str] = []
    for word in words:
        named = parse_name(word)
        matches = [name for name in workloads if word == "all" or _is_named(name, named)]
        if not matches:
            raise NotFound(
                f"--aim: the application has no workload {word}",
                hint=f"write all, or some of {', '.join(workloads)}",
            )
        if len(matches) > 1 and word != "all":
            raise InvalidParameter(f"--aim: {word} is ambiguous", hint=" or ".join(matches))
        aims += matches
    return list(dict.fromkeys(aims))


def _is_named(workload: str, named: SubjectName) -> bool:
    kind, _, name = workload.rpartition("/")
    is_of_kind = named.kind in ("", kind) or (named.may_be_swarm and not kind)
    return is_of_kind and name == named.name

"""The names that `load` takes: NAME, or KIND/NAME with a kind as kubectl spells it."""

from __future__ import annotations

from typing import Literal, NamedTuple

from labkit.base.errors import InvalidParameter

Kind = Literal["", "deployment", "service"]


class SubjectName(NamedTuple):
    """What a user has named. `kind` is "" for a bare name."""

    kind: Kind
    name: str
    may_be_swarm: bool
    """True for `web` and `service/web`, and False for `svc/web`, which only kubectl knows."""


def _kind_of(word: str) -> Kind:
    """Return the kind that a word such as `svc` or `Deployments.v1.apps` means, or ""."""
    resource, _, group = word.lower().partition(".")
    if resource in ("deploy", "deployment", "deployments") and group in ("", "apps", "v1.apps"):
        return "deployment"
    if resource in ("svc", "service", "services") and group in ("", "v1."):
        return "service"
    return ""


def parse_name(text: str) -> SubjectName:
    """Parse the operand of `load`. Raises InvalidParameter."""
    word, slash, name = text.rpartition("/")
    kind = _kind_of(word)
    if slash and not kind:
        raise InvalidParameter(
            f"cannot send requests to {text}: load tests a Deployment or a Swarm service",
            hint="write deployment/NAME or service/NAME; a path follows --path, and a command --",
        )
    if not name:
        raise InvalidParameter("no service was given to send requests to", hint="%lab load web")
    return SubjectName(kind, name, word in ("", "service"))

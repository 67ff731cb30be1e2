"""What to do about the API server's refusals, whether a user or a controller has got them."""

from __future__ import annotations

import re

from labkit.client.diagnosis.patterns import first_match

_REFUSALS = (
    (
        r"exceeded quota: ([^\s,]+)",
        "`kubectl describe quota {0}`: compare the limits with the current usage",
    ),
    (
        r"(?:minimum|maximum) \S+ usage per \w+ is",
        "`kubectl describe limitrange`: the minimum and maximum for each container",
    ),
    (
        r"violate the pod's disruption budget",
        "`kubectl get pdb`: ALLOWED DISRUPTIONS is the number of pods that may be evicted now",
    ),
    (
        r"must be logged in to the server",
        (
            "this user’s certificate or token has expired or belongs to another cluster: `kubectl "
            "config view --minify` shows the user; `%lab kube start` renews the lab owner’s "
            "certificate"
        ),
    ),
    (
        r"database space exceeded",
        (
            "the disk is full: `%host df -h` shows the free space, and `%docker system df` what "
            "takes it"
        ),
    ),
)


def explain_refusal(message: str) -> str | None:
    """Return the next step after a message of the API server, or None if it needs none."""
    return first_match(_REFUSALS, message)


def explain_millibytes(quantity: str) -> str | None:
    """Explain an amount of memory that is written as for Docker."""
    if not re.fullmatch(r"\d+m", quantity):
        return None
    return f"in Kubernetes, m means thousandths, here of a byte: write `{quantity[:-1]}Mi`"

"""The comparison of a walk with a real attempt. Where they disagree, the attempt is right."""

from __future__ import annotations

from labkit.base.network.socket_probe import TIMEOUT_S, Attempt
from labkit.client.diagnosis.model import Diagnosis, Hop

ATTEMPT = "attempt"
_TEXTS = {
    "unresolved": "the DNS server has no address for the name",
    "no-dns": "the DNS server did not answer",
    "outside": "not tried, because it would leave the lab",
    "refused": "{} refused the connection",
    "timeout": f"{{}} did not accept the connection within {TIMEOUT_S} s",
    "unreachable": "{} is unreachable",
    "closed": "{} accepted the connection, and closed it without an answer",
    "no-tls": "{} accepted the connection, but not a TLS handshake: does it speak plain HTTP?",
    "connected": "{} accepted the connection",
    "silent": "{} sent no answer in time",
    "answered": "{} answered",
}
_LOOKUP_FAILURES = ("unresolved", "no-dns")
_FAILURES = (*_LOOKUP_FAILURES, "refused", "timeout", "unreachable", "no-tls")


def add_attempt(result: Diagnosis, attempt: Attempt, command: str) -> None:
    """Append the attempt as the last hop, and withdraw the faults that it disproves."""
    text = _TEXTS[attempt.outcome].format(attempt.address)
    result.status = attempt.status
    if attempt.status:
        text += f" with HTTP status {attempt.status}"
    if attempt.outcome == "outside":
        if not attempt.address:
            text = "not tried: neither Docker’s nor the cluster’s DNS server would get the lookup"
        result.unknown(ATTEMPT, text, command)
        return
    while (failure := result.failure) and _disproves(result, attempt, failure):
        finding = "the attempt contradicts the state that was read here; it may have just changed"
        result.hops[result.hops.index(failure)] = failure._replace(
            status="unknown", finding=finding
        )
    is_proxy_error = result.proxy == "http" and attempt.status >= 400
    is_dropped = attempt.outcome == "closed" and (failure or result.destination.scheme)
    if attempt.outcome in _FAILURES or is_dropped or (failure and is_proxy_error):
        is_explained = failure or attempt.outcome == "no-tls"
        result.fail(ATTEMPT, text if is_explained else f"{text}; no hop above shows why", command)
    elif attempt.outcome == "silent" and result.destination.protocol == "udp":
        result.unknown(ATTEMPT, "an empty datagram got neither an answer nor an error", command)
    elif attempt.outcome == "silent":
        result.unknown(ATTEMPT, text, command)
    elif is_proxy_error:
        result.unknown(ATTEMPT, f"{text}, from the application or from nginx", command)
    elif failure and failure.effect != "some":
        result.unknown(ATTEMPT, f"{text}, which the kernel or a proxy does for a server", command)
    elif attempt.status >= 400:
        result.ok(ATTEMPT, f"{text}: the server is reached, and sends this error", command)
    else:
        result.ok(ATTEMPT, text, command)


def _disproves(result: Diagnosis, attempt: Attempt, failure: Hop) -> bool:
    if failure.effect == "some":
        return False
    if attempt.outcome in _LOOKUP_FAILURES:
        return failure.effect == "connect"
    if failure.effect == "lookup":
        return True
    if attempt.outcome == "answered":
        return result.proxy != "http" or attempt.status < 400
    is_accepted = (
        attempt.outcome in ("connected", "silent") and result.destination.protocol == "tcp"
    )
    return is_accepted and not result.proxy and failure.effect != "response"


def headline(result: Diagnosis) -> str:
    """Return the conclusion, in one line."""
    failure, source, to = result.failure, result.source, result.destination
    if failure is not None:
        verb = "does not always reach" if failure.effect == "some" else "cannot reach"
        return f"{source} {verb} {to}"
    if result.hops and result.hops[-1][:2] == (ATTEMPT, "ok"):
        if result.status >= 400:
            return f"{source} reaches {to}, which answers with HTTP status {result.status}"
        return f"{source} reaches {to}"
    if result.status >= 400:
        return f"{source} gets HTTP status {result.status} from {to}"
    return f"No fault was seen from {source} to {to}, but the connection is not confirmed"

"""The annotations of ingress-nginx that the lab implements, as nginx directives. No I/O."""

from __future__ import annotations

import base64
import hashlib
import ipaddress
import re
from collections.abc import Callable, Iterator
from typing import Any, NamedTuple

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json

ANNOTATION_PREFIX = "nginx.ingress.kubernetes.io/"
_URL = r"https?://(?:[\w.:/~%?&=#+-]|\$request_uri$)+"
_NUMBER = "[0-9]{1,6}"
_FORMATS = {
    "allowlist-source-range": r"[\w.:/, ]+",
    "app-root": r"/[\w./~%-]*",
    "auth-realm": r"[\w .,:;!?'()/@-]{1,200}",
    "auth-secret": r"[\w./-]+",
    "auth-secret-type": "auth-file|auth-map",
    "auth-type": "basic",
    "canary": "true|false",
    "canary-by-cookie": r"\w{1,40}",
    "canary-by-header": r"[\w-]{1,40}",
    "canary-by-header-value": r"[\w .:/-]{1,200}",
    "canary-weight": _NUMBER,
    "canary-weight-total": "[1-9][0-9]{0,5}",
    "denylist-source-range": r"[\w.:/, ]+",
    "force-ssl-redirect": "true|false",
    "permanent-redirect": _URL,
    "proxy-body-size": "[0-9]{1,9}[kKmMgG]?",
    "proxy-connect-timeout": _NUMBER,
    "proxy-read-timeout": _NUMBER,
    "proxy-send-timeout": _NUMBER,
    "temporal-redirect": _URL,
    "whitelist-source-range": r"[\w.:/, ]+",
}
"""The valid values of each annotation. None can end a token in nginx's syntax."""
IMPLEMENTED_ANNOTATIONS = frozenset({*_FORMATS, "rewrite-target", "ssl-redirect", "use-regex"})
_OTHER_AUTHENTICATION = ("auth-tls-secret", "auth-url")
_DIRECTIVES = {
    "force-ssl-redirect": "if ($scheme = http) {{ return 308 https://$host$request_uri; }}",
    "app-root": 'if ($uri = /) {{ return 302 "$scheme://$http_host{}"; }}',
    "permanent-redirect": 'return 301 "{}";',
    "temporal-redirect": 'return 302 "{}";',
    "proxy-body-size": "client_max_body_size {};",
    "proxy-connect-timeout": "proxy_connect_timeout {}s;",
    "proxy-read-timeout": "proxy_read_timeout {}s;",
    "proxy-send-timeout": "proxy_send_timeout {}s;",
}


class LocationOptions(NamedTuple):
    """What an Ingress's annotations add to each of its locations."""

    directives: tuple[str, ...] = ()
    password_file: tuple[str, str] | None = None
    """The name and text of the htpasswd file that the directives refer to."""


class CanaryRule(NamedTuple):
    """The requests that go to a canary Ingress's backend instead of the main one."""

    share: int
    """The share of all requests, in hundredths of a percent."""
    overrides: tuple[tuple[str, bool], ...]
    """Conditions in nginx's syntax, each with whether it picks the canary. The last match wins."""


def annotation_of(ingress: Json, name: str) -> str:
    """Return an ingress-nginx annotation, or "". Raises ValueError if its value is invalid."""
    value = str(annotations_of(ingress).get(ANNOTATION_PREFIX + name) or "")
    if value and name in _FORMATS and not re.fullmatch(_FORMATS[name], value, re.ASCII):
        raise ValueError(
            f"annotation {ANNOTATION_PREFIX}{name} has the unsupported value {value!r}"
        )
    return value


def location_options_of(ingress: Json, lookup: Callable[[str], Any]) -> LocationOptions:
    """Return an Ingress's options. Raises ValueError if it cannot be served as it asks."""
    for name in _OTHER_AUTHENTICATION:
        if annotation_of(ingress, name):  # serving it without the check would expose the backend
            raise ValueError(f"annotation {ANNOTATION_PREFIX}{name} is not supported in this lab")
    directives = [
        directive.format(value)
        for name, directive in _DIRECTIVES.items()
        if (value := annotation_of(ingress, name)) not in ("", "false")
    ]
    directives += _access_rules(ingress)
    if not annotation_of(ingress, "auth-type"):
        return LocationOptions(tuple(directives))
    passwords = _passwords(ingress, lookup)
    file_name = f"{hashlib.sha256(passwords.encode()).hexdigest()[:16]}.passwd"
    realm = annotation_of(ingress, "auth-realm")
    realm = "Authentication Required" if realm in ("", "off") else realm  # `off` would disable it
    directives += (f'auth_basic "{realm}";', f"auth_basic_user_file {file_name};")
    return LocationOptions(tuple(directives), (file_name, passwords))


def _access_rules(ingress: Json) -> Iterator[str]:
    denied = annotation_of(ingress, "denylist-source-range")
    allowed = annotation_of(ingress, "allowlist-source-range") or annotation_of(
        ingress, "whitelist-source-range"
    )
    for directive, ranges in (("deny", denied), ("allow", allowed)):
        for text in ranges.split(",") if ranges else ():
            yield f"{directive} {ipaddress.ip_network(text.strip(), strict=False)};"
    if allowed:
        yield "deny all;"


def _passwords(ingress: Json, lookup: Callable[[str], Any]) -> str:
    namespace = ingress["metadata"]["namespace"]
    name = annotation_of(ingress, "auth-secret").removeprefix(f"{namespace}/")
    secret = lookup(f"secrets/{namespace}/{name}")
    if secret is None:
        raise ValueError(f'auth-secret: secret "{name}" does not exist in namespace {namespace}')
    texts = {
        key: base64.b64decode(data).decode(errors="replace")
        for key, data in (secret.get("data") or {}).items()
    }
    if annotation_of(ingress, "auth-secret-type") == "auth-map":
        return "".join(f"{user}:{password.strip()}\n" for user, password in sorted(texts.items()))
    if "auth" not in texts:
        raise ValueError(f'auth-secret: secret "{name}" has no key "auth"')
    return texts["auth"]


def canary_rule_of(ingress: Json) -> CanaryRule:
    """Return the rule of a canary Ingress. Raises ValueError."""
    weight = int(annotation_of(ingress, "canary-weight") or 0)
    total = int(annotation_of(ingress, "canary-weight-total") or 100)
    overrides = []
    if cookie := annotation_of(ingress, "canary-by-cookie"):
        overrides += [(f"$cookie_{cookie} = always", True), (f"$cookie_{cookie} = never", False)]
    if header := annotation_of(ingress, "canary-by-header").lower().replace("-", "_"):
        if value := annotation_of(ingress, "canary-by-header-value"):
            overrides.append((f'$http_{header} = "{value}"', True))
        else:
            overrides += [(f"$http_{header} = always", True), (f"$http_{header} = never", False)]
    return CanaryRule(min(10_000, 10_000 * weight // total), tuple(overrides))

"""The part of nginx's configuration that serves Gateways. No I/O.

Each listener is a server. Its one plain location tests the matches in the API's order of
precedence, which nginx's own locations cannot express, and jumps to the named location of a backend
through `error_page`, which keeps the method and the body.

Text from a route reaches the file only through `_literal` and `_pattern`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from typing import Any
from urllib.parse import quote, unquote, unquote_to_bytes

from labkit.base.types import Json
from labkit.cluster.kube.gateway.attachment import Route, Server, covers
from labkit.cluster.kube.gateway.rules import Backend, Match, Rule
from labkit.cluster.kube.ingress.nginx import CONFIG_DIR, PROXY_HEADERS, upstream_block

_VARIABLES = """\
    geo $dollar { default "$"; }
    geo $empty { default ""; }
    proxy_headers_hash_bucket_size 512;
    variables_hash_max_size 8192;
"""
_DEFAULT_PORTS = {"http": 80, "https": 443}


def gateway_files(servers: Sequence[Server]) -> tuple[str, dict[str, str]]:
    """Return the directives for nginx's `http` block, and the certificates' files by name."""
    lines, files = [_VARIABLES] if servers else [], {}
    upstreams = {
        backend.upstream: backend.addresses
        for server in servers
        for route, _ in server.routes
        for rule in route.rules
        for backend in rule.backends
        if backend.addresses
    }
    lines += [upstream_block(name, addresses) for name, addresses in sorted(upstreams.items())]
    ports = {server.listener.nginx_port: server.certificate is not None for server in servers}
    for number, server in enumerate(servers):
        listener = server.listener
        head = [_listen(listener.nginx_port, server.certificate is not None, not listener.hostname)]
        if listener.hostname:
            head.append(f"server_name {listener.hostname};")
        else:
            del ports[listener.nginx_port]
        if server.certificate is not None:
            # With a variable in its name, a certificate is loaded for each handshake. One that
            # OpenSSL refuses then fails its own listener, and not the whole configuration.
            for directive, suffix, text in zip(
                ("", "_key"), ("crt", "key"), server.certificate, strict=True
            ):
                files[f"gateway-{number}.{suffix}"] = text
                head.append(
                    f"ssl_certificate{directive} {CONFIG_DIR}/gateway-{number}.{suffix}$empty;"
                )
        splits, body = _routing(server, number)
        lines += [*(f"    {split}\n" for split in splits), _server_block([*head, *body])]
    for port, is_tls in ports.items():  # for the hosts that no listener names
        rejection = ["ssl_reject_handshake on;"] if is_tls else []
        lines.append(_server_block([_listen(port, is_tls, True), *rejection, "return 404;"]))
    return "".join(lines), files


def matching_server(servers: Sequence[Server], host: str) -> Server | None:
    """Return the server that nginx chooses for a Host header, among those of one port."""
    by_name = {server.listener.hostname: server for server in servers if server.is_served}
    names = sorted((name for name in by_name if covers(name, host)), key=len)
    return by_name.get(host, by_name[names[-1]]) if names else None


def matching_rule(server: Server, host: str, path: str) -> tuple[Route, Rule] | None:
    """Return the rule that takes a GET request without a query or further headers."""
    candidates = []
    for route, hostnames in server.routes:
        names = [name for name in hostnames if covers(name, host)]
        for rule in route.rules:
            for match in rule.matches:
                prefix = unquote(match.path)
                has_path = path == prefix or (not match.is_exact and path.startswith(f"{prefix}/"))
                if has_path and match.method in ("", "GET") and not (match.headers or match.query):
                    candidates += [(_precedence(name, match), route, rule) for name in names]
    return max(candidates, key=lambda candidate: candidate[0])[1:] if candidates else None


def _listen(port: int, is_tls: bool, is_default: bool) -> str:
    tls = " ssl http2" if is_tls else ""
    default = " default_server" if is_default else ""
    return f"listen {port}{tls}{default};"


def _server_block(directives: Sequence[str]) -> str:
    # A route cannot set a body's size, so it has no limit, and is streamed instead of stored.
    uploads = ["client_max_body_size 0;", "proxy_request_buffering off;"]
    lines = ['set $proxy_upstream_name "-";', *uploads, *directives]
    return "    server {\n" + "".join(f"        {line}\n" for line in lines) + "    }\n"


def _literal(text: str) -> str:
    """Escape a text for use between double quotes."""
    return text.replace("\\", "\\\\").replace('"', '\\"').replace("$", "${dollar}")


def _pattern(text: str | bytes) -> str:
    """Return a regular expression that matches exactly this text."""
    data = text.encode() if isinstance(text, str) else text
    return re.sub(rb"[^\w/-]", lambda match: b"\\x%02x" % match[0][0], data).decode()


def _routing(server: Server, number: int) -> tuple[list[str], list[str]]:
    """Return a server's `split_clients` directives and its locations."""
    splits, locations, tests = [], [], []
    rules = [(rule, names) for route, names in server.routes for rule in route.rules]
    for index, (rule, hostnames) in enumerate(rules):
        backends = rule.backends or [Backend(1, "")]
        names = [f"@rule{index}_{position}" for position in range(len(backends))]
        for name, backend in zip(names, backends, strict=True):
            locations.append(f"location {name} {{ {' '.join(_handling(server, rule, backend))} }}")
        target = names[0]
        if len(backends) > 1:
            target = f"$split_{number}_{index}"
            splits.append(f"split_clients $request_id {target} {{ {_shares(backends, names)} }}")
        for hostname in hostnames:
            for match in rule.matches:
                own_host = "" if hostname == server.listener.hostname else hostname
                tests.append((_precedence(hostname, match), _test(own_host, match, target)))
    tests.sort(key=lambda test: test[0], reverse=True)  # stable: among equals the first one wins
    dispatch = [
        'set $target "";',
        "error_page 418 = $target;",
        *(text for _, text in tests),
        "return 404;",
    ]
    return splits, ["location / {", *(f"    {line}" for line in dispatch), "}", *locations]


def _shares(backends: Sequence[Backend], names: Sequence[str]) -> str:
    """Return percentages for `split_clients`. The largest backend takes what rounding leaves."""
    total = sum(backend.weight for backend in backends)
    *smaller, (_, largest) = sorted(
        zip((backend.weight for backend in backends), names, strict=True)
    )
    shares = [f"{max(0.01, 100 * weight / total):.2f}% {name};" for weight, name in smaller]
    return " ".join([*shares, f"* {largest};"])


def _precedence(hostname: str, match: Match) -> tuple[Any, ...]:
    host = bool(hostname) and not hostname.startswith("*"), len(hostname)
    conditions = bool(match.method), len(match.headers), len(match.query)
    return *host, match.is_exact, len(match.path), *conditions


def _test(hostname: str, match: Match, target: str) -> str:
    """Return the directives that jump to `target` if a request meets every condition."""
    end = "\\z" if match.is_exact else "(?:/|\\z)"
    conditions = [("$uri", f"^{_pattern(unquote_to_bytes(match.path))}{end}")]
    if hostname:
        start = "." if hostname.startswith("*") else "^"
        conditions.append(("$host", f"{start}{_pattern(hostname.removeprefix('*'))}\\z"))
    if match.method:
        conditions.append(("$request_method", f"^{match.method}\\z"))
    conditions += [(_header(name), f"^{_pattern(value)}\\z") for name, value in match.headers]
    for name, value in match.query:
        forms = dict.fromkeys((value, quote(value, safe=""), value.replace(" ", "+")))
        values = "|".join(_pattern(form) for form in forms if "&" not in form and len(form) <= 400)
        conditions.append(("$args", f"(?:^|&){_pattern(name)}=(?:{values})(?:&|\\z)"))
    misses = " ".join(
        f'if ({variable} !~ "{regex}") {{ set $target ""; }}' for variable, regex in conditions
    )
    return f"set $target {target}; {misses} if ($target) {{ return 418; }}"


def _header(name: str) -> str:
    return f"$http_{name.lower().replace('-', '_')}"


def _handling(server: Server, rule: Rule, backend: Backend) -> Iterator[str]:
    """Yield the directives that answer a request which a rule sends to a backend."""
    filters = {**rule.filters, **backend.filters}
    redirect = filters.get("requestRedirect")
    if redirect is None and not backend.addresses:
        yield "return 503;" if backend.upstream else "return 500;"
        return
    url = redirect or filters.get("urlRewrite") or {}
    yield from _response_headers(filters.get("responseHeaderModifier") or {})
    checks, uri = _new_uri(url.get("path"), rule)
    yield from checks
    if redirect is not None:
        spec = server.listener.spec
        scheme = redirect.get("scheme") or spec["protocol"].lower()
        port = redirect.get("port") or _DEFAULT_PORTS.get(redirect.get("scheme", ""), spec["port"])
        suffix = "" if port == _DEFAULT_PORTS[scheme] else f":{port}"
        host = redirect.get("hostname") or "${host}"
        yield f'return {redirect.get("statusCode", 302)} "{scheme}://{host}{suffix}{uri}";'
        return
    yield from _request_headers(filters.get("requestHeaderModifier") or {}, url.get("hostname"))
    if rule.timeout_ms is not None:
        yield f"proxy_connect_timeout {min(rule.timeout_ms, 5000)}ms;"
        for phase in ("send", "read", "next_upstream"):
            yield f"proxy_{phase}_timeout {rule.timeout_ms}ms;"
    yield f'set $proxy_upstream_name "{backend.upstream}";'
    yield f'proxy_pass "http://{backend.upstream}{uri}";'


def _new_uri(path: Json | None, rule: Rule) -> tuple[list[str], str]:
    """Return the directives that compute the new path and query, and the expression for them.

    It is built from the request as it was sent, because a decoded path may hold line breaks.
    """
    if not path:
        return [], "$request_uri"
    if path["type"] != "ReplacePrefixMatch":
        return [], f"{_literal(path['replaceFullPath'] or '/')}$is_args$args"
    prefix, replacement = _pattern(rule.matches[0].path), path["replacePrefixMatch"].rstrip("/")
    directives = [
        f'if ($request_uri !~ "^{prefix}(?<rest>(?:/[^?]*)?)(?:[?]|\\z)") {{ return 400; }}',
        # With `..`, a client could leave the replacement.
        'if ($rest ~* "(?:/|%2f)(?:[.]|%2e){2}(?:/|%2f|\\z)") { return 400; }',
    ]
    if not replacement:
        directives.append('if ($rest = "") { set $rest /; }')
    return directives, f"{_literal(replacement)}$rest$is_args$args"


def _request_headers(modifier: Json, hostname: str | None) -> Iterator[str]:
    if not modifier and not hostname:
        return
    # One `proxy_set_header` in a location hides all of those above it.
    headers = {name.lower(): (name, value) for name, value in PROXY_HEADERS.items()}
    for entry in reversed(modifier.get("set") or ()):
        headers[entry["name"].lower()] = entry["name"], _literal(entry["value"])
    for index, entry in enumerate(modifier.get("add") or ()):
        name, value, variable = entry["name"], _literal(entry["value"]), f"$added_{index}"
        yield f'set {variable} "{headers.get(name.lower(), (name, _header(name)))[1]}";'
        yield f'if ({variable} != "") {{ set {variable} "{variable},"; }}'
        yield f'set {variable} "${{{variable[1:]}}}{value}";'
        headers[name.lower()] = name, variable
    headers |= {name.lower(): (name, "") for name in modifier.get("remove") or ()}
    if hostname:
        headers["host"] = "Host", hostname
    yield from (f'proxy_set_header {name} "{value}";' for name, value in headers.values())


def _response_headers(modifier: Json) -> Iterator[str]:
    replaced = modifier.get("set") or ()
    hidden = [*(modifier.get("remove") or ()), *(entry["name"] for entry in replaced)]
    yield from (f"proxy_hide_header {name};" for name in dict.fromkeys(map(str.lower, hidden)))
    for entry in (*replaced, *(modifier.get("add") or ())):
        yield f'add_header {entry["name"]} "{_literal(entry["value"])}" always;'

"""The nginx configuration for the hosts of all Ingresses. No I/O.

As in ingress-nginx, requests go directly to the pods; the Service only selects them. If a pod
refuses a connection, the request goes to the next one.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence

from labkit.cluster.kube.ingress.routes import (
    IngressBackend,
    IngressHost,
    IngressRoute,
    backends_of,
)

CONFIG_DIR = "/etc/ingress"
"""The directory of the configuration files in the pod."""
STATUS_PORT = 10254
PROXY_HEADERS = {
    "Host": "$http_host",
    "Upgrade": "$http_upgrade",
    "Connection": "$connection_upgrade",
    "X-Request-ID": "$request_id",
    "X-Real-IP": "$remote_addr",
    "X-Forwarded-For": "$remote_addr",
    "X-Forwarded-Host": "$http_host",
    "X-Forwarded-Proto": "$scheme",
}

_HEAD = """\
user nginx;
worker_processes auto;
worker_shutdown_timeout 60s;
pid /run/nginx.pid;
error_log /var/log/nginx/error.log notice;
events { worker_connections 4096; }
http {
    log_format upstreaminfo '$remote_addr - $remote_user [$time_local] "$request" $status '
        '$body_bytes_sent "$http_referer" "$http_user_agent" $request_length $request_time '
        '[$proxy_upstream_name] $upstream_addr $upstream_response_length $upstream_response_time '
        '$upstream_status $request_id';
    access_log /var/log/nginx/access.log upstreaminfo;
    server_tokens off;
    server_names_hash_bucket_size 512;
    resolver 10.96.0.10 valid=10s ipv6=off;
    client_max_body_size 1m;
    keepalive_requests 10000;
    map $http_upgrade $connection_upgrade { default upgrade; '' ''; }
    proxy_http_version 1.1;
    proxy_connect_timeout 5s;
    server {
        listen %d;
        access_log off;
        location /healthz { return 200; }
        location /nginx_status { stub_status; }
    }
"""


def configuration(
    hosts: Sequence[IngressHost], has_certificate: Iterable[str], gateways: str = ""
) -> str:
    """Return the text of nginx.conf.

    The hosts in `has_certificate` use `INDEX.crt` and `INDEX.key`, named by their index in `hosts`.
    The others use `default.crt`. `gateways` holds the directives for Gateways.
    """
    tls_hosts = set(has_certificate)
    lines = [_HEAD % STATUS_PORT]
    lines += [f"    proxy_set_header {name} {value};\n" for name, value in PROXY_HEADERS.items()]
    backends = list(backends_of(hosts))
    targets = {backend.name: backend for backend in backends if backend.addresses}
    for share in sorted({backend.canary[1].share for backend in backends if backend.canary} - {0}):
        choices = f"{share / 100:.2f}% 1; * 0;"
        lines.append(f"    split_clients $request_id $canary_{share} {{ {choices} }}\n")
    lines += [upstream_block(name, target.addresses) for name, target in sorted(targets.items())]
    for number, host in enumerate(hosts):
        lines += _server(host, str(number) if host.name in tls_hosts else "default")
    return "".join([*lines, gateways, "}\n"])


def matching_host(hosts: Sequence[IngressHost], name: str) -> IngressHost:
    """Return the host whose server nginx chooses for a Host header."""
    by_name = {host.name: host for host in hosts}
    return by_name.get(name) or by_name.get(f"*.{name.partition('.')[2]}") or by_name[""]


def matching_route(host: IngressHost, path: str) -> IngressRoute | None:
    """Return the route whose location nginx chooses: exact, by pattern, or the longest prefix."""
    routes = [route for route in host.routes if route.path]
    prefixes = [route for route in routes if not (route.is_exact or route.is_pattern)]
    matches = [route for route in routes if route.is_exact and route.path == path]
    matches += [route for route in prefixes if route.path.rstrip("/") == path]
    matches += [
        route for route in routes if route.is_pattern and re.match(route.path, path, re.IGNORECASE)
    ]
    matches += [route for route in prefixes if path.startswith(route.path.rstrip("/") + "/")]
    return matches[0] if matches else None


def upstream_block(name: str, addresses: Iterable[str]) -> str:
    """Return the `upstream` block for the pods of one Service port."""
    # A terminating pod is tried once, and then the request goes to the next pod.
    servers = "".join(f"        server {address} max_fails=0;\n" for address in addresses)
    return f"    upstream {name} {{\n{servers}        keepalive 64;\n    }}\n"


def _server(host: IngressHost, certificate: str) -> Iterator[str]:
    default = " default_server" if not host.name else ""
    name = host.name or "_"
    if name.startswith("*."):  # the wildcard matches exactly one DNS label
        name = '"~^[^.]+' + name[1:].replace(".", "\\.") + '$"'
    yield f"    server {{\n        server_name {name};\n        listen 80{default};\n"
    yield f"        listen 443 ssl http2{default};\n"
    yield f"        ssl_certificate {CONFIG_DIR}/{certificate}.crt;\n"
    yield f"        ssl_certificate_key {CONFIG_DIR}/{certificate}.key;\n"
    yield '        set $proxy_upstream_name "-";\n'
    if host.redirects:
        yield "        if ($scheme = http) { return 308 https://$host$request_uri; }\n"
    routes = [route for route in host.routes if route.path]
    exact = {route.path for route in routes if route.is_exact}
    prefixes = {route.path.rstrip("/") for route in routes
                if not (route.is_exact or route.is_pattern)}  # fmt: skip
    for route in routes:
        yield from _locations(route, exact)
    if "" not in prefixes:
        yield f"        location / {{{_proxy_directives(host.default)}}}\n"
    yield "    }\n"


def _locations(route: IngressRoute, exact: set[str]) -> Iterator[str]:
    rewrite = ""
    if route.rewrite:
        pattern = route.path if route.is_pattern else ".*"
        rewrite = f'rewrite "(?i){pattern}" {route.rewrite} break;'
    directives = _proxy_directives(route.target, rewrite)
    if route.is_pattern:
        yield f'        location ~* "^{route.path}" {{{directives}}}\n'
        return
    if route.is_exact:
        yield f'        location = "{route.path}" {{{directives}}}\n'
        return
    # `/shop` matches /shop and /shop/cart, but not /shopping.
    path = route.path.rstrip("/")
    if path and path not in exact:
        yield f'        location = "{path}" {{{directives}}}\n'
    yield f'        location "{path}/" {{{directives}}}\n'


def _proxy_directives(target: IngressBackend | None, rewrite: str = "") -> str:
    if target is None:
        return " return 404; "
    directives = list(target.options.directives)
    if target.fault or not (target.addresses or target.elsewhere):
        return f" {' '.join([*directives, 'return 503;'])} "
    directives.append(f'set $proxy_upstream_name "{target.name}";')
    upstream = target.name
    if target.elsewhere:
        directives.append(f'set $far "{target.elsewhere}";')
        upstream = "$far"
    elif target.canary is not None and target.canary[0].addresses:
        canary, rule = target.canary
        by_weight = [(f"$canary_{rule.share}", True)] if rule.share else []
        for condition, is_canary in (*by_weight, *rule.overrides):
            name = canary.name if is_canary else target.name
            directives.append(f'if ({condition}) {{ set $proxy_upstream_name "{name}"; }}')
        upstream = "$proxy_upstream_name"
    # The rewrite comes last, because `break` skips every later `set` and `if`.
    directives += (rewrite, f"proxy_pass http://{upstream};")
    return f" {' '.join(filter(None, directives))} "

"""Settings with which some clients fail although the path works: a proxy and a search domain."""

from __future__ import annotations

import re
from collections.abc import Mapping

from labkit.base.variables import ENVIRONMENT
from labkit.client.diagnosis.docker_facts import Container, Engines
from labkit.client.diagnosis.model import Diagnosis, listed


def check_container_settings(result: Diagnosis, engines: Engines, source: Container) -> None:
    """Add what a container has inherited from the machine and from Docker's configuration."""
    client, host = engines.server(source), result.destination.host
    if client.sockets and client.sockets.search and "." not in host:
        caveat = (
            f"; BusyBox’s nslookup tries only the search domain {listed(client.sockets.search)}, "
            f"unless you write `{host}.`"
        )
        for position, hop in enumerate(result.hops):
            if (hop.name, hop.status) == ("name", "ok"):
                result.hops[position] = hop._replace(finding=hop.finding + caveat)
    if not _has_outside_proxy(result, engines, source.variables):
        return
    command = f"{client.shell} printenv http_proxy no_proxy"
    wget = "BusyBox’s wget ignores no_proxy, and needs `-Y off`"
    if _is_exempt(host, source.variables):
        result.unknown("proxy", f"http_proxy is set, and no_proxy exempts {host}. {wget}", command)
        return
    finding = (
        f"{client.name} has http_proxy, so most HTTP clients ask that proxy for {host}. Add {host} "
        f"to no_proxy, or to `noProxy` if `proxies` in ~/.docker/config.json sets it. {wget}"
    )
    if result.destination.scheme:
        result.fail("proxy", finding, command, "some")
    else:  # the port may not be for HTTP
        result.unknown("proxy", finding, command)


def check_shell_settings(result: Diagnosis, engines: Engines) -> None:
    """Add the proxy of this process, which curl uses even for localhost, unlike a browser."""
    host = result.destination.host
    if _has_outside_proxy(result, engines, ENVIRONMENT) and not _is_exempt(host, ENVIRONMENT):
        finding = f"http_proxy is set, so curl asks that proxy for {host}: add {host} to no_proxy"
        result.unknown("proxy", finding, "printenv http_proxy no_proxy")


def _has_outside_proxy(result: Diagnosis, engines: Engines, variables: Mapping[str, str]) -> bool:
    """Return whether an HTTP request on a working path in the lab would go to another place."""
    to, proxy = result.destination, variables.get("http_proxy")
    may_be_http = to.port and to.protocol == "tcp" and to.scheme != "https"
    if not (proxy and may_be_http and result.probe) or result.failure:
        return False
    return re.sub(r".*(@|://)|[:/].*", "", proxy) not in engines.names


def _is_exempt(host: str, variables: Mapping[str, str]) -> bool:
    entries = (variables.get("no_proxy") or variables.get("NO_PROXY", "")).lower().split(",")
    return entries == ["*"] or any(f".{host}".endswith(f".{name.strip(' .')}") for name in entries)

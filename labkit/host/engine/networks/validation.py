"""Validation of POST /networks/create, with Docker's messages, before anything is created."""

from __future__ import annotations

import re
import time
from collections.abc import Mapping
from typing import Any

from labkit.base.dockerapi.ids import new_id
from labkit.base.errors import Conflict, Forbidden, InvalidParameter, NotFound, Unsupported
from labkit.host.engine.networks.model import BUILT_IN, Network
from labkit.host.network.ipam import Pool, parse_pools

_NETWORK_OPTIONS = frozenset(
    f"com.docker.network.{name}"
    for name in (
        *("driver.mtu", "bridge.name", "bridge.enable_icc", "bridge.enable_ip_masquerade"),
        *("bridge.default_bridge", "bridge.host_binding_ipv4", "bridge.inhibit_ipv4"),
        "container_iface_prefix",
    )
)


_DEFAULT_OPTIONS = frozenset(
    (f"com.docker.network.bridge.gateway_mode_ipv{version}", mode)
    for version in (4, 6)
    for mode in ("nat", "isolated")
)


def unsupported_options(network: Network) -> list[str]:
    """Return a warning for each unsupported driver option and IPAM option of a network."""
    supported = {*_NETWORK_OPTIONS, "parent", f"{network.driver}_mode"}
    warnings = [
        "the option encrypted has an effect only on an overlay network (-d overlay)"
        if name == "encrypted"
        else f"the option {name} has no effect in a lab"
        for name, value in network.options.items()
        if name not in supported and (name, value) not in _DEFAULT_OPTIONS
    ]
    return [
        *warnings,
        *(f"the IPAM option {name} has no effect" for name in network.ipam_options or ()),
    ]


DRIVERS = ("bridge", "host", "ipvlan", "macvlan", "null")

_INTERFACE = re.compile(r"[a-zA-Z0-9_.:-]{1,15}\Z")
_BOOLEANS = (
    "com.docker.network.bridge.enable_icc",
    "com.docker.network.bridge.enable_ip_masquerade",
    "com.docker.network.bridge.default_bridge",
    "com.docker.network.bridge.inhibit_ipv4",
)
_GATEWAY_MODES = ("", "nat", "nat-unprotected", "routed", "isolated")


def _string_map(body: Mapping[str, Any], field: str) -> dict[str, str]:
    value = body.get(field) or {}
    if not isinstance(value, Mapping) or not all(isinstance(v, str) for v in value.values()):
        raise InvalidParameter(f"invalid JSON: {field} must be an object of strings")
    return dict(value)


def _flag(body: Mapping[str, Any], field: str, *, default: bool = False) -> bool:
    value = body.get(field)
    if value is None:
        return default
    if not isinstance(value, bool):
        raise InvalidParameter(f"invalid JSON: {field} must be true or false")
    return value


def _name(body: Mapping[str, Any]) -> str:
    name = body.get("Name") or ""
    if not isinstance(name, str) or not name.strip():
        raise InvalidParameter("network name cannot be empty")
    if not name.isprintable():
        raise InvalidParameter(f"invalid network name: {name!r} contains a control character")
    if name in (*BUILT_IN, "default"):
        raise Forbidden(f"operation is not permitted on predefined {name} network")
    return name


def _driver(body: Mapping[str, Any]) -> str:
    driver = body.get("Driver") or "bridge"
    if not isinstance(driver, str):
        raise InvalidParameter("invalid JSON: Driver must be a string")
    if driver in ("host", "null", "none"):
        raise Forbidden(f'only one instance of "{"null" if driver == "none" else driver}" '
                        "network is allowed")  # fmt: skip
    if driver == "overlay":
        raise Forbidden(
            'This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" '
            "to connect this node to swarm and try again."
        )
    if driver not in DRIVERS:
        raise NotFound(f'plugin "{driver}" not found', hint="use bridge, macvlan or ipvlan")
    return driver


def _check_options(driver: str, options: Mapping[str, str]) -> None:
    for option in _BOOLEANS:
        text = options.get(option, "true").strip().lower()
        if driver == "bridge" and text not in ("0", "1", "t", "f", "true", "false", ""):
            raise InvalidParameter(
                f'strconv.ParseBool: parsing "{options[option]}": invalid syntax'
            )
    mtu = options.get("com.docker.network.driver.mtu", "")
    if mtu and not mtu.isdecimal():
        raise InvalidParameter(f'strconv.Atoi: parsing "{mtu}": invalid syntax')
    # 68 bytes is the smallest MTU that IPv4 allows (RFC 791); 0 means the default.
    if mtu and int(mtu) and not 68 <= int(mtu) <= 65535:
        raise InvalidParameter(f"invalid MTU {mtu}", hint="use 68 to 65535; 1500 is usual")
    name = options.get("com.docker.network.bridge.name", "")
    if name and (not _INTERFACE.match(name) or name in (".", "..")):
        raise InvalidParameter(
            f"invalid bridge name {name}: interface names have at most 15 characters"
        )
    binding = options.get("com.docker.network.bridge.host_binding_ipv4", "")
    if binding:
        import ipaddress

        try:
            ipaddress.IPv4Address(binding)
        except ValueError:
            raise InvalidParameter(
                f"invalid value for host_binding_ipv4: {binding} is not an IPv4 address"
            ) from None
    if driver in ("macvlan", "ipvlan"):
        mode = options.get(f"{driver}_mode", "")
        valid_modes = (
            ("bridge", "private", "vepa", "passthru") if driver == "macvlan" else
            ("l2", "l3", "l3s")
        )  # fmt: skip
        if mode and mode not in valid_modes:
            raise InvalidParameter(f"requested {driver} mode '{mode}' is not valid")


def network_from(
    body: Mapping[str, Any], find_config: Any = None, name_taken: Any = None
) -> Network:
    """Return the network that a request describes, with its pools; the caller fills in the rest.

    `find_config(name)` returns a config-only network.
    """
    name = _name(body)
    if name_taken is not None and name_taken(name):
        raise Conflict(f"network with name {name} already exists")
    driver = _driver(body)
    options, labels = _string_map(body, "Options"), _string_map(body, "Labels")
    ipam = body.get("IPAM") or {}
    if not isinstance(ipam, Mapping):
        raise InvalidParameter("invalid JSON: IPAM must be an object")
    config = ipam.get("Config") or []
    if not isinstance(config, list) or not all(isinstance(row, Mapping) for row in config):
        raise InvalidParameter("invalid JSON: IPAM.Config must be a list of objects")
    if ipam.get("Driver") not in (None, "", "default", "null"):
        raise NotFound(f'plugin "{ipam["Driver"]}" not found')
    if body.get("Scope") not in (None, "", "local"):
        raise Unsupported("networks of scope swarm need a swarm: `docker swarm init` first")
    if _flag(body, "Ingress"):
        raise Forbidden("Node is not part of a swarm: an ingress network needs one")
    pools: list[Pool] = parse_pools(config)
    source = body.get("ConfigFrom") or {}
    config_from = str(source.get("Network") or "") if isinstance(source, Mapping) else ""
    is_v6 = any(pool.subnet.version == 6 for pool in pools)
    network = Network(
        id=new_id(),
        name=name,
        driver=driver,
        created_ns=time.time_ns(),
        pools=pools,
        options=options,
        labels=labels,
        ipam_driver=str(ipam.get("Driver") or "default"),
        ipam_options=_string_map(ipam, "Options") if ipam.get("Options") is not None else None,
        internal=_flag(body, "Internal"),
        attachable=_flag(body, "Attachable"),
        enable_ipv4=_flag(body, "EnableIPv4", default=True),
        enable_ipv6=_flag(body, "EnableIPv6", default=is_v6),
        config_only=_flag(body, "ConfigOnly"),
        config_from=config_from,
    )
    if config_from:
        _copy_config_network(network, config_from, find_config)
    if not network.enable_ipv4 and not network.enable_ipv6:
        raise InvalidParameter("IPv4 or IPv6 must be enabled")
    _check_options(driver, network.options)
    _check_gateway_modes(network)
    return network


def _check_gateway_modes(network: Network) -> None:
    for version in (4, 6):
        mode = network.options.get(f"com.docker.network.bridge.gateway_mode_ipv{version}", "")
        if mode not in _GATEWAY_MODES:
            raise InvalidParameter(f"unknown gateway mode {mode}")
        if mode == "isolated" and not network.internal:
            raise InvalidParameter(
                "gateway mode 'isolated' can only be used for an internal network"
            )


def _copy_config_network(network: Network, name: str, find_config: Any) -> None:
    if network.options or network.pools:
        raise Forbidden("user specified configurations are not supported if the network depends "
                        "on a configuration network")  # fmt: skip
    source = find_config(name)
    if not source.config_only:
        raise Forbidden(f"configuration network {name} is not a configuration-only network")
    network.options = dict(source.options)
    network.internal, network.enable_ipv6 = source.internal, source.enable_ipv6
    network.pools = [
        Pool(pool.subnet, pool.gateway, pool.ip_range, pool.auxiliary, is_user_chosen=True)
        for pool in source.pools
    ]

"""The container, log and network settings of daemon.json (read by base/lab/daemon_config.py).

An unknown key stops the daemon with dockerd's message, because a silently ignored setting is worse
than an error.
"""

from __future__ import annotations

import ipaddress
from collections.abc import Iterable
from dataclasses import dataclass, field
from difflib import get_close_matches
from pathlib import Path

from labkit.base.errors import InvalidParameter
from labkit.base.lab.daemon_config import KEYS, DaemonFile
from labkit.host.engine.core.log_drivers import DRIVERS, log_limits
from labkit.host.engine.model.host_config import LogConfig
from labkit.host.offline.package_index import eviction


@dataclass(frozen=True, slots=True)
class AddressPool:
    """A pool of subnets for new networks: `base`, split into subnets of prefix length `size`."""

    base: str
    size: int


@dataclass(frozen=True, slots=True)
class Settings:
    """The settings from daemon.json, with Docker's defaults."""

    log: LogConfig = field(default_factory=lambda: LogConfig("json-file", {}))
    mirrors: tuple[str, ...] = ()
    insecure: tuple[str, ...] = ()
    pools: tuple[AddressPool, ...] = ()
    labels: tuple[str, ...] = ()
    userns_remap: str = ""

    def subnets(self) -> Iterable[ipaddress.IPv4Network]:
        """Return the subnets of all address pools, in order; empty if no pool is configured."""
        if not self.pools:
            return ()
        return (
            subnet
            for pool in self.pools
            for subnet in ipaddress.ip_network(pool.base).subnets(new_prefix=pool.size)
            if isinstance(subnet, ipaddress.IPv4Network)
        )


def read_settings(file: Path) -> Settings:
    """Return the settings in `file`, or the defaults if it does not exist.

    Raises InvalidParameter, with the file name and the problem, if it is invalid.
    """
    daemon_file = DaemonFile(file)
    unknown = [key for key in daemon_file.values if key not in KEYS]
    if unknown:
        suggestions = get_close_matches(unknown[0].lower(), sorted(KEYS), n=1)
        raise daemon_file.config_error(
            "the following directives don't match any configuration option: "
            + ", ".join(unknown)
            + (f" (did you mean {suggestions[0]}?)" if suggestions else ""),
        )
    try:
        eviction.cache_limit_bytes(file)
    except InvalidParameter as error:
        raise daemon_file.config_error(error.message) from None
    return Settings(
        log=_parse_log_config(daemon_file),
        mirrors=daemon_file.get_strings("registry-mirrors"),
        insecure=daemon_file.get_strings("insecure-registries"),
        pools=_parse_pools(daemon_file),
        labels=_parse_labels(daemon_file),
        userns_remap=daemon_file.get_string("userns-remap"),
    )


def _parse_log_config(daemon_file: DaemonFile) -> LogConfig:
    driver, options = (
        daemon_file.values.get("log-driver", "json-file"),
        daemon_file.values.get("log-opts", {}),
    )
    if driver not in DRIVERS:
        raise daemon_file.config_error(f"logger: no log driver named '{driver}' is registered")
    if not isinstance(options, dict) or not all(isinstance(v, str) for v in options.values()):
        raise daemon_file.config_error("log-opts must be an object of strings")
    log = LogConfig(driver, options)
    try:
        log_limits(log)
    except InvalidParameter as error:
        raise daemon_file.config_error(error.message) from None
    return log


def _parse_pools(daemon_file: DaemonFile) -> tuple[AddressPool, ...]:
    rows = daemon_file.values.get("default-address-pools", [])
    pools = []
    try:
        for row in rows:
            base = ipaddress.ip_network(row["base"], strict=False)
            size = int(row["size"])
            if not base.prefixlen <= size <= base.max_prefixlen:
                raise ValueError(f"size {size} does not fit {base}")
            pools.append(AddressPool(str(base), size))
    except (TypeError, KeyError, ValueError) as error:
        raise daemon_file.config_error(f"invalid default address pool: {error}") from None
    return tuple(pools)


def _parse_labels(daemon_file: DaemonFile) -> tuple[str, ...]:
    labels = daemon_file.get_strings("labels")
    for label in labels:
        if not label.partition("=")[2]:
            raise daemon_file.config_error(f"bad attribute format: {label}")
    return labels


def with_log_defaults(settings: Settings, log: LogConfig) -> LogConfig:
    """Fill in the daemon's default log driver, and its options if the driver is the same."""
    default = settings.log
    kind = log.type or default.type
    options = dict(log.config or {})
    if kind == default.type:
        options = {**(default.config or {}), **options}
    return LogConfig(kind, options)

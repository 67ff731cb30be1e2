"""Validation and defaults of Config and HostConfig, with dockerd's error messages."""

from __future__ import annotations

import ipaddress
import os
import unicodedata
from collections.abc import Iterable

from labkit.base.dockerapi.signals import parse_signal
from labkit.base.errors import InvalidParameter
from labkit.host.engine.core.log_drivers import log_limits
from labkit.host.engine.model.config import ContainerConfig, Healthcheck
from labkit.host.engine.model.go_json import changed
from labkit.host.engine.model.host_config import HostConfig, LogConfig, RestartPolicy
from labkit.host.engine.networks.port_bindings import port_requests
from labkit.host.isolation.capabilities import normalize_capability
from labkit.host.isolation.defaults import DEFAULT_SHM_BYTES, MASKED_PATHS, READONLY_PATHS

# Docker's limit, not the kernel's: it leaves room for the overhead of a start.
_MIN_MEMORY = 6 << 20
_MIN_HEALTH_NS = 1_000_000
_PRIVATE = frozenset({"", "private"})


def check_config(config: ContainerConfig) -> None:
    """Raise InvalidParameter if the Config is invalid."""
    if config.working_dir and not config.working_dir.startswith("/"):
        raise InvalidParameter(
            f"the working directory '{config.working_dir}' is invalid, it needs to be an absolute "
            "path"
        )
    for entry in config.env or ():
        if not entry.partition("=")[0]:
            raise InvalidParameter(f"invalid environment variable: {entry}")
        if "\0" in entry:
            raise InvalidParameter("invalid environment variable: it contains a zero byte")
    for arg in (*(config.entrypoint or ()), *(config.cmd or ())):
        if "\0" in arg:
            raise InvalidParameter("invalid command: an argument contains a zero byte")
    if config.stop_signal:
        parse_signal(config.stop_signal)
    if len(config.hostname.encode(errors="replace")) > 64:
        raise InvalidParameter(
            f"invalid hostname '{config.hostname}': the kernel allows 64 bytes at most"
        )
    _check_one_line("Hostname", [config.hostname])
    _check_one_line("Domainname", [config.domainname])
    if config.healthcheck is not None:
        _check_health(config.healthcheck)


def _check_one_line(field: str, values: Iterable[str] | None) -> None:
    """Reject control characters in values written to /etc/hosts, /etc/hostname or resolv.conf.

    A line break would let a value inject whole lines.
    """
    for value in values or ():
        if any(unicodedata.category(char) in ("Cc", "Zl", "Zp") for char in value):
            raise InvalidParameter(
                f"invalid {field} {value!r}: it holds a line break or another control character"
            )


def _check_health(health: Healthcheck) -> None:
    for field, value in (
        ("Interval", health.interval_ns),
        ("Timeout", health.timeout_ns),
        ("StartPeriod", health.start_period_ns),
        ("StartInterval", health.start_interval_ns),
    ):
        if value != 0 and value < _MIN_HEALTH_NS:
            raise InvalidParameter(f"{field} in Healthcheck cannot be less than 1ms")
    if health.retries < 0:
        raise InvalidParameter("Retries in Healthcheck cannot be negative")
    if health.test and health.test[0] not in ("NONE", "CMD", "CMD-SHELL"):
        raise InvalidParameter(f"Unknown healthcheck type {health.test[0]} (expected 'CMD')")


def check_restart_policy(policy: RestartPolicy, *, auto_remove: bool = False) -> None:
    """Reject an unknown restart policy, or a retry count with a policy that does not use it."""
    if policy.name not in ("", "no", "always", "unless-stopped", "on-failure"):
        raise InvalidParameter(
            f"invalid restart policy: unknown policy '{policy.name}'; use one of 'no', 'always', "
            "'on-failure', or 'unless-stopped'"
        )
    if policy.maximum_retry_count and policy.name != "on-failure":
        message = "invalid restart policy: maximum retry count can only be used with 'on-failure'"
        if policy.maximum_retry_count < 0:
            message += " and cannot be negative"
        raise InvalidParameter(message)
    if policy.maximum_retry_count < 0:
        raise InvalidParameter("invalid restart policy: maximum retry count cannot be negative")
    if auto_remove and policy.name not in ("", "no"):
        raise InvalidParameter("can't create 'AutoRemove' container with restart policy")


def check_resources(host: HostConfig) -> None:
    """Reject resource limits that conflict with each other or exceed this machine's."""
    _check_memory(host)
    _check_cpu(host)
    if host.blkio_weight and not 10 <= host.blkio_weight <= 1000:
        raise InvalidParameter("Range of blkio weight is from 10 to 1000")
    if not -1000 <= host.oom_score_adj <= 1000:
        raise InvalidParameter(
            f"Invalid value {host.oom_score_adj}, range for oom score adj is [-1000, 1000]"
        )
    if host.shm_size < 0:
        raise InvalidParameter("SHM size can not be less than 0")


def _check_memory(host: HostConfig) -> None:
    if 0 < host.memory < _MIN_MEMORY:
        raise InvalidParameter("Minimum memory limit allowed is 6MB")
    if host.memory > 0 and 0 < host.memory_swap < host.memory:
        raise InvalidParameter(
            "Minimum memoryswap limit should be larger than memory limit, see usage"
        )
    if host.memory == 0 and host.memory_swap > 0:
        raise InvalidParameter(
            "You should always set the Memory limit when using Memoryswap limit, see usage"
        )
    swappiness = host.memory_swappiness
    if swappiness is not None and swappiness != -1 and not 0 <= swappiness <= 100:
        raise InvalidParameter(
            f"Invalid value: {swappiness}, valid memory swappiness range is 0-100"
        )
    if 0 < host.memory_reservation < _MIN_MEMORY:
        raise InvalidParameter("Minimum memory reservation allowed is 6MB")
    if host.memory > 0 and host.memory < host.memory_reservation:
        raise InvalidParameter(
            "Minimum memory limit can not be less than memory reservation limit, see usage"
        )


def _check_cpu(host: HostConfig) -> None:
    if host.nano_cpus > 0 and host.cpu_period > 0:
        raise InvalidParameter("Conflicting options: Nano CPUs and CPU Period cannot both be set")
    if host.nano_cpus > 0 and host.cpu_quota > 0:
        raise InvalidParameter("Conflicting options: Nano CPUs and CPU Quota cannot both be set")
    cpus = os.cpu_count() or 1
    if host.nano_cpus < 0 or host.nano_cpus > cpus * 1_000_000_000:
        raise InvalidParameter(
            f"range of CPUs is from 0.01 to {cpus}.00, as there are only {cpus} CPUs available"
        )
    if host.cpu_period and not 1000 <= host.cpu_period <= 1_000_000:
        raise InvalidParameter(
            "CPU cfs period can not be less than 1ms (i.e. 1000) or larger than 1s (i.e. 1000000)"
        )
    if 0 < host.cpu_quota < 1000:
        raise InvalidParameter("CPU cfs quota can not be less than 1ms (i.e. 1000)")
    if host.cpu_shares < 0:
        raise InvalidParameter(f"Invalid value {host.cpu_shares} for CPU shares")
    if getattr(host, "cpu_realtime_period", 0) or getattr(host, "cpu_realtime_runtime", 0):
        raise InvalidParameter(
            "kernel does not support CPU real-time scheduler",
            hint="few kernels are built with real-time group scheduling, and the lab "
            "does not use it",
        )
    if host.cpuset_cpus:
        _check_cpuset(host.cpuset_cpus, cpus)


def _check_cpuset(text: str, cpus: int) -> None:
    bounds: set[int] = set()
    for cpu_range in text.split(","):
        first, dash, last = cpu_range.partition("-")
        if not first.isdecimal() or (dash and not last.isdecimal()):
            raise InvalidParameter(f"Invalid value {text} for cpuset cpus")
        bounds.update((int(first), int(last or first)))
    if max(bounds) >= cpus:
        available = "0" if cpus == 1 else f"0-{cpus - 1}"
        raise InvalidParameter(
            f"Requested CPUs are not available - requested {text}, available: {available}"
        )


def _check_capabilities(field: str, names: Iterable[str] | None) -> None:
    for name in names or ():
        try:
            normalize_capability(name)
        except InvalidParameter as error:
            raise InvalidParameter(f"invalid {field}: {error}", hint=error.hint) from None


def check_host_files(host: HostConfig) -> None:
    """Reject values that would inject lines into the container's hosts or resolv.conf file."""
    _check_one_line("ExtraHosts", host.extra_hosts)
    _check_one_line("Dns", host.dns)
    _check_one_line("DnsSearch", host.dns_search)
    _check_one_line("DnsOptions", host.dns_options)
    _check_one_line("Links", host.links)


def check_host(host: HostConfig, config: ContainerConfig) -> None:
    """Raise InvalidParameter if the HostConfig is invalid or unsupported."""
    check_restart_policy(host.restart_policy, auto_remove=host.auto_remove)
    check_resources(host)
    _check_capabilities("CapAdd", host.cap_add)
    _check_capabilities("CapDrop", host.cap_drop)
    log_limits(host.log_config)
    check_host_files(host)
    for entry in host.extra_hosts or ():
        name, colon, address = entry.partition(":")
        if not colon or not name:
            raise InvalidParameter(f'bad format for add-host: "{entry}"')
        if address != "host-gateway":
            try:
                ipaddress.ip_address(address.strip("[]"))
            except ValueError:
                raise InvalidParameter(f'invalid IP address in add-host: "{address}"') from None
    for address in host.dns or ():
        try:
            ipaddress.ip_address(address)
        except ValueError:
            raise InvalidParameter(f"invalid nameserver address: {address}") from None
    _check_network(host, config)
    _check_namespaces(host)
    _check_unsupported(host)


def _check_network(host: HostConfig, config: ContainerConfig) -> None:
    mode = host.network_mode
    if mode.startswith("container:"):
        if not mode.removeprefix("container:"):
            raise InvalidParameter(
                "Invalid network mode: invalid container format container:<name|id>"
            )
        conflicts = (
            (config.hostname, "hostname and the network mode"),
            (host.links, "container type network can't be used with links"),
            (host.dns, "dns and the network mode"),
            (host.extra_hosts, "custom host-to-IP mapping and the network mode"),
            (host.port_bindings, "port publishing and the container type network mode"),
            (config.exposed_ports, "port exposing and the container type network mode"),
        )
        for value, conflict in conflicts:
            if value:
                raise InvalidParameter(f"conflicting options: {conflict}")
    if host.uts_mode == "host" and config.hostname:
        raise InvalidParameter("conflicting options: hostname and the UTS mode")
    port_requests(host, config)


def _check_namespaces(host: HostConfig) -> None:
    for namespace, value, allowed in (
        ("PID", host.pid_mode, ("host",)),
        ("IPC", host.ipc_mode, ("host", "shareable", "none")),
        ("UTS", host.uts_mode, ("host",)),
        ("cgroup namespace", host.cgroupns_mode, ("host",)),
        ("userns", host.userns_mode, ("host",)),
    ):
        shared = namespace in ("PID", "IPC") and value.startswith("container:") and len(value) > 10
        is_range = namespace == "userns" and value.startswith("range:")
        if value not in _PRIVATE and value not in allowed and not shared and not is_range:
            raise InvalidParameter(f"invalid {namespace} mode: {value}")


def _check_unsupported(host: HostConfig) -> None:
    for request in host.device_requests or ():
        capabilities = " ".join(
            str(capability)
            for group in request.capabilities or ()
            for capability in (group if isinstance(group, list | tuple) else (group,))
        )
        raise InvalidParameter(
            f'could not select device driver "{request.driver}" with capabilities: '
            f"[[{capabilities}]]"
        )
    for option in host.security_opt or ():
        # Docker still accepts the deprecated separator, as in `seccomp:unconfined`.
        key = option.partition("=")[0].partition(":")[0]
        if key not in (
            "seccomp", "apparmor", "label", "no-new-privileges", "systempaths", "writable-cgroups",
        ):  # fmt: skip
            # The "2" is part of dockerd's message (parseSecurityOpt in daemon/daemon_unix.go).
            raise InvalidParameter(f'invalid --security-opt 2: "{option}"')
        if key in ("no-new-privileges", "writable-cgroups") and (
            option[len(key) + 1 :].lower() not in ("", "0", "1", "f", "t", "false", "true")
        ):
            raise InvalidParameter(f'invalid --security-opt 2: "{option}"')
    if host.storage_opt:
        raise InvalidParameter(
            "--storage-opt is supported only for overlay over xfs with 'pquota' mount option"
        )
    if host.isolation not in ("", "default"):
        raise InvalidParameter(
            f"invalid isolation ({host.isolation}): linux only supports 'default'"
        )


def _runtime_name(requested: str) -> str:
    """Return the runtime's name, mapping containerd's default, which some clients send, to ours."""
    return "labkit" if requested in ("", "io.containerd.runc.v2") else requested


def _restricted_paths(host: HostConfig) -> tuple[tuple[str, ...] | None, tuple[str, ...] | None]:
    """Return a container's masked and read-only paths."""
    if host.privileged:
        return None, None
    if "systempaths=unconfined" in (host.security_opt or ()):
        return (), ()  # the docker CLI sends these itself
    masked = MASKED_PATHS if host.masked_paths is None else host.masked_paths
    return masked, READONLY_PATHS if host.readonly_paths is None else host.readonly_paths


def with_defaults(host: HostConfig, *, cgroup_v2: bool = False) -> HostConfig:
    """Return the HostConfig with Docker's defaults filled in, as `docker inspect` shows them."""
    # MemorySwap is memory plus swap, so Docker's default allows as much swap as memory.
    swap = host.memory_swap or (2 * host.memory if host.memory > 0 else 0)
    network = "bridge" if host.network_mode in ("", "default") else host.network_mode
    swappiness = None if host.memory_swappiness == -1 else host.memory_swappiness
    masked, readonly = _restricted_paths(host)
    # As in Docker, a privileged container shares the cgroup namespace only on cgroup v1.
    cgroupns = "host" if host.privileged and not cgroup_v2 else "private"
    return changed(
        host,
        memory_swap=swap,
        memory_swappiness=swappiness,
        network_mode=network,
        ipc_mode=host.ipc_mode or "private",
        cgroupns_mode=host.cgroupns_mode or cgroupns,
        shm_size=host.shm_size or DEFAULT_SHM_BYTES,
        runtime=_runtime_name(host.runtime),
        log_config=LogConfig(host.log_config.type or "json-file", host.log_config.config or {}),
        restart_policy=RestartPolicy(
            host.restart_policy.name or "no", host.restart_policy.maximum_retry_count
        ),
        pids_limit=host.pids_limit if (host.pids_limit or 0) > 0 else None,
        dns=host.dns or (),
        dns_options=host.dns_options or (),
        dns_search=host.dns_search or (),
        devices=host.devices or (),
        blkio_weight_device=host.blkio_weight_device or (),
        port_bindings=host.port_bindings or {},
        console_size=host.console_size if len(host.console_size) == 2 else (0, 0),
        masked_paths=masked,
        readonly_paths=readonly,
    )

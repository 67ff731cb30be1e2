"""Conversion of a Compose service to the same ServiceSpec that the Docker CLI sends.

Because the specs are equal, redeploying with the other client changes nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import CommandError
from labkit.base.types import JsonDict
from labkit.commands.compose_file.model import Project
from labkit.commands.docker.stack.loader import LABEL, scoped_name

IMAGE_LABEL = "com.docker.stack.image"
Find = Callable[[str, str], str]
"""A function that returns the ID of a secret or config, given its kind and name."""
_CONDITIONS = {"always": "any", "unless-stopped": "any", "on-failure": "on-failure"}


def service_spec(stack: str, key: str, project: Project, find: Find) -> JsonDict:
    """Return the ServiceSpec of one service. Raises CommandError if Swarm cannot run it."""
    service = project.services[key]
    deploy: JsonDict = service.get("deploy") or {}
    if not service.get("image"):
        raise CommandError(
            f"invalid image reference for service {key}: no image specified",
            hint="Swarm does not build images: build and push the image first, then set `image`",
        )
    template: JsonDict = {
        "ContainerSpec": _container(stack, project, service, find),
        "Resources": _resources(deploy.get("resources") or {}),
        "Placement": _placement(deploy.get("placement") or {}),
        "Networks": _networks(stack, key, project, service),
        "ForceUpdate": 0,
    }
    policy = _restart_policy(service.get("restart"), deploy.get("restart_policy"))
    if policy:
        template["RestartPolicy"] = policy
    logging: JsonDict = service.get("logging") or {}
    if logging:
        template["LogDriver"] = _omit_empty(
            {"Name": logging.get("driver", ""), "Options": logging.get("options")}
        )
    spec: JsonDict = {
        "Name": f"{stack}_{key}",
        "Labels": {**(deploy.get("labels") or {}), LABEL: stack, IMAGE_LABEL: service["image"]},
        "TaskTemplate": template,
        "Mode": _mode(deploy),
        "EndpointSpec": _endpoint(deploy, service),
    }
    for name, compose_key in (
        ("UpdateConfig", "update_config"),
        ("RollbackConfig", "rollback_config"),
    ):
        if deploy.get(compose_key):
            spec[name] = _rollout(deploy[compose_key])
    return spec


def _omit_empty(fields: Mapping[str, Any]) -> JsonDict:
    """Return the fields that are set, like Go's omitempty."""
    return {name: value for name, value in fields.items() if value not in (None, "", [], {}, False)}


def _ns(text: str | None) -> int | None:
    return None if text is None else parse_duration_ns(text)


def _container(stack: str, project: Project, service: JsonDict, find: Find) -> JsonDict:
    environment: Mapping[str, str | None] = service.get("environment") or {}
    fields = {
        "Image": service["image"],
        "Labels": {**(service.get("labels") or {}), LABEL: stack},
        "Command": service.get("entrypoint"),
        "Args": service.get("command"),
        "Hostname": service.get("hostname"),
        "Env": [name if value is None else f"{name}={value}"
                for name, value in sorted(environment.items())],
        "Dir": service.get("working_dir"),
        "User": service.get("user"),
        "StopSignal": service.get("stop_signal"),
        "TTY": service.get("tty"),
        "OpenStdin": service.get("stdin_open"),
        "ReadOnly": service.get("read_only"),
        "Mounts": [_mount(stack, project, mount) for mount in service.get("volumes") or ()],
        "StopGracePeriod": _ns(service.get("stop_grace_period")),
        "Healthcheck": _health(service.get("healthcheck")),
        "Hosts": [_host(entry) for entry in service.get("extra_hosts") or ()],
        "Secrets": _files("Secret", stack, project.secrets, service.get("secrets") or (), find),
        "Configs": _files("Config", stack, project.configs, service.get("configs") or (), find),
        "Isolation": service.get("isolation"),
        "Sysctls": service.get("sysctls"),
        "CapabilityAdd": _capabilities(service.get("cap_add")),
        "CapabilityDrop": _capabilities(service.get("cap_drop")),
        "Ulimits": _ulimits(service.get("ulimits") or {}),
        "OomScoreAdj": service.get("oom_score_adj"),
    }  # fmt: skip
    container_spec = _omit_empty(fields)
    if service.get("init") is not None:
        container_spec["Init"] = bool(service["init"])
    container_spec["Privileges"] = {
        "CredentialSpec": None,
        "SELinuxContext": None,
        "NoNewPrivileges": False,
    }
    container_spec["DNSConfig"] = _omit_empty(
        {"Nameservers": service.get("dns"), "Search": service.get("dns_search")}
    )
    return container_spec


def _host(line: str) -> str:
    """Convert `name:address` or `name=address` to a hosts(5) line."""
    name, _, address = line.partition("=") if "=" in line else line.partition(":")
    return f"{address} {name}"


def _capabilities(names: list[str] | None) -> list[str]:
    upper = {name.upper() for name in names or ()}
    return sorted(
        capability if capability == "ALL" or capability.startswith("CAP_") else f"CAP_{capability}"
        for capability in upper
    )


def _ulimits(limits: Mapping[str, Any]) -> list[JsonDict]:
    ulimits = []
    for name, limit in sorted(limits.items()):
        both = {"soft": limit, "hard": limit} if not isinstance(limit, Mapping) else limit
        ulimits.append({"Name": name, "Hard": int(both["hard"]), "Soft": int(both["soft"])})
    return ulimits


def _health(check: JsonDict | None) -> JsonDict | None:
    if not check:
        return None
    if check.get("disable"):
        return {"Test": ["NONE"]}
    return _omit_empty(
        {
            "Test": check.get("test"),
            "Interval": _ns(check.get("interval")),
            "Timeout": _ns(check.get("timeout")),
            "StartPeriod": _ns(check.get("start_period")),
            "StartInterval": _ns(check.get("start_interval")),
            "Retries": check.get("retries"),
        }
    )


def _mount(stack: str, project: Project, mount: JsonDict) -> JsonDict:
    mount_spec = _omit_empty(
        {
            "Type": mount["type"],
            "Source": mount.get("source"),
            "Target": mount.get("target"),
            "ReadOnly": mount.get("read_only"),
        }
    )
    if mount["type"] == "bind":
        propagation = (mount.get("bind") or {}).get("propagation")
        if propagation:
            mount_spec["BindOptions"] = {"Propagation": propagation}
    elif mount["type"] == "tmpfs":
        size = (mount.get("tmpfs") or {}).get("size")
        if size:
            mount_spec["TmpfsOptions"] = {"SizeBytes": int(size)}
    elif mount["type"] == "volume":
        options = _omit_empty({"NoCopy": (mount.get("volume") or {}).get("nocopy")})
        volume = project.volumes.get(mount.get("source") or "")
        if volume is not None:
            mount_spec["Source"] = scoped_name(stack, volume)
            if not volume.get("external"):
                options["Labels"] = {**(volume.get("labels") or {}), LABEL: stack}
                driver = _omit_empty(
                    {"Name": volume.get("driver"), "Options": volume.get("driver_opts")}
                )
                if driver:
                    options["DriverConfig"] = driver
        if options:
            mount_spec["VolumeOptions"] = options
    return mount_spec


def _files(
    kind: str, stack: str, defined: Mapping[str, JsonDict], requested: Any, find: Find
) -> list[JsonDict]:
    references = []
    for entry in requested:
        source = entry["source"]
        if source not in defined:
            raise CommandError(f"undefined {kind.lower()} {source!r}")
        name = scoped_name(stack, defined[source])
        target = str(entry.get("target") or source).removeprefix("/run/secrets/")
        file = {
            "Name": target,
            "UID": str(entry.get("uid") or "0"),
            "GID": str(entry.get("gid") or "0"),
            "Mode": int(str(entry.get("mode") or "0444"), 8),
        }
        references.append(
            {"File": file, f"{kind}ID": find(kind.lower(), name), f"{kind}Name": name}
        )
    return sorted(references, key=lambda entry: str(entry[f"{kind}Name"]))


def _resources(config: JsonDict) -> JsonDict:
    limits, reserved = config.get("limits") or {}, config.get("reservations") or {}

    def amounts(entry: JsonDict) -> JsonDict:
        cpus = entry.get("cpus")
        return _omit_empty(
            {
                "NanoCPUs": round(float(cpus) * 1e9) if cpus else None,
                "MemoryBytes": int(entry["memory"]) if entry.get("memory") else None,
                "Pids": entry.get("pids"),
            }
        )

    generic = [
        {"DiscreteResourceSpec": {"Kind": spec["kind"], "Value": int(spec["value"])}}
        for entry in reserved.get("generic_resources") or ()
        if (spec := entry.get("discrete_resource_spec"))
    ]
    reservations = amounts(reserved)
    if generic:
        reservations["GenericResources"] = generic
    resources = {"Limits": amounts(limits), "Reservations": reservations}
    return {name: value for name, value in resources.items() if value}


def _placement(config: JsonDict) -> JsonDict:
    return _omit_empty(
        {
            "Constraints": config.get("constraints"),
            "Preferences": [{"Spread": {"SpreadDescriptor": preference["spread"]}}
                            for preference in config.get("preferences") or ()],
            "MaxReplicas": config.get("max_replicas_per_node"),
        }
    )  # fmt: skip


def _networks(stack: str, key: str, project: Project, service: JsonDict) -> list[JsonDict]:
    attachments = []
    for name, settings in (service.get("networks") or {"default": None}).items():
        aliases = list((settings or {}).get("aliases") or ())
        target = scoped_name(stack, project.networks[name])
        attachments.append({"Target": target, "Aliases": [*aliases, key]})
    return sorted(attachments, key=lambda attachment: str(attachment["Target"]))


def _restart_policy(restart: str | None, policy: JsonDict | None) -> JsonDict | None:
    if policy:
        return _omit_empty(
            {
                "Condition": policy.get("condition"),
                "Delay": _ns(policy.get("delay")),
                "MaxAttempts": policy.get("max_attempts"),
                "Window": _ns(policy.get("window")),
            }
        )
    condition, _, max_attempts = (restart or "").partition(":")
    if condition not in _CONDITIONS:
        return None
    return _omit_empty({"Condition": _CONDITIONS[condition], "MaxAttempts": int(max_attempts or 0)})


def _mode(deploy: JsonDict) -> JsonDict:
    mode, replicas = deploy.get("mode") or "replicated", deploy.get("replicas")
    if mode in ("global", "global-job"):
        if replicas:
            raise CommandError("replicas can only be used with replicated or replicated-job mode")
        return {"Global": {}} if mode == "global" else {"GlobalJob": {}}
    if mode == "replicated-job":
        return {
            "ReplicatedJob": _omit_empty({"MaxConcurrent": replicas, "TotalCompletions": replicas})
        }
    if mode != "replicated":
        raise CommandError(f"Unknown mode: {mode}")
    return {"Replicated": {} if replicas is None else {"Replicas": replicas}}


def _endpoint(deploy: JsonDict, service: JsonDict) -> JsonDict:
    ports = [
        {
            "Protocol": port.get("protocol") or "tcp",
            "TargetPort": port["target"],
            **({"PublishedPort": int(port["published"])} if port.get("published") else {}),
            "PublishMode": port.get("mode") or "ingress",
        }
        for port in service.get("ports") or ()
    ]
    ports.sort(key=lambda port: int(port.get("PublishedPort", 0)))
    return _omit_empty({"Mode": deploy.get("endpoint_mode"), "Ports": ports})


def _rollout(config: JsonDict) -> JsonDict:
    parallelism = config.get("parallelism")
    return {
        "Parallelism": 1 if parallelism is None else parallelism,
        **_omit_empty(
            {
                "Delay": _ns(config.get("delay")),
                "FailureAction": config.get("failure_action"),
                "Monitor": _ns(config.get("monitor")),
            }
        ),
        "MaxFailureRatio": config.get("max_failure_ratio") or 0,
        "Order": config.get("order") or "",
    }

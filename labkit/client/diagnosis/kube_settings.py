"""The comparison of what a Pod's container got at its start with today's ConfigMaps and Secrets."""

from __future__ import annotations

import re
from collections.abc import Iterator
from datetime import datetime

from labkit.base.kubeapi.pods import is_ready
from labkit.base.types import Json
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.file_facts import Files
from labkit.client.diagnosis.findings import Finding, Severity
from labkit.client.diagnosis.helm_hooks import hook_order
from labkit.client.diagnosis.helm_releases import release_of
from labkit.client.diagnosis.kube_facts import (
    CLAIMS,
    Cluster,
    describe_command,
    kubectl,
    name_of,
    namespace_of,
    subject_of,
)
from labkit.client.diagnosis.kube_finding_kinds import KubeKind
from labkit.client.diagnosis.logs import last_error
from labkit.client.diagnosis.mentions import variables_of
from labkit.client.diagnosis.model import alternatives, listed
from labkit.client.diagnosis.mounts import Filesystem
from labkit.cluster.kube.kubelet.environment import text_of
from labkit.cluster.kube.kubelet.volume_files import mount_sources, referenced_objects

_KINDS = {"configmaps": "ConfigMap", "secrets": "Secret", CLAIMS: "PersistentVolumeClaim"}
_FIELDS = {"configMap": "configmaps", "secret": "secrets"}


def missing_references(cluster: Cluster, pod: Json) -> Iterator[Finding]:
    """Yield the ConfigMaps, Secrets and claims that a Pod needs, and that do not exist."""
    namespace = namespace_of(pod)
    for resource, name in sorted(referenced_objects(pod, is_needed=True)):
        if resource in cluster.unreadable or cluster.view.get(f"{resource}/{namespace}/{name}"):
            continue
        text = (
            f"Pod {name_of(pod)} needs the {_KINDS[resource]} {name}, which does not exist in "
            f"the namespace {namespace}"
        )
        namespaces = [namespace_of(obj) for obj in cluster.all(resource) if name_of(obj) == name]
        if order := hook_order(cluster, pod, _KINDS[resource], name):
            text += f". {order}"
        elif namespaces:
            text += f"; it cannot use the one in {listed(namespaces)}"
        else:
            others = [obj for obj in cluster.all(resource, namespace) if not release_of(obj)]
            text += alternatives(name, map(name_of, others))
        # A Pod that is ready needs it only for its next start.
        severity = Severity.NOTE if is_ready(pod) else Severity.FAULT
        command = f"{kubectl(pod)} get {resource}"
        yield subject_of(pod).finding(severity, KubeKind.MISSING_REFERENCE, text, command)


def _referenced_variables(cluster: Cluster, pod: Json, spec: Json) -> dict[str, tuple[str, str]]:
    """Return the origin and the current value of each variable from a ConfigMap or Secret."""

    def entries(resource: str, reference: Json) -> dict[str, tuple[str, str]]:
        name = reference.get("name")
        obj = cluster.view.value(f"{resource}/{namespace_of(pod)}/{name}") or {}
        values = {key: text_of(resource, obj, key) or b"" for key in obj.get("data") or ()}
        origin = f"{_KINDS[resource]} {name}"
        return {key: (origin, value.decode(errors="replace")) for key, value in values.items()}

    variables = {}
    for source in spec.get("envFrom") or ():
        for field, resource in _FIELDS.items():
            for key, entry in entries(resource, source.get(f"{field}Ref", {})).items():
                variables[source.get("prefix", "") + key] = entry
    for variable in spec.get("env") or ():
        variables.pop(variable["name"], None)
        for field, resource in _FIELDS.items():
            reference = (variable.get("valueFrom") or {}).get(f"{field}KeyRef", {})
            if current := entries(resource, reference).get(reference.get("key", "")):
                variables[variable["name"]] = current
    return variables


def variable_findings(
    cluster: Cluster, pod: Json, spec: Json, container: Container
) -> Iterator[Finding]:
    """Yield the variables that have changed at their origin, or look mistaken. Values stay out."""
    title, stale = f"Pod {name_of(pod)}", dict[str, list[str]]()
    subject, describe = subject_of(pod), describe_command(pod)
    referenced = _referenced_variables(cluster, pod, spec)
    for name, (origin, value) in referenced.items():
        if container.is_live and container.variables.get(name) != value:
            stale.setdefault(origin, []).append(name)
        elif origin.startswith("Secret") and value.endswith("\n") and value.count("\n") == 1:
            yield subject.note(
                KubeKind.ODD_VARIABLE,
                f"in {title}, the value of {name} from {origin} ends with a newline, as `echo` "
                "without `-n` adds one",
                f"{kubectl(pod)} describe {origin.lower()}",
            )
        elif "." in name and "=" in value:
            yield subject.note(
                KubeKind.ODD_VARIABLE,
                f"{title} gets the whole key {name} of {origin} as one variable: "
                "`--from-env-file` makes a key of each line, and `--from-file` does not",
                f"{kubectl(pod)} describe {origin.lower()}",
            )
    for origin, names in stale.items():
        has_owner = pod["metadata"].get("ownerReferences")
        remedy = "`kubectl rollout restart` its workload" if has_owner else "create the Pod again"
        # A plain `printenv` would print every secret of the container.
        printenv = f"{kubectl(pod)} exec {name_of(pod)} -c {spec['name']} -- printenv {names[0]}"
        yield subject.fault(
            KubeKind.STALE_VARIABLE,
            f"{title} still has its old environment: {listed(names)} changed in {origin} after its "
            f"start, and variables are set only then: {remedy}",
            describe if origin.startswith("Secret") else printenv,
        )
    for name, (origin, value) in _referenced_variables(cluster, pod, {**spec, "env": []}).items():
        if name not in referenced and container.variables.get(name) != value:
            text = f"in {title}, an entry of `env` overrides {name} of {origin}"
            yield subject.note(KubeKind.ODD_VARIABLE, text, describe)


def unexpanded_references(pod: Json, spec: Json, container: Container) -> Iterator[Finding]:
    """Yield each `$(NAME)` in `env` that stayed as it is, because NAME is defined further down."""
    entries = spec.get("env") or ()
    for position, entry in enumerate(entries):
        written = str(entry.get("value") or "").replace("$$", "")
        received = container.variables.get(entry["name"], "")
        for later in entries[position + 1 :]:
            reference = f"$({later['name']})"
            if reference in written and reference in received:
                yield subject_of(pod).fault(
                    KubeKind.UNEXPANDED_VARIABLE,
                    f"in Pod {name_of(pod)}, {entry['name']} contains the text {reference}, not "
                    "its value. Only variables that are defined earlier are expanded: move "
                    f"{later['name']} above it in `env`",
                    describe_command(pod),
                )


def service_link_findings(
    cluster: Cluster, pod: Json, spec: Json, container: Container, image: Json, log: str
) -> Iterator[Finding]:
    """Yield each NAME_PORT of a Service that replaces the image's value, or is in the log."""
    declared = {entry["name"] for entry in spec.get("env") or ()}
    declared.update(_referenced_variables(cluster, pod, spec))
    defaults = variables_of(image.get("Config", {}).get("Env"))
    for name, value in container.variables.items():
        is_link = name.endswith("_PORT") and re.fullmatch(r"(tcp|udp)://[\d.]+:\d+", value)
        if not is_link or name in declared or defaults.get(name) == value:
            continue
        # A program that prints its whole environment has not stumbled over this variable.
        is_logged = value in log and "KUBERNETES_PORT" not in log
        if is_logged or name in defaults:
            service = name.removesuffix("_PORT").lower().replace("_", "-")
            effect = "the log has that value" if is_logged else "that replaces the image’s value"
            is_harmful = name in defaults or not is_ready(pod) or last_error(log)
            yield subject_of(pod).finding(
                Severity.FAULT if is_harmful else Severity.NOTE,
                KubeKind.SERVICE_LINK,
                f"in Pod {name_of(pod)}, Kubernetes has set {name}={value}, because a Service is "
                f"named {service}, and {effect}. If the program expects a port number, set {name} "
                "in `env`, or `enableServiceLinks: false`",
                f"{kubectl(pod)} get service {service}",
            )


def secrets_of(cluster: Cluster, namespace: str) -> Iterator[str]:
    """Yield the values in a namespace's Secrets, so that they can be masked."""
    for secret in cluster.all("secrets", namespace):
        for key, encoded in (secret.get("data") or {}).items():
            yield encoded
            yield (text_of("secrets", secret, key) or b"").decode(errors="replace")


def certificate_expiry(secret: Json) -> datetime | None:
    """Return when the certificate in a TLS Secret expires, or None if it cannot be read."""
    from cryptography.x509 import load_pem_x509_certificate

    try:
        text = text_of("secrets", secret, "tls.crt") or b""
        return load_pem_x509_certificate(text).not_valid_after_utc
    except ValueError:
        return None


def pod_filesystem(pod: Json, spec: Json, container: Container, files: Files) -> Filesystem:
    """Return a container's files, with the mounts named as in its Pod's manifest."""
    sources = mount_sources(pod, spec)
    mounts = [
        mount._replace(kind="pod", source=sources[mount.target])
        for mount in files.mounts
        if mount.target in sources and not mount.target.endswith("/serviceaccount")
    ]
    name, prefix = name_of(pod), kubectl(pod)
    commands = f"{prefix} get pod {name} -o yaml", f"{prefix} exec {name} -c {spec['name']} --"
    files = files._replace(mounts=mounts)
    return Filesystem(container, files, f"Pod {name}", *commands, is_pod=True)

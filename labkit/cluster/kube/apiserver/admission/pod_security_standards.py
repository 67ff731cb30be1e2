"""The checks of the Pod Security Standards `baseline` and `restricted`, in upstream's words."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, NamedTuple

from labkit.base.kubeapi.metadata import annotations_of
from labkit.base.types import Json

_APPARMOR_ANNOTATION = "container.apparmor.security.beta.kubernetes.io/"
_PROBES = ("livenessProbe", "readinessProbe", "startupProbe")
_CONFINED = ("RuntimeDefault", "Localhost")
_DEFAULT_CAPABILITIES = (
    "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE",
    "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
)  # fmt: skip
_SELINUX_TYPES = ("", "container_t", "container_init_t", "container_kvm_t", "container_engine_t")
_SAFE_SYSCTLS = {
    "kernel.shm_rmid_forced": 0,
    "net.ipv4.ip_local_port_range": 0,
    "net.ipv4.ip_unprivileged_port_start": 0,
    "net.ipv4.ping_group_range": 0,
    "net.ipv4.tcp_syncookies": 0,
    "net.ipv4.ip_local_reserved_ports": 27,
    "net.ipv4.tcp_fin_timeout": 29,
    "net.ipv4.tcp_keepalive_intvl": 29,
    "net.ipv4.tcp_keepalive_probes": 29,
    "net.ipv4.tcp_keepalive_time": 29,
    "net.ipv4.tcp_rmem": 32,
    "net.ipv4.tcp_wmem": 32,
}
"""The allowed sysctls, each with the minor version of Kubernetes that added it."""
_RESTRICTED_VOLUMES = (
    "configMap", "csi", "downwardAPI", "emptyDir", "ephemeral", "image", "persistentVolumeClaim",
    "projected", "secret",
)  # fmt: skip


class Violation(NamedTuple):
    """A failed check: its short name, and the fields that fail it."""

    reason: str
    detail: str

    def __str__(self) -> str:
        return f"{self.reason} ({self.detail})"


def violations_of(pod: Json, level: str, minor: int) -> list[Violation]:
    """Return the checks that a pod or template fails at a level, as of Kubernetes 1.`minor`."""
    if level == "privileged":
        return []
    checks = _PodChecks(pod)
    # A check of `restricted` replaces the weaker one of `baseline` from the version that added it.
    since = minor if level == "restricted" else -1
    is_linux = minor < 25 or (checks.spec.get("os") or {}).get("name") != "windows"
    is_remapped = minor >= 35 and checks.spec.get("hostUsers") is False
    applicable = (
        (True, checks.apparmor()),
        (since < 22, checks.added_capabilities()),
        (True, checks.host_namespaces()),
        (since < 0, checks.host_paths()),
        (True, checks.host_ports()),
        (minor >= 34, checks.probe_hosts()),
        (True, checks.privileged()),
        (level == "restricted" or not is_remapped, checks.proc_mount()),
        (True, checks.selinux()),
        (since < 19 <= minor, checks.seccomp(is_required=False)),
        (True, checks.sysctls(minor)),
        (True, checks.host_process()),
        (since >= 8 and is_linux, checks.privilege_escalation()),
        (since >= 22 and is_linux, checks.dropped_capabilities()),
        (since >= 0, checks.volume_types()),
        (since >= 0 and not is_remapped, checks.non_root()),
        (since >= 23 and not is_remapped, checks.root_user()),
        (since >= 19 and is_linux, checks.seccomp(is_required=True)),
    )
    return [violation for applies, check in applicable if applies for violation in check]


def _plural(noun: str, items: Sequence[Any]) -> str:
    return noun if len(items) == 1 else f"{noun}s"


def _quoted(texts: Iterable[str]) -> str:
    return ", ".join(f'"{text}"' for text in texts)


def _named(noun: str, names: Sequence[str]) -> str:
    """Format names as `container "a"` or `containers "a", "b"`; no names give ""."""
    return f"{_plural(noun, names)} {_quoted(names)}" if names else ""


def _uses(noun: str, names: Sequence[str]) -> str:
    return f"{_named(noun, names)} {'uses' if len(names) == 1 else 'use'}"


def _capabilities(context: Json, field: str) -> Sequence[str]:
    return (context.get("capabilities") or {}).get(field) or ()


class _PodChecks:
    """The checks of one pod. Each yields at most one violation."""

    def __init__(self, pod: Json) -> None:
        self.spec: Json = pod.get("spec") or {}
        self._annotations = annotations_of(pod)
        self._context: Json = self.spec.get("securityContext") or {}
        self._containers: list[Json] = [
            container
            for field in ("initContainers", "containers", "ephemeralContainers")
            for container in self.spec.get(field) or ()
        ]
        self._container_contexts = [
            container.get("securityContext") or {} for container in self._containers
        ]

    def _containers_where(self, is_bad: Callable[[Json], Any]) -> str:
        """Name the containers whose securityContext is bad."""
        pairs = zip(self._containers, self._container_contexts, strict=True)
        names = [container.get("name", "") for container, context in pairs if is_bad(context)]
        return _named("container", names)

    def _setters(self, is_bad: Callable[[Json], Any]) -> str:
        """Name the pod and the containers whose securityContext is bad."""
        setters = ("pod" if is_bad(self._context) else "", self._containers_where(is_bad))
        return " and ".join(filter(None, setters))

    def _values(self, values_of: Callable[[Json], Iterable[str]]) -> list[str]:
        contexts = (self._context, *self._container_contexts)
        return sorted({value for context in contexts for value in values_of(context)})

    def _unconfined(self, field: str) -> tuple[str, list[str]]:
        """Return the setters and the types of the profiles in `field` that do not confine."""

        def bad_types(context: Json) -> list[str]:
            profile = context.get(field)
            is_bad = profile is not None and profile.get("type") not in _CONFINED
            return [context[field].get("type", "")] if is_bad else []

        return self._setters(bad_types), self._values(bad_types)

    def _added(self, allowed: Sequence[str]) -> str:
        def extra(context: Json) -> list[str]:
            return [name for name in _capabilities(context, "add") if name not in allowed]

        if setters := self._containers_where(extra):
            names = _quoted(self._values(extra))
            return f"{setters} must not include {names} in securityContext.capabilities.add"
        return ""

    # -- baseline --------------------------------------------------

    def apparmor(self) -> Iterator[Violation]:
        setters, values = self._unconfined("appArmorProfile")
        annotations = sorted(
            f'{name}="{profile}"'
            for name, profile in self._annotations.items()
            if name.startswith(_APPARMOR_ANNOTATION)
            and profile not in ("", "runtime/default")
            and not profile.startswith("localhost/")
        )
        if annotations:
            setters = " and ".join(filter(None, (setters, _plural("annotation", annotations))))
        if values := values + annotations:
            detail = f"{setters} must not set AppArmor profile type to {_quoted(values)}"
            yield Violation(_plural("forbidden AppArmor profile", values), detail)

    def added_capabilities(self) -> Iterator[Violation]:
        if detail := self._added(_DEFAULT_CAPABILITIES):
            yield Violation("non-default capabilities", detail)

    def host_namespaces(self) -> Iterator[Violation]:
        if shared := [
            name for name in ("hostNetwork", "hostPID", "hostIPC") if self.spec.get(name)
        ]:
            yield Violation("host namespaces", ", ".join(f"{name}=true" for name in shared))

    def host_paths(self) -> Iterator[Violation]:
        volumes = self.spec.get("volumes") or ()
        if names := [volume.get("name", "") for volume in volumes if "hostPath" in volume]:
            yield Violation("hostPath volumes", _named("volume", names))

    def host_ports(self) -> Iterator[Violation]:
        used = [
            (container.get("name", ""), str(port["hostPort"]))
            for container in self._containers
            for port in container.get("ports") or ()
            if port.get("hostPort")
        ]
        if used:
            users = _uses("container", list(dict(used)))
            ports = sorted({port for _, port in used})
            yield Violation("hostPort", f"{users} {_plural('hostPort', ports)} {', '.join(ports)}")

    def probe_hosts(self) -> Iterator[Violation]:
        used = [
            (container.get("name", ""), host)
            for container in self._containers
            for handler in (
                *map(container.get, _PROBES),
                *(container.get("lifecycle") or {}).values(),
            )
            for action in ("httpGet", "tcpSocket")
            if (host := ((handler or {}).get(action) or {}).get("host"))
        ]
        if used:
            reason, hosts = "probe or lifecycle host", sorted({host for _, host in used})
            yield Violation(
                reason, f"{_uses('container', sorted(dict(used)))} {_named(reason, hosts)}"
            )

    def privileged(self) -> Iterator[Violation]:
        if setters := self._containers_where(lambda context: context.get("privileged")):
            yield Violation("privileged", f"{setters} must not set securityContext.privileged=true")

    def proc_mount(self) -> Iterator[Violation]:
        def bad_types(context: Json) -> list[str]:
            return (
                [] if context.get("procMount", "Default") == "Default" else [context["procMount"]]
            )

        if setters := self._containers_where(bad_types):
            types = _quoted(self._values(bad_types))
            yield Violation(
                "procMount", f"{setters} must not set securityContext.procMount to {types}"
            )

    def selinux(self) -> Iterator[Violation]:
        def bad_types(context: Json) -> list[str]:
            type_ = (context.get("seLinuxOptions") or {}).get("type", "")
            return [] if type_ in _SELINUX_TYPES else [type_]

        def bad_fields(context: Json) -> list[str]:
            options = context.get("seLinuxOptions") or {}
            return [f"{field} may not be set" for field in ("user", "role") if options.get(field)]

        if setters := self._setters(lambda context: bad_types(context) or bad_fields(context)):
            parts = (_named("type", self._values(bad_types)), *self._values(bad_fields)[::-1])
            options = "; ".join(filter(None, parts))
            detail = f"{setters} set forbidden securityContext.seLinuxOptions: {options}"
            yield Violation("seLinuxOptions", detail)

    def seccomp(self, *, is_required: bool) -> Iterator[Violation]:
        field = "securityContext.seccompProfile.type"
        setters, values = self._unconfined("seccompProfile")
        if setters:
            yield Violation(
                "seccompProfile", f"{setters} must not set {field} to {_quoted(values)}"
            )
        elif is_required and (unset := self._unset("seccompProfile")):
            detail = f'pod or {unset} must set {field} to "RuntimeDefault" or "Localhost"'
            yield Violation("seccompProfile", detail)

    def sysctls(self, minor: int) -> Iterator[Violation]:
        names = [sysctl.get("name", "") for sysctl in self._context.get("sysctls") or ()]
        if unsafe := [name for name in names if _SAFE_SYSCTLS.get(name, minor + 1) > minor]:
            yield Violation("forbidden sysctls", ", ".join(unsafe))

    def host_process(self) -> Iterator[Violation]:
        setters = self._setters(
            lambda context: (context.get("windowsOptions") or {}).get("hostProcess")
        )
        if setters:
            detail = f"{setters} must not set securityContext.windowsOptions.hostProcess=true"
            yield Violation("hostProcess", detail)

    # -- restricted --------------------------------------------------

    def _unset(self, field: str) -> str:
        """Name the containers for which neither they nor the pod set a field."""
        return "" if field in self._context else self._containers_where(lambda c: field not in c)

    def privilege_escalation(self) -> Iterator[Violation]:
        field = "allowPrivilegeEscalation"
        if setters := self._containers_where(lambda context: context.get(field) is not False):
            yield Violation(
                f"{field} != false", f"{setters} must set securityContext.{field}=false"
            )

    def dropped_capabilities(self) -> Iterator[Violation]:
        keeping = self._containers_where(
            lambda context: "ALL" not in _capabilities(context, "drop")
        )
        details = (
            keeping and f'{keeping} must set securityContext.capabilities.drop=["ALL"]',
            self._added(("NET_BIND_SERVICE",)),
        )
        if any(details):
            yield Violation("unrestricted capabilities", "; ".join(filter(None, details)))

    def volume_types(self) -> Iterator[Violation]:
        restricted = {
            volume.get("name", ""): source
            for volume in self.spec.get("volumes") or ()
            for source in volume
            if source not in ("name", *_RESTRICTED_VOLUMES)
        }
        if restricted:
            types = _named("restricted volume type", sorted(set(restricted.values())))
            yield Violation("restricted volume types", f"{_uses('volume', [*restricted])} {types}")

    def non_root(self) -> Iterator[Violation]:
        reason, field = "runAsNonRoot != true", "securityContext.runAsNonRoot"
        if setters := self._setters(lambda context: context.get("runAsNonRoot") is False):
            yield Violation(reason, f"{setters} must not set {field}=false")
        elif unset := self._unset("runAsNonRoot"):
            yield Violation(reason, f"pod or {unset} must set {field}=true")

    def root_user(self) -> Iterator[Violation]:
        if setters := self._setters(lambda context: context.get("runAsUser") == 0):
            yield Violation("runAsUser=0", f"{setters} must not set runAsUser=0")

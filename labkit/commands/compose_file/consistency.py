"""Consistency checks of a project: references resolve, names are unique, there are no cycles."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from labkit.base.types import JsonDict
from labkit.commands.compose_file.nodes import ComposeFileError, Mark, Node, nearest

_ERROR_SUFFIX = ": invalid compose project"
_RESOURCE_KEYS = (
    ("cpus", "limits", "cpus"),
    ("mem_limit", "limits", "memory"),
    ("mem_reservation", "reservations", "memory"),
    ("pids_limit", "limits", "pids"),
)


class _ServiceContext:
    """A service's name and YAML node, for errors that point at a position in the file."""

    def __init__(self, name: str, node: Node | None) -> None:
        self.name = name
        self.node = node

    def mark(self, *path: str) -> Mark | None:
        """Return the position of a path within the service, or of its nearest existing parent."""
        node = self.node
        for step in path:
            if isinstance(node, Node) and isinstance(node.value, list):
                matches = (item for item in node.value if step in _scalar_values(item))
                child = next(matches, None)
            else:
                child = node.get(step) if node else None
            if child is None:
                break
            node = child
        return node.at() if node else None

    def fail(self, problem: str, advice: str, *path: str) -> ComposeFileError:
        return ComposeFileError(
            f'service "{self.name}" {problem}{_ERROR_SUFFIX}', self.mark(*path), advice
        )


def _scalar_values(node: Node) -> set[str]:
    if isinstance(node.value, dict):
        return {child.value for child in node.value.values() if isinstance(child.value, str)}
    return {str(node.value)}


def check_services(
    services: Mapping[str, JsonDict],
    disabled: Mapping[str, JsonDict],
    objects: Mapping[str, Mapping[str, JsonDict]],
    nodes: Node | None,
) -> None:
    """Raise ComposeFileError for the first undefined reference or other inconsistency."""
    for name, service in services.items():
        check = _ServiceContext(name, nodes.get(name) if nodes else None)
        if "provider" in service:
            raise check.fail("uses a provider, which is not supported", "", "provider")
        if "image" not in service and "build" not in service:
            raise check.fail(
                "has neither an image nor a build context specified",
                "add 'image: NAME', or 'build: .' for a Dockerfile in this directory",
            )
        _check_objects(check, service, objects)
        _check_dependencies(check, service, services, disabled)
        _check_conflicts(check, service)
    _check_names(services, nodes)
    cycle = find_cycle(services)
    if cycle:
        first = _ServiceContext(cycle[0], nodes.get(cycle[0]) if nodes else None)
        raise ComposeFileError(
            f"dependency cycle detected: {' -> '.join(cycle)}",
            first.mark("depends_on", cycle[1]),
            "none of these services can start first: remove one of the dependencies",
        )


def _check_names(services: Mapping[str, JsonDict], nodes: Node | None) -> None:
    owners: dict[str, str] = {}
    for name, service in services.items():
        container_name = service.get("container_name")
        if container_name in owners:
            raise ComposeFileError(
                f'services.{name}: container name "{container_name}" is already in use '
                f"by service {owners[container_name]}",
                _ServiceContext(name, nodes.get(name) if nodes else None).mark("container_name"),
                "container names must be unique on an engine; remove container_name to let "
                "Compose generate them",
            )
        if container_name:
            owners[container_name] = name


def _check_objects(
    check: _ServiceContext, service: JsonDict, objects: Mapping[str, Mapping[str, JsonDict]]
) -> None:
    build = service.get("build") or {}
    references: tuple[tuple[str, str, Iterable[str], tuple[str, ...]], ...] = (
        ("network", "networks", service.get("networks") or (), ("networks",)),
        (
            "volume",
            "volumes",
            [
                mount["source"]
                for mount in service.get("volumes", ())
                if mount["type"] == "volume" and mount.get("source")
            ],
            ("volumes",),
        ),
        ("build secret", "secrets", _sources(build, "secrets"), ("build", "secrets")),
        ("config", "configs", _sources(service, "configs"), ("configs",)),
        ("secret", "secrets", _sources(service, "secrets"), ("secrets",)),
    )
    for kind, section, names, path in references:
        for name in names:
            if name not in objects[section]:
                advice = nearest(name, objects[section]) or (
                    f"declare it: add '{name}:', indented, under a top-level '{section}:'"
                )
                if section == "volumes" and "/" in name:
                    advice = f"a directory begins with ./ or /: write './{name}'"
                raise check.fail(f"refers to undefined {kind} {name}", advice, *path, name)


def _sources(parent: JsonDict, section: str) -> list[str]:
    return [mount["source"] for mount in parent.get(section, ())]


def _check_dependencies(
    check: _ServiceContext,
    service: JsonDict,
    services: Mapping[str, JsonDict],
    disabled: Mapping[str, JsonDict],
) -> None:
    depends = service.get("depends_on", {})
    for name, dependency in list(depends.items()):
        if name in services:
            continue
        if name in disabled and not dependency.get("required", True):
            del depends[name]
            continue
        advice = nearest(name, services) or f"services here: {', '.join([*services][:8])}"
        if name in disabled:
            profiles = " or ".join(f"--profile {profile}" for profile in disabled[name]["profiles"])
            advice = f"'{name}' belongs to a profile: add {profiles}"
        raise check.fail(f'depends on undefined service "{name}"', advice, "depends_on", name)


def _check_conflicts(check: _ServiceContext, service: JsonDict) -> None:
    if service.get("network_mode") and service.get("networks"):
        raise check.fail(
            "declares mutually exclusive `network_mode` and `networks`",
            "network_mode replaces all networks: keep one of the two",
            "network_mode",
        )
    build = service.get("build") or {}
    if build.get("dockerfile") and build.get("dockerfile_inline"):
        problem = "declares mutually exclusive dockerfile and dockerfile_inline"
        raise check.fail(problem, "keep one of the two", "build", "dockerfile")
    resources = (service.get("deploy") or {}).get("resources") or {}
    for key, section, name in _RESOURCE_KEYS:
        if (
            service.get(key)
            and section in resources
            and resources[section].get(name) != service[key]
        ):
            raise check.fail(
                f"can't set distinct values on '{key}' and 'deploy.resources.{section}.{name}'",
                f"move '{key}' to deploy.resources.{section}, as '{name}'",
                key,
            )
    targets = {mount["target"] for mount in service.get("volumes", ())}
    for text in service.get("tmpfs", ()):
        if (target := text.partition(":")[0]) in targets:
            raise check.fail(f"mounts {target} twice", "keep one of the two mounts", "tmpfs", text)
        targets.add(target)
    replicas = (service.get("deploy") or {}).get("replicas")
    scale = service.get("scale")
    if None not in (scale, replicas) and scale != replicas:
        raise check.fail("can't set distinct values on 'scale' and 'deploy.replicas'", "", "scale")
    field, count = ("scale", scale) if scale is not None else ("deploy.replicas", replicas)
    if service.get("container_name") and (count or 1) > 1:
        raise ComposeFileError(
            f"services.{check.name}: can't set container_name and {field} as container name "
            "must be unique" + _ERROR_SUFFIX,
            check.mark("container_name"),
            "several containers cannot share a name: remove container_name",
        )


def find_cycle(services: Mapping[str, JsonDict]) -> list[str]:
    """Return the first dependency cycle, with its first service repeated at the end, or []."""
    done: set[str] = set()
    for start in services:
        path = {start: iter(services[start].get("depends_on", {}))}  # insertion order is the path
        while path:
            last = next(reversed(path))
            name = next(path[last], None)
            if name is None:
                del path[last]
                done.add(last)
            elif name in path:
                names = list(path)
                return [*names[names.index(name) :], name]
            elif name not in done and name in services:
                path[name] = iter(services[name].get("depends_on", {}))
    return []

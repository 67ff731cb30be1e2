"""The context of one kubectl invocation: its parsed command line and its API client."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass, field
from email.message import Message
from functools import cached_property, partial
from pathlib import Path
from typing import TYPE_CHECKING, Any

from labkit.base.dockerapi.quantities import parse_duration_ns
from labkit.base.errors import CommandError, InvalidParameter
from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.base.output.sanitize import for_terminal
from labkit.client.kube import KubeClient
from labkit.client.kube_api import DEFAULT_TIMEOUT_S
from labkit.client.kubeconfig import read_context
from labkit.client.obstacle import Obstacle, read_obstacle
from labkit.client.spawn import ensure_daemon, has_daemon_died
from labkit.commands.kubectl.discovery import Kind, ResourceRef, RestMapper
from labkit.commands.kubectl.dry_run import DryRun

if TYPE_CHECKING:
    from labkit.client.selection import Selection
    from labkit.commands.grammar.flags import Flags
    from labkit.commands.surface import Surface


@dataclass()
class Call:
    """A command with its flags and arguments, like kubectl's Factory. It connects on first use."""

    name: str
    flags: Flags
    args: list[str]
    after: list[str] | None
    """The arguments after `--`, or None if there was no `--`."""
    surface: Surface
    cwd: Path
    selection: Selection
    known: dict[Any, Any] = field(default_factory=dict)
    """The API clients that a notebook reuses between commands."""
    warnings: list[tuple[str, list[str]]] = field(default_factory=list)
    """The server's warnings for each write, with the kind of the object."""
    images: set[str] = field(default_factory=set)
    """The images in the written objects that the lab's nodes may share instead of pulling."""
    dry_run: DryRun = DryRun.NONE
    change_cause: str = ""
    """The command line that `--record` stores in every object that is written."""
    _has_printed_object = False
    _printed_warnings: tuple[str, ...] = field(default=(), init=False)

    @cached_property
    def client(self) -> KubeClient:
        """The API client for the cluster and user that the flags select."""
        config, context = self.flags["kubeconfig"], self.flags["context"]
        user = self.flags["user"] if isinstance(self.flags["user"], str) else ""
        if self.name.startswith("config "):
            user = ""  # there, --user is a field of the context being edited
        kube_context = read_context(
            self.selection, config=config, context=context, user=user, overrides=self._overrides()
        )
        if has_daemon_died(self.selection.paths) and self._is_lab_server(kube_context.server):
            ensure_daemon(self.selection.paths)
        timeout_s = _request_timeout_s(self.flags["request-timeout"])
        if self.flags["v"]:
            from labkit.commands.kubectl.request_log import URL_LEVEL, LoggingClient

            if self.flags["v"] >= URL_LEVEL:
                logging_client = LoggingClient(
                    kube_context, None, timeout_s, selection=self.selection
                )
                logging_client.level, logging_client.print_line = self.flags["v"], self.warn
                if previous := self.known.get(LoggingClient):
                    previous.close()
                self.known[LoggingClient] = logging_client
                return logging_client
        key = kube_context, timeout_s
        if key not in self.known:
            self.known[key] = KubeClient(kube_context, None, timeout_s, selection=self.selection)
        client: KubeClient = self.known[key]
        client.selection = self.selection  # a notebook keeps the connection from cell to cell
        client.on_read = self._print_warnings
        return client

    def require_runnable_pods(self) -> None:
        """Raise CommandError, before a wait for Pods, if the lab's machine cannot run any."""
        if self._obstacle and self._obstacle.nothing_runs:
            raise CommandError(f"error: Pods cannot start in this lab. {self._obstacle.message}")

    def _is_lab_server(self, server: str) -> bool:
        from labkit.client.targets.selection import is_lab_server

        return is_lab_server(self.selection.paths, server)

    @cached_property
    def _obstacle(self) -> Obstacle | None:
        from labkit.client.engine_api import LabApi

        if not self._is_lab_server(self.client.context.server):
            return None
        with closing(LabApi(self.selection)) as lab:
            return read_obstacle(partial(lab.json, "GET"))

    def _overrides(self) -> dict[str, Any]:
        """Return the kubeconfig settings that flags replace, with absolute file names."""
        files = ("certificate-authority", "client-certificate", "client-key")
        groups = {"as-groups": list(self.flags["as-group"])} if self.flags["as-group"] else {}
        return groups | {
            name: str((self.cwd / value).absolute()) if name in files else value
            for name in (
                "cluster",
                "server",
                "insecure-skip-tls-verify",
                "token",
                "as",
                "as-uid",
                *files,
            )
            if (value := self.flags[name])
        }

    @cached_property
    def kinds(self) -> RestMapper:
        """The resource types that the cluster serves."""
        return RestMapper(self.client)

    @property
    def namespace(self) -> str:
        """The namespace from `-n`, or else from the context."""
        return str(self.flags["namespace"] or self.client.context.namespace)

    def namespace_for(self, kind: Kind, value: Any = None) -> str:
        """Return the namespace for an object of this kind, or "" if it is cluster-scoped."""
        if not kind.namespaced:
            return ""
        object_namespace = ((value or {}).get("metadata") or {}).get("namespace")
        if (
            object_namespace
            and self.flags["namespace"]
            and object_namespace != self.flags["namespace"]
        ):
            raise CommandError(
                f'error: the namespace from the provided object "{object_namespace}" does '
                "not match the "
                f'namespace "{self.flags["namespace"]}". You must pass '
                f"'--namespace={object_namespace}' to "
                "perform this operation."
            )
        return str(object_namespace or self.namespace)

    def out(self, text: str) -> None:
        """Print a line to stdout."""
        self.surface.out(for_terminal(f"{text}\n"))

    def print_object(self, text: str) -> None:
        """Print a formatted object; YAML documents after the first get a separator."""
        if self._has_printed_object and self.flags["output"] == "yaml":
            self.surface.out("---\n")
        self._has_printed_object = True
        self.surface.out(text)

    def warn(self, text: str) -> None:
        """Print a line to stderr."""
        self.surface.err(for_terminal(f"{text}\n"))

    def write(
        self,
        method: str,
        path: str,
        body: Any,
        *,
        manager: str = "",
        content: str = "application/json",
        **query: Any,
    ) -> Any:
        """Send a write, print the server's warnings and return its response.

        Every write of every command passes here, so this decides what a dry run sends. A client
        dry run sends nothing and returns `body`.
        """
        cause = {"metadata": {"annotations": {"kubernetes.io/change-cause": self.change_cause}}}
        is_recorded = bool(self.change_cause) and method != "DELETE"
        holds_metadata = isinstance(body, dict) and not path.endswith("/scale")
        if is_recorded and holds_metadata:
            body = merge_patched(body, cause)
        if self.dry_run is DryRun.CLIENT:
            return body
        metadata = body.get("metadata") if holds_metadata else None
        if method == "POST" and isinstance(metadata, dict):
            # An exported manifest has one, which the upstream API server refuses in a new object.
            body = merge_patched(body, {"metadata": {"resourceVersion": None}})
        dry = {"dryRun": ["All"]} if self.dry_run else {}
        if method == "DELETE":
            # The API server ignores the query of a DELETE that has a body.
            body = {"apiVersion": "v1", "kind": "DeleteOptions", **body, **dry}
        params = {"fieldManager": manager, **query, **dry}
        value, headers = self.client.request(method, path, params, body, content=content)
        if messages := self._print_warnings(headers):
            self.warnings.append((str(value.get("kind", "")), messages))
        if method != "DELETE" and not self.dry_run:
            self.images.update(_borrowable_images(value))
        if is_recorded and not holds_metadata:
            merge = "application/merge-patch+json"
            self.write("PATCH", path.removesuffix("/scale"), cause, content=merge, manager=manager)
        return value

    def _print_warnings(self, headers: Message) -> list[str]:
        """Return the warnings of a response, and print those that this command has not yet."""
        messages = []
        for warning in headers.get_all("Warning") or ():
            text = warning.partition('"')[2].rpartition('"')[0]
            messages.append(text.replace('\\"', '"').replace("\\\\", "\\"))
            if messages[-1] not in self._printed_warnings:
                self._printed_warnings += (messages[-1],)
                self.warn(f"Warning: {messages[-1]}")
        return messages

    def selected_objects(
        self, words: Sequence[str] | None = None
    ) -> list[tuple[Kind, dict[str, Any]]]:
        """Fetch the objects that the arguments and the selectors select."""
        objects = []
        references = self.kinds.parse_references(self.args if words is None else words)
        if not references:
            raise CommandError(
                "error: one or more resources must be specified as <resource> <name> or "
                "<resource>/<name>"
            )
        for kind, name in references:
            path = kind.path(self.search_namespace(kind, name), name)
            if name:
                objects.append((kind, self.client.get(path)))
                continue
            self.require_all_or_selector()
            items = self.client.get(path, **self.selectors)["items"]
            objects += [(kind, {**self._type_meta(kind), **item}) for item in items]
        return objects

    @property
    def selectors(self) -> dict[str, Any]:
        """The query parameters for `--selector` and `--field-selector`."""
        return {
            "labelSelector": self.flags.get("selector", ""),
            "fieldSelector": self.flags.get("field-selector", ""),
        }

    def search_namespace(self, kind: Kind, name: str = "") -> str:
        """Return the namespace to look in, which is "" for all of them. Raises CommandError."""
        if not self.flags.get("all-namespaces"):
            return self.namespace_for(kind)
        if name and kind.namespaced:
            raise CommandError(
                "error: a resource cannot be retrieved by name across all namespaces",
                hint="name its namespace with -n",
            )
        return ""

    def require_all_or_selector(self) -> None:
        """Raise CommandError if a command that changes objects got a type and no way to choose."""
        if self.name in ("autoscale", "expose", "patch") and not self.flags.get("all"):
            raise CommandError("error: resource(s) were provided, but no name was specified")
        if self.flags.get("all") is False and not any(self.selectors.values()):
            raise CommandError(
                "error: resource(s) were provided, but no name was specified",
                hint="name an object, or add --all",
            )

    @staticmethod
    def _type_meta(kind: Kind) -> dict[str, Any]:
        return {"apiVersion": kind.api_version, "kind": kind.kind}

    def single_resource(self, words: Sequence[str] | None = None) -> ResourceRef:
        """Return the single object that the arguments name. Raises CommandError otherwise."""
        references = self.kinds.parse_references(self.args if words is None else words)
        if len(references) != 1 or not references[0].name:
            raise CommandError("error: you must name one object, such as pod/web")
        return references[0]


def _request_timeout_s(text: str) -> float:
    """Return the seconds of `--request-timeout`: a duration, a number, or 0 for the default."""
    try:
        timeout_ns = parse_duration_ns(f"{text}s" if text.isdecimal() else text or "0")
    except InvalidParameter:
        timeout_ns = -1
    if timeout_ns < 0:
        raise CommandError(
            "error: Invalid timeout value. Timeout must be a single integer in seconds, or an "
            "integer followed by a corresponding time unit (e.g. 1s | 2m | 3h)"
        )
    return timeout_ns / 1e9 or DEFAULT_TIMEOUT_S


def _borrowable_images(value: Any) -> Iterator[str]:
    """Yield the images of a pod or workload, except those that the lab too has to pull."""
    if isinstance(value, list):
        for item in value:
            yield from _borrowable_images(item)
    elif isinstance(value, dict):
        image, policy = str(value.get("image")), value.get("imagePullPolicy")
        if policy == "IfNotPresent" or (policy == "Always" and "/" not in image):
            yield image
        for key in ("spec", "template", "jobTemplate", "containers", "initContainers"):
            yield from _borrowable_images(value.get(key))

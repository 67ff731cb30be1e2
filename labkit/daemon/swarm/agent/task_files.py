"""Secrets and configs of tasks: files on a tmpfs, bind-mounted and removed when the task ends.

They are stored as /var/lib/docker/swarm/files/TASK/NUMBER.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing
from typing import Any, NamedTuple

from labkit.base.dockerapi.mount_rows import TASK_FILES
from labkit.base.errors import InvalidParameter, NotFound, Unsupported
from labkit.base.files.extraction import Extractor
from labkit.cluster.swarm.objects import EMPTY, Assignment
from labkit.host.engine.storage.node_mounts import ensure_tmpfs, path_on_node
from labkit.host.image.confined_fs import ConfinedRoot
from labkit.host.isolation.single_id import set_owner
from labkit.host.isolation.spec import HostNamespaces

_MODE = 0o444


class Template(bytes):
    """A file with Go templates in it (`--template-driver golang`)."""


class _File(NamedTuple):
    key: str
    """secrets/ID or configs/ID"""
    name: str
    target: str
    user: int
    group: int
    mode: int


class TaskFiles:
    """The secret and config files of one node's tasks."""

    def __init__(
        self, host: HostNamespaces | None, hostname: str = "", *, has_shared_id: bool = False
    ) -> None:
        self._host = host
        self._hostname = hostname
        self._has_shared_id = has_shared_id

    async def write(self, task: Assignment, data: Mapping[str, bytes]) -> list[dict[str, Any]]:
        """Write a task's files and return their mounts.

        `data` is keyed by `secrets/ID` and `configs/ID`. Raises NotFound or InvalidParameter.
        """
        files = list(_files(task))
        if not files:
            return []
        if self._host is None:
            raise Unsupported("a lab without containers cannot mount secrets and configs")
        rendered = {
            file.key: render_template(content, task, self._hostname, data)
            for file in files
            if isinstance(content := data.get(file.key), Template)
        }
        await ensure_tmpfs(self._host, TASK_FILES, 0o700)
        return await asyncio.to_thread(
            self._write, self._host, task.id, files, {**data, **rendered}
        )

    def _write(
        self, host: HostNamespaces, task_id: str, files: list[_File], data: Mapping[str, bytes]
    ) -> list[dict[str, Any]]:
        source = f"{TASK_FILES}/{task_id}"
        node = ConfinedRoot(path_on_node(host, "/"))
        mounts = []
        for number, file in enumerate(files):
            if file.key not in data:
                kind = file.key.partition("s/")[0]
                raise NotFound(f"{kind} {file.name} was not delivered with the task")
            with (
                node.directory(source, 0o700) as directory,
                closing(Extractor(directory)) as extractor,
                extractor.new_file(str(number)) as opened,
            ):
                opened.write(data[file.key])
                opened.flush()
                set_owner(opened.fileno(), file.user, file.group, has_shared_id=self._has_shared_id)
                # After chown(2), which clears the set-user-ID and set-group-ID bits.
                os.fchmod(opened.fileno(), file.mode)
            mounts.append(
                {
                    "Type": "bind",
                    "Source": f"{source}/{number}",
                    "Target": file.target,
                    "ReadOnly": True,
                }
            )
        return mounts

    async def forget(self, task_id: str) -> None:
        """Remove a task's files, if it has any."""
        if self._host is not None:
            node = ConfinedRoot(path_on_node(self._host, "/"))
            await asyncio.to_thread(node.discard, f"{TASK_FILES}/{task_id}")


def render_template(
    template: Template, task: Assignment, hostname: str, data: Mapping[str, bytes]
) -> bytes:
    """Render a templated secret or config for one task. Raises InvalidParameter on failure.

    `env NAME`, `secret TARGET` and `config TARGET` refer to the task's own values.
    """
    from labkit.base.go.template import CallError, TemplateError, TemplateSyntaxError, render

    container = task.spec.get("ContainerSpec") or EMPTY
    variables = dict(entry.partition("=")[::2] for entry in container.get("Env") or ())

    def reader(kind: str, prefix: str) -> Callable[[str], str]:
        keys = {
            (reference.get("File") or EMPTY).get(
                "Name"
            ): f"{kind.lower()}/{reference[f'{prefix}ID']}"
            for reference in container.get(kind) or ()
        }

        def read(target: str) -> str:
            content = data.get(keys.get(target, ""))
            if content is None:
                raise CallError(f"{prefix.lower()} target {target} not found")
            return content.decode(errors="replace")

        return read

    fields = {
        "Service": {"ID": task.service_id, "Name": task.service_name, "Labels": {}},
        "Node": {"ID": task.node_id, "Hostname": hostname},
        "Task": {"ID": task.id, "Name": task.name, "Slot": str(task.slot or task.node_id)},
    }
    functions = {
        "env": lambda name: variables.get(name, ""),
        "secret": reader("Secrets", "Secret"),
        "config": reader("Configs", "Config"),
    }
    try:
        return render(template.decode(), fields, functions=functions).encode()
    except (TemplateError, TemplateSyntaxError, UnicodeDecodeError) as error:
        raise InvalidParameter(f"cannot render a template of {task.name}: {error}") from None


def _files(task: Assignment) -> Iterator[_File]:
    """Yield the files that a task references, skipping configs that have no file target."""
    container = task.spec.get("ContainerSpec") or EMPTY
    for kind, prefix, default_dir in (
        ("Secrets", "Secret", "/run/secrets/"),
        ("Configs", "Config", "/"),
    ):
        for reference in container.get(kind) or ():
            file = reference.get("File")
            if not file:
                continue
            name, target = str(reference.get(f"{prefix}Name", "")), str(file.get("Name") or "")
            try:
                user, group = int(file.get("UID") or 0), int(file.get("GID") or 0)
            except ValueError:
                raise InvalidParameter(f"{prefix} {name}: UID and GID must be numbers") from None
            yield _File(
                f"{kind.lower()}/{reference[f'{prefix}ID']}",
                name,
                target if target.startswith("/") else default_dir + (target or name),
                user,
                group,
                int(file.get("Mode") or _MODE) & 0o7777,
            )

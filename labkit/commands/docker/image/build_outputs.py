"""The destinations of a build's result: `--output`, `--load` and `--push`."""

from __future__ import annotations

import csv
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError, LabkitError
from labkit.commands.docker.image.extraction import extract_archive
from labkit.commands.docker.options.reference import parse_image_name
from labkit.commands.docker.registry.credentials import auth_header
from labkit.commands.output_file import output_file

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


Report = Callable[[Mapping[str, Any]], None]

_ATTRIBUTES = {
    "local": ("dest",),
    "tar": ("dest",),
    "docker": ("dest", "name"),
    "oci": ("dest", "name"),
    "image": ("name", "push"),
    "registry": ("name",),
    "cacheonly": (),
}
_TITLES = {
    "local": "exporting to client directory",
    "tar": "exporting to client tarball",
    "docker": "exporting to docker image format",
    "oci": "exporting to oci image format",
}


def _key_values(text: str) -> dict[str, str]:
    """Parse a flag's value of the form `key=value,key=value`. Raises CommandError."""
    values = {}
    for field in next(csv.reader([text.replace("\n", " ")]), []):
        key, equals, value = field.partition("=")
        if not equals:
            raise CommandError(f"invalid value {field}", hint="write key=value,key=value")
        values[key.strip().lower()] = value
    return values


@dataclass(frozen=True, slots=True)
class BuildOutputs:
    """The image's tags, whether they are pushed, and the (type, destination) of each file."""

    tags: tuple[str, ...]
    push: bool
    files: tuple[tuple[str, str], ...]

    @classmethod
    def from_flags(cls, call: Call) -> BuildOutputs:
        """Read and validate the flags. Raises CommandError."""
        flags = call.flags
        tags, push, files = list(flags["tag"]), flags["push"], []
        is_image = not flags["output"] or flags["load"] or push
        for text in flags["output"]:
            shorthand = {"type": "tar" if text == "-" else "local", "dest": text}
            values = _key_values(text) if "type=" in text or "dest=" in text else shorthand
            kind = values.pop("type", "")
            if kind not in _ATTRIBUTES:
                raise CommandError(
                    f'exporter "{kind}" could not be found',
                    hint=f"type= is one of {', '.join(_ATTRIBUTES)}",
                )
            for key in values.keys() - _ATTRIBUTES[kind]:
                raise CommandError(f"the {kind} exporter of the lab has no attribute {key}")
            tags += filter(None, values.get("name", "").split(","))
            push = push or kind == "registry" or values.get("push") in ("true", "1")
            is_image = is_image or "name" in _ATTRIBUTES[kind]
            if kind in ("local", "tar", "oci") or "dest" in values:
                files.append((kind, _destination(call, kind, values.get("dest", ""))))
        if push and not tags:
            raise CommandError("tag is needed when pushing to registry", hint="add -t NAME")
        return cls(tuple(tags) if is_image else (), push, tuple(files))

    @property
    def uses_stdout(self) -> bool:
        return any(destination == "-" for _, destination in self.files)

    def deliver(self, call: Call, image_id: str, report: Report) -> None:
        """Write the files and push the tags, reporting each as a step."""
        steps: list[tuple[str, Callable[..., None], tuple[Any, ...]]] = [
            (f"{_TITLES[kind]} {destination}", self._write, (image_id, kind, destination))
            for kind, destination in self.files
        ]
        steps += [(f"pushing {tag}", _push, (tag, report)) for tag in self.tags if self.push]
        for title, action, args in steps:
            report({"vertex": title})
            try:
                action(call, *args)
            except LabkitError as error:
                report({"vertex": title, "state": "ERROR", "reason": error.message})
                raise
            report({"vertex": title, "state": "DONE"})

    def _write(self, call: Call, image_id: str, kind: str, destination: str) -> None:
        query: dict[str, Any] = {"image": image_id}
        path = "/build/files"
        if kind in ("docker", "oci"):  # `docker save` writes both formats in one archive
            path, query = "/images/get", {"names": list(self.tags) or [image_id]}
        with call.client.open("GET", path, query=query) as response:
            if kind == "local":
                extract_archive(call, response, call.cwd / destination, ".", ".")
            elif destination == "-":
                for data in response.chunks():
                    call.surface.out_bytes(data)
            else:
                with output_file(call.cwd / destination) as file:
                    file.writelines(response.chunks())


def _destination(call: Call, kind: str, destination: str) -> str:
    if kind == "local":
        if destination in ("", "-"):
            raise CommandError("dest is required for local exporter", hint="write dest=DIRECTORY")
        if (call.cwd / destination).is_file():
            raise CommandError(f"destination directory {destination} is a file")
    elif destination in ("", "-"):
        if call.surface.stdout_is_terminal or call.surface.redraws:
            raise CommandError(
                f"dest file is required for {kind} exporter. refusing to write to console"
            )
    elif (call.cwd / destination).is_dir():
        raise CommandError(f"destination file {destination} is a directory")
    return destination or "-"


def _push(call: Call, tag: str, report: Report) -> None:
    name = parse_image_name(tag)
    query = {"tag": name.tag or "latest"}
    headers = auth_header(name.domain, call.selection)
    for line in call.client.stream(
        "POST", f"/images/{name.name}/push", query=query, headers=headers
    ):
        if line.get("error"):
            raise CommandError(f"failed to push {tag}: {line['error']}", hint=line.get("hint"))
        if "digest:" in line.get("status", ""):
            report({"vertex": f"pushing {tag}", "status": line["status"]})

"""The `kubectl cp` command, which streams tar archives through `exec`."""

from __future__ import annotations

import contextlib
import io
import os
import posixpath
import tarfile
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.files.extraction import extracting_to
from labkit.base.types import JsonDict
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.pod_selection import get_pod, select_container
from labkit.commands.kubectl.remote_command import ContainerStream, StreamError

COMMANDS = (
    Command(
        "cp",
        "SOURCE DESTINATION",
        "Copy files to or from a container",
        "cmd.cp:copy",
        operands=(2, 2),
        flags="""\
-c, --container string | The name of the container, if the pod has several
    --no-preserve      | Do not keep file owners and permissions in the container
""",
    ),
)


def _parse_file_spec(text: str) -> tuple[str, str, str]:
    """Split `[[NAMESPACE/]POD:]PATH` into its three parts; the pod is "" for a local path."""
    pod, colon, path = text.partition(":")
    if not colon or text.startswith(("/", "./", "../")):
        return "", "", text
    namespace, slash, name = pod.rpartition("/")
    return namespace if slash else "", name, path


def copy(call: Call) -> int:
    """Run `kubectl cp`."""
    source, target = map(_parse_file_spec, call.args)
    if bool(source[1]) == bool(target[1]):
        raise CommandError("error: one of src or dest must be a local file specification")
    namespace, name, _ = source if source[1] else target
    if namespace:
        call.flags.values["namespace"] = namespace
    pod = get_pod(call, name)
    metadata, container = pod["metadata"], select_container(call, pod)
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}/exec"
    common = {"container": container, "stdout": True, "stderr": True}
    if source[1]:
        return _copy_from_pod(call, path, common, source[2], call.cwd / target[2])
    return _copy_to_pod(call, path, common, call.cwd / source[2], target[2])


def _check_exit_code(stream: ContainerStream, error_output: bytes) -> int:
    if stream.exit_code:
        raise CommandError(
            f"error: {error_output.decode(errors='replace').strip()}\ncommand terminated with "
            f"exit code {stream.exit_code}",
            stream.exit_code,
        )
    return 0


def _copy_to_pod(call: Call, path: str, common: JsonDict, source: Path, target: str) -> int:
    if not source.exists():
        raise CommandError(f"error: {source} doesn't exist in local filesystem")
    directory, _, name = target.rpartition("/")
    probe = ContainerStream(call.client, path, {**common, "command": ["test", "-d", target or "."]})
    while probe.read_frame() is not None:
        pass
    with contextlib.suppress(StreamError):  # an image may have tar without test
        if probe.exit_code == 0:
            directory, name = target, source.name
    probe.close()
    tar_data = io.BytesIO()
    with tarfile.open(fileobj=tar_data, mode="w") as archive:
        archive.add(source, name or source.name)
    command = ["tar", "-xmf", "-", "-C", directory or ("/" if target.startswith("/") else ".")]
    if call.flags["no-preserve"]:
        command[1:1] = ["--no-same-permissions", "--no-same-owner"]
    stream = ContainerStream(call.client, path, {**common, "stdin": True, "command": command})
    data = tar_data.getbuffer()
    for start in range(0, len(data), 1 << 15):
        stream.write(bytes(data[start : start + (1 << 15)]))
    stream.close_stdin()
    output = b""
    while (frame := stream.read_frame()) is not None:
        output += frame[1]
    return _check_exit_code(stream, output)


def _copy_from_pod(call: Call, path: str, common: JsonDict, source: str, target: Path) -> int:
    stream = ContainerStream(call.client, path, {**common, "command": ["tar", "cf", "-", source]})
    tar_data, error_output = io.BytesIO(), b""
    while (frame := stream.read_frame()) is not None:
        if frame[0] == 1:
            tar_data.write(frame[1])
        else:
            error_output += frame[1]
    _check_exit_code(stream, error_output)
    tar_data.seek(0)
    try:
        with tarfile.open(fileobj=tar_data) as archive:
            _extract(call, archive, source, Path(os.path.realpath(target)))
    except (OSError, ValueError, tarfile.TarError) as error:
        reason = getattr(error, "strerror", None) or error
        raise CommandError(f"error: cannot copy {source} to {target}: {reason}") from error
    return 0


def _extract(call: Call, archive: tarfile.TarFile, source: str, target: Path) -> None:
    # tar drops a leading slash, and everything up to the last "..".
    prefix = Path(f"/{source}/".rpartition("/../")[2].strip("/"))
    if target.is_dir():
        directory, root = target, Path(prefix.name)
    elif target.exists() and not target.is_file():
        raise CommandError(f"error: {target} must be a directory or a regular file")
    else:
        directory, root = target.parent, Path(target.name)

    def local_name(name: str) -> str:
        path = Path(posixpath.normpath(name.lstrip("/")))
        is_inside = path.is_relative_to(prefix) and ".." not in path.parts
        return str(root / path.relative_to(prefix)) if is_inside else ""

    with extracting_to(directory) as extractor:
        for member in archive:
            if member.issym():
                call.warn(f"warning: skipping symlink: {member.name!r}")
            elif not local_name(member.name):
                call.warn(f"warning: {member.name} is outside the target directory and was skipped")
            else:
                member.name, member.linkname = local_name(member.name), local_name(member.linkname)
                extractor.add_member(archive, member)

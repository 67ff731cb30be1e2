"""`docker context create`, `update`, `rm`, `export` and `import`: the context store.

Each context is a directory below `contexts/` in Docker's configuration directory, named by the hash
of its name. The layout is the Docker CLI's, so the real client can use these contexts.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import re
import shutil
import tarfile
import zipfile
from collections.abc import Mapping
from pathlib import Path
from shlex import quote
from typing import TYPE_CHECKING, Any

from labkit.base.errors import CommandError
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_bytes
from labkit.client.node_contexts import NODE_MARK, node_contexts, select_lesson_context, select_node
from labkit.client.selection import Selection
from labkit.commands.docker.registry.credentials import config_lock, write_config

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_NAME = re.compile(r"[a-zA-Z0-9][a-zA-Z0-9_.+-]+\Z")
_FILES = {"ca": "ca.pem", "cert": "cert.pem", "key": "key.pem"}
_TRUE = frozenset({"1", "t", "T", "TRUE", "true", "True"})
_FALSE = frozenset({"0", "f", "F", "FALSE", "false", "False"})
_KEYS = frozenset({"from", "host", "skip-tls-verify", *_FILES})
# The size limit of a context, so that an untrusted archive cannot fill the disk.
_BYTES_MAX = 10 * 1024 * 1024


def context_dirs(name: str, selection: Selection) -> tuple[Path, Path]:
    """Return the directories of a context's metadata and of its certificates."""
    key = hashlib.sha256(name.encode()).hexdigest()
    root = selection.engine.config_dir / "contexts"
    return root / "meta" / key, root / "tls" / key


def all_contexts(selection: Selection) -> dict[str, dict[str, Any]]:
    """Return the lab's nodes and the stored contexts, which hide nodes of the same name."""
    return node_contexts(selection.paths) | selection.engine.read_contexts()


def is_node(name: str, selection: Selection) -> bool:
    """Return whether a context's name means a node of the lab."""
    return name in node_contexts(selection.paths) and (
        selection.engine.defaults_to_lab or not _exists(name, selection)
    )


def load_context(name: str, selection: Selection) -> dict[str, Any]:
    """Return a context's metadata. Raises CommandError with the Docker CLI's message."""
    metadata = all_contexts(selection).get(name)
    if metadata is None:
        meta_dir, _ = context_dirs(name, selection)
        raise CommandError(
            f'context "{name}": context not found: open {meta_dir}/meta.json: '
            "no such file or directory",
            hint="docker context ls shows the contexts that exist",
        )
    return metadata


def _check_name(name: str) -> None:
    if name == "default":
        raise CommandError('"default" is a reserved context name')
    if not name:
        raise CommandError("context name cannot be empty")
    if not _NAME.match(name):
        raise CommandError(
            f'context name "{name}" is invalid, names are validated against regexp '
            '"^[a-zA-Z0-9][a-zA-Z0-9_.+-]+$"'
        )


def _default_endpoint(call: Call) -> dict[str, Any]:
    return {"Host": call.client.address, "SkipTLSVerify": False}


def _metadata_of(call: Call, name: str) -> dict[str, Any]:
    if name == "default":
        return {
            "Metadata": {"Description": "Current DOCKER_HOST based configuration"},
            "Endpoints": {"docker": _default_endpoint(call)},
        }
    return load_context(name, call.selection)


def _endpoint(
    call: Call, options: Mapping[str, str]
) -> tuple[dict[str, Any], dict[str, bytes] | None]:
    """Return the endpoint that `--docker key=value,…` describes, and its certificates.

    The certificates are None if they come from the context named by `from`. Raises CommandError.
    """
    problem = "unable to create docker endpoint config: "
    for key in options:
        if key not in _KEYS:
            raise CommandError(f"{problem}unrecognized config key: {key}")
    if "from" in options:
        try:
            source = _metadata_of(call, options["from"])
        except CommandError as error:
            raise CommandError(f"{problem}{error.message}") from None
        return dict(source["Endpoints"]["docker"]), None
    certificates = {}
    for key, file in _FILES.items():
        if options.get(key):
            path = os.path.expanduser(options[key])
            try:
                certificates[file] = read_bytes(call.cwd / path)
            except OSError as error:
                reason = (error.strerror or "").lower()
                raise CommandError(f"{problem}open {options[key]}: {reason}") from None
    skip_verify = options.get("skip-tls-verify", "false")
    if skip_verify not in _TRUE | _FALSE:
        raise CommandError(f'{problem}skip-tls-verify: parsing "{skip_verify}": invalid syntax')
    endpoint = {"Host": options.get("host", ""), "SkipTLSVerify": skip_verify in _TRUE}
    return endpoint, certificates


def _options(call: Call) -> dict[str, str]:
    return dict(
        pair.partition("=")[::2] for text in call.flags["docker"] for pair in text.split(",")
    )


def _write(
    name: str, meta: Mapping[str, Any], certificates: Mapping[str, bytes], selection: Selection
) -> None:
    """Store a context, replacing its previous content."""
    meta_dir, tls_dir = context_dirs(name, selection)
    try:
        meta_dir.mkdir(parents=True, exist_ok=True)
        with locked(meta_dir / "meta.json"):
            text = json.dumps(meta, separators=(",", ":"), ensure_ascii=False)
            replace_file(meta_dir / "meta.json", text, mode=0o644)
            (meta_dir / NODE_MARK).unlink(missing_ok=True)
            # Keys are replaced before the others are removed, so a full disk loses none.
            for file, content in certificates.items():
                (tls_dir / "docker").mkdir(mode=0o700, parents=True, exist_ok=True)
                replace_file(tls_dir / "docker" / file, content)
            for path in tls_dir.glob("docker/*"):
                if path.name not in certificates:
                    path.unlink()
            if not certificates:
                shutil.rmtree(tls_dir, ignore_errors=True)
    except OSError as error:
        raise CommandError(f"cannot write {meta_dir}: {error.strerror}") from None


def _certificates(name: str, selection: Selection) -> dict[str, bytes]:
    tls_dir = context_dirs(name, selection)[1] / "docker"
    if not tls_dir.is_dir():
        return {}
    return {file.name: file.read_bytes() for file in sorted(tls_dir.iterdir()) if file.is_file()}


def _exists(name: str, selection: Selection) -> bool:
    return name in selection.engine.read_contexts()


def create(call: Call) -> None:
    """Create a context from options or as a copy of another."""
    name, flags = call.args[0], call.flags
    _check_name(name)
    if _exists(name, call.selection):
        raise CommandError(f'context "{name}" already exists')
    source = flags["from"]
    if flags["docker"]:
        endpoint, new_certificates = _endpoint(call, _options(call))
        certificates = (
            _certificates(_options(call)["from"], call.selection)
            if new_certificates is None
            else new_certificates
        )
        metadata: dict[str, Any] = {}
    else:
        base = _metadata_of(call, source or current_name(call))
        endpoint = base["Endpoints"]["docker"]
        metadata = dict(base.get("Metadata") or {})
        certificates = _certificates(source or current_name(call), call.selection)
    if flags["description"]:
        metadata["Description"] = flags["description"]
    meta = {"Name": name, "Metadata": metadata, "Endpoints": {"docker": endpoint}}
    _write(name, meta, certificates, call.selection)
    call.surface.out(f"{name}\n")
    call.surface.err(f'Successfully created context "{name}"\n')


def current_name(call: Call) -> str:
    """Return the name of the context that a command uses."""
    return call.client.context_name or call.selection.current_context()


def _refuse_node(name: str, selection: Selection) -> None:
    if is_node(name, selection):
        raise CommandError(
            f'context "{name}" is a node of the lab, and lasts as long as that node',
            hint=f"`docker context create NAME --from {quote(name)}` makes a copy of your own",
        )


def update(call: Call) -> None:
    """Change a context's description or its engine."""
    name, flags = call.args[0], call.flags
    _check_name(name)
    _refuse_node(name, call.selection)
    meta = dict(load_context(name, call.selection))
    certificates = _certificates(name, call.selection)
    if flags["description"]:
        meta["Metadata"] = {**(meta.get("Metadata") or {}), "Description": flags["description"]}
    if flags["docker"]:
        endpoint, new_certificates = _endpoint(call, _options(call))
        certificates = (
            _certificates(_options(call)["from"], call.selection)
            if new_certificates is None
            else new_certificates
        )
        meta["Endpoints"] = {**(meta.get("Endpoints") or {}), "docker": endpoint}
    _write(name, meta, certificates, call.selection)
    call.surface.out(f"{name}\n")
    call.surface.err(f'Successfully updated context "{name}"\n')


def remove(call: Call) -> int:
    """Remove contexts. The current one is removed only with --force."""
    failed = []
    current = current_name(call)
    for name in call.args:
        try:
            _remove(call, name, current)
        except CommandError as error:
            failed.append(error.message)
        else:
            call.surface.out(f"{name}\n")
    if failed:
        raise CommandError("\n".join(failed))
    return 0


def _remove(call: Call, name: str, current: str) -> None:
    force = call.flags["force"]
    if name == "default":
        raise CommandError('context "default" cannot be removed')
    if not _exists(name, call.selection):
        if force:
            return
        _refuse_node(name, call.selection)
        raise CommandError(f'context "{name}" does not exist')
    if name == current:
        if not force:
            raise CommandError(f'context "{name}" is in use, set -f flag to force remove')
        set_current("default", call.selection)
    for directory in context_dirs(name, call.selection):
        shutil.rmtree(directory, ignore_errors=True)


def set_current(name: str, selection: Selection) -> None:
    """Select a context: a node in the lab, another in Docker's file. Raises CommandError."""
    if is_node(name, selection):
        select_node(name, selection.paths)
        return
    select_node("", selection.paths)
    if selection.engine.defaults_to_lab:
        select_lesson_context(name, selection.paths)
        return
    if name == "default" and not os.path.exists(selection.engine.config_dir / "config.json"):
        return
    with config_lock(selection):
        config = selection.engine.read_config()
        if config.get("currentContext", "default") == name:
            return
        if name == "default":
            config.pop("currentContext", None)
        else:
            config["currentContext"] = name
        write_config(config, selection)


# -- archives ------------------------------------------------------------------------------


def export(call: Call) -> None:
    """Write a context and its certificates as a tar archive."""
    name = call.args[0]
    target = call.args[1] if len(call.args) > 1 else f"{name}.dockercontext"
    if name != "default":
        _check_name(name)
    content = _archive(_metadata_of(call, name), _certificates(name, call.selection))
    if target == "-":
        if call.surface.stdout_is_terminal:
            raise CommandError("cowardly refusing to export to a terminal, specify a file path")
        call.surface.out_bytes(content)
        return
    try:
        descriptor = os.open(call.cwd / target, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
        with open(descriptor, "wb") as file:
            file.write(content)
    except OSError as error:
        raise CommandError(f"open {target}: {(error.strerror or '').lower()}") from None
    call.surface.err(f'Written file "{target}"\n')


def _archive(meta: Mapping[str, Any], certificates: Mapping[str, bytes]) -> bytes:
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as tar:
        _add(tar, "meta.json", json.dumps(meta, separators=(",", ":")).encode(), 0o644)
        for directory in ("tls", *(("tls/docker",) if certificates else ())):
            member = tarfile.TarInfo(directory)
            member.type, member.mode = tarfile.DIRTYPE, 0o700
            tar.addfile(member)
        for file, content in certificates.items():
            _add(tar, f"tls/docker/{file}", content, 0o600)
    return buffer.getvalue()


def _add(tar: tarfile.TarFile, name: str, content: bytes, mode: int) -> None:
    member = tarfile.TarInfo(name)
    member.size, member.mode = len(content), mode
    tar.addfile(member, io.BytesIO(content))


def import_context(call: Call) -> None:
    """Create a context from an archive written by `context export`."""
    name, source = call.args
    if _exists(name, call.selection):
        raise CommandError(f'context "{name}" already exists')
    if source == "-":
        if call.surface.stdin is None:
            raise CommandError("there is no stdin to read from")
        content = call.surface.stdin.read(_BYTES_MAX + 1)
    else:
        try:
            with open(call.cwd / source, "rb") as file:
                content = file.read(_BYTES_MAX + 1)
        except OSError as error:
            raise CommandError(f"open {source}: {(error.strerror or '').lower()}") from None
    if len(content) > _BYTES_MAX:
        raise CommandError(f"read: the max limit of {_BYTES_MAX} bytes has been exceeded")
    _check_name(name)
    members = _members(content)
    try:
        meta = json.loads(members.pop("meta.json"))
        meta = {**meta, "Name": name}
    except KeyError:
        raise CommandError("invalid context: no metadata found") from None
    except (ValueError, TypeError) as error:
        raise CommandError(f"invalid context: {error}") from None
    prefix = "tls/docker/"
    certificates = {
        path.removeprefix(prefix): data
        for path, data in members.items()
        if path.startswith(prefix) and "/" not in path.removeprefix(prefix)
    }
    _write(name, meta, certificates, call.selection)
    call.surface.out(f"{name}\n")
    call.surface.err(f'Successfully imported context "{name}"\n')


def _check_size(name: str, size: int) -> None:
    if size > _BYTES_MAX:
        raise CommandError(f"invalid context: {name} is larger than {_BYTES_MAX} bytes")


def _members(content: bytes) -> dict[str, bytes]:
    """Return the files of a tar or zip archive by path. Nothing is extracted to disk."""
    files: dict[str, bytes] = {}
    try:
        if content.startswith(b"PK"):
            with zipfile.ZipFile(io.BytesIO(content)) as archive:
                for entry in archive.infolist():
                    _check_size(entry.filename, entry.file_size)
                    if not entry.is_dir():
                        files[entry.filename] = archive.read(entry)
        elif content:
            with tarfile.open(fileobj=io.BytesIO(content)) as tar:
                for member in tar:
                    file = tar.extractfile(member) if member.isreg() else None
                    if file is not None:
                        _check_size(member.name, member.size)
                        files[member.name] = file.read()
    except (tarfile.TarError, zipfile.BadZipFile) as error:
        raise CommandError(f"invalid context: {error}") from None
    return files

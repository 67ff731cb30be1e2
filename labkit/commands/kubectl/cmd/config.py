"""The `kubectl config` commands, which read and edit kubeconfig files."""

from __future__ import annotations

import base64
import json
import os
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from copy import deepcopy
from pathlib import Path

from labkit.base.errors import CommandError
from labkit.base.stored_file import locked, replace_file
from labkit.base.text_files import read_text
from labkit.base.types import JsonDict
from labkit.client.kubeconfig import (
    SECTIONS,
    MergedConfig,
    config_files,
    merge_configs,
    read_config,
)
from labkit.commands.grammar.tree import Command
from labkit.commands.kubectl.call import Call
from labkit.commands.kubectl.options import OUTPUT, TEMPLATE
from labkit.commands.kubectl.printers.formats import columns, format_object, is_object_format
from labkit.commands.kubectl.serialization import as_yaml

__all__ = [
    "COMMANDS",
    "current_context",
    "delete_cluster",
    "delete_context",
    "delete_user",
    "get_clusters",
    "get_contexts",
    "get_users",
    "rename_context",
    "set_cluster",
    "set_context",
    "set_credentials",
    "set_property",
    "unset_property",
    "use_context",
    "view",
]


COMMANDS = (
    Command(
        "config current-context",
        "",
        "Print the name of the current context",
        "cmd.config:current_context",
    ),
    Command(
        "config view",
        "[flags]",
        "Show the kubeconfig, with credentials hidden",
        "cmd.config:view",
        flags=OUTPUT
        + TEMPLATE
        + """\
    --flatten | Embed the certificate and key files in the output
    --minify  | Show only the entries that the current context uses
    --raw     | Show tokens, certificates and keys instead of hiding them
""",
    ),
    Command(
        "config get-contexts",
        "[NAME]",
        "List the contexts in the kubeconfig",
        "cmd.config:get_contexts",
        flags=OUTPUT + "    --no-headers | Omit the header row\n",
    ),
    Command(
        "config get-clusters", "", "List the clusters in the kubeconfig", "cmd.config:get_clusters"
    ),
    Command("config get-users", "", "List the users in the kubeconfig", "cmd.config:get_users"),
    Command(
        "config use-context",
        "NAME",
        "Switch the current context",
        "cmd.config:use_context",
        spellings=("config use",),
        operands=(1, 1),
    ),
    Command(
        "config set-context",
        "NAME | --current",
        "Create or change a context in the kubeconfig",
        "cmd.config:set_context",
        flags="""\
    --current        | Change the current context instead of a named one
    --cluster string | The name of the cluster that the context uses
    --user string    | The name of the user that the context uses
""",
    ),
    Command(
        "config set-cluster",
        "NAME --server=URL",
        "Create or change a cluster in the kubeconfig",
        "cmd.config:set_cluster",
        operands=(1, 1),
        flags="""\
    --server string                | The URL of the cluster's API server
    --certificate-authority string | The path of the cluster's CA certificate
    --embed-certs                  | Store file contents in the kubeconfig instead of paths
    --proxy-url string             | The URL of a proxy to reach the server through
    --tls-server-name string       | The name to expect in the server's certificate
    --insecure-skip-tls-verify     | Do not verify the server's certificate (insecure)
""",
    ),
    Command(
        "config set-credentials",
        "NAME --token=TOKEN",
        "Create or change a user in the kubeconfig",
        "cmd.config:set_credentials",
        operands=(1, 1),
        flags="""\
    --token string              | The user's bearer token
    --username string           | The user name for basic authentication
    --password string           | The password for basic authentication
    --client-certificate string | The path of the user's client certificate
    --client-key string         | The path of the client certificate's private key
    --embed-certs               | Store file contents in the kubeconfig instead of paths
""",
    ),
    Command(
        "config set",
        "PROPERTY VALUE",
        "Set one value in the kubeconfig, such as contexts.lab.namespace",
        "cmd.config:set_property",
        operands=(2, 2),
    ),
    Command(
        "config unset",
        "PROPERTY",
        "Remove one value or entry from the kubeconfig, such as users.ann",
        "cmd.config:unset_property",
        operands=(1, 1),
    ),
    Command(
        "config delete-context",
        "NAME",
        "Remove a context from the kubeconfig",
        "cmd.config:delete_context",
        operands=(1, 1),
    ),
    Command(
        "config delete-cluster",
        "NAME",
        "Remove a cluster from the kubeconfig",
        "cmd.config:delete_cluster",
        operands=(1, 1),
    ),
    Command(
        "config delete-user",
        "NAME",
        "Remove a user from the kubeconfig",
        "cmd.config:delete_user",
        operands=(1, 1),
    ),
    Command(
        "config rename-context",
        "OLD NEW",
        "Rename a context in the kubeconfig",
        "cmd.config:rename_context",
        operands=(2, 2),
    ),
)

_EMPTY: JsonDict = {
    "apiVersion": "v1",
    "kind": "Config",
    "clusters": [],
    "contexts": [],
    "current-context": "",
    "users": [],
}
_REDACTED = {"client-key-data": "DATA+OMITTED", "client-certificate-data": "DATA+OMITTED",
           "certificate-authority-data": "DATA+OMITTED", "token": "REDACTED",
           "password": "REDACTED"}  # fmt: skip


_CONTEXT_COLUMNS = ["CURRENT", "NAME", "CLUSTER", "AUTHINFO", "NAMESPACE"]


def _files(call: Call) -> list[Path]:
    return config_files(call.paths, call.flags["kubeconfig"])


def _defining_file(call: Call, section: str = "", name: str = "") -> Path:
    """Return the file that defines an entry, or else the first file that exists."""
    files = _files(call)
    default = next(filter(os.path.exists, files), files[0])
    return merge_configs(files).origins.get((section, name), default)


def _read(call: Call) -> JsonDict:
    return {**_EMPTY, **merge_configs(_files(call)).config}


def _read_file(path: Path) -> JsonDict:
    config = {**_EMPTY, **(read_config(path) if os.path.exists(path) else {})}
    return {**config, **{section: config[section] or [] for section in SECTIONS}}


@contextmanager
def _editing(path: Path) -> Iterator[JsonDict]:
    """Yield one kubeconfig file's content under its lock, and store it if the block changed it."""
    try:
        with locked(path):
            before = _read_file(path)
            config = deepcopy(before)
            yield config
            if config != before or not path.exists():
                is_json = path.exists() and read_text(path).lstrip().startswith("{")
                text = json.dumps(config, indent=2) + "\n" if is_json else as_yaml(config)
                replace_file(path, text)
    except OSError as error:
        raise CommandError(f"error: cannot write {path}: {error.strerror}") from None


def _set_current_context(call: Call, name: str) -> None:
    with _editing(_defining_file(call)) as config:
        config["current-context"] = name


def _entry(config: JsonDict, field: str, name: str) -> JsonDict | None:
    return next((entry for entry in config[field] or () if entry["name"] == name), None)


# -- reading ---------------------------------------------------------------------------------------


def view(call: Call) -> int:
    """Run `kubectl config view`."""
    config, flags = _read(call), call.flags
    if not config.get("preferences"):
        config.pop("preferences", None)
    if flags["minify"]:
        name = flags["context"] or config["current-context"]
        context = _entry(config, "contexts", name)
        if context is None:
            raise CommandError(f'error: cannot locate context "{name}"')
        settings = context.get("context") or {}
        config = {
            **config,
            "current-context": name,
            "contexts": [context],
            "clusters": [
                entry for entry in config["clusters"] if entry["name"] == settings.get("cluster")
            ],
            "users": [entry for entry in config["users"] if entry["name"] == settings.get("user")],
        }
    if flags["flatten"]:
        config = _flatten(config, merge_configs(_files(call)))
    if not flags["raw"]:
        config = {
            **config,
            "clusters": [_redact(entry, "cluster") for entry in config["clusters"] or ()],
            "users": [_redact(entry, "user") for entry in config["users"] or ()],
        }
    output = flags["output"]
    call.surface.out(
        format_object(output, config, []) if is_object_format(output) else as_yaml(config)
    )
    return 0


def _redact(entry: JsonDict, inner: str) -> JsonDict:
    redacted = {key: _REDACTED.get(key, value) for key, value in (entry.get(inner) or {}).items()}
    return {**entry, inner: redacted}


def _flatten(config: JsonDict, merged: MergedConfig) -> JsonDict:
    """Return the configuration with the referenced certificate and key files embedded."""

    def embed_files(entry: JsonDict, inner: str) -> JsonDict:
        settings = dict(entry.get(inner) or {})
        for name in ("certificate-authority", "client-certificate", "client-key"):
            if settings.pop(name, ""):
                content = merged.read_file(f"{inner}s", entry["name"], name)
                settings[f"{name}-data"] = base64.b64encode(content).decode()
        return {**entry, inner: settings}

    return {
        **config,
        "clusters": [embed_files(item, "cluster") for item in config["clusters"] or ()],
        "users": [embed_files(item, "user") for item in config["users"] or ()],
    }


def get_contexts(call: Call) -> int:
    """Run `kubectl config get-contexts`."""
    config = _read(call)
    contexts = [
        entry for entry in config["contexts"] or () if not call.args or entry["name"] in call.args
    ]
    for name in call.args:
        if _entry(config, "contexts", name) is None:
            if not call.flags["no-headers"]:
                call.surface.out(columns([_CONTEXT_COLUMNS]))
            raise CommandError(f"error: context {name} not found")
    if call.flags["output"] == "name":
        call.surface.out("".join(f"{entry['name']}\n" for entry in contexts))
        return 0
    rows = [_CONTEXT_COLUMNS]
    for entry in sorted(contexts, key=lambda entry: str(entry["name"])):
        settings, current = entry.get("context") or {}, entry["name"] == config["current-context"]
        cells = [str(settings.get(key, "")) for key in ("cluster", "user", "namespace")]
        rows.append(["*" if current else "", entry["name"], *cells])
    call.surface.out(columns(rows[1:] if call.flags["no-headers"] else rows))
    return 0


def _list_names_handler(field: str) -> Callable[[Call], int]:
    def show(call: Call) -> int:
        call.out("NAME")
        for entry in _read(call)[field] or ():
            call.out(entry["name"])
        return 0

    return show


get_clusters = _list_names_handler("clusters")
get_users = _list_names_handler("users")


# -- changing --------------------------------------------------------------------------------------


def use_context(call: Call) -> int:
    """Run `kubectl config use-context`."""
    config, name = _read(call), call.args[0]
    if _entry(config, "contexts", name) is None:
        raise CommandError(f'error: no context exists with the name: "{name}"')
    _set_current_context(call, name)
    call.out(f'Switched to context "{name}".')
    return 0


def _upsert_entry(call: Call, field: str, inner: str, name: str, changes: JsonDict) -> str:
    """Update or create a kubeconfig entry, and return "modified" or "created"."""
    with _editing(_defining_file(call, field, name)) as config:
        existing = _entry(config, field, name)
        after = {"name": name, inner: {**((existing or {}).get(inner) or {}), **changes}}
        entries = [after if entry is existing else entry for entry in config[field]]
        config[field] = entries if existing is not None else [*entries, after]
    return "modified" if existing is not None else "created"


def _given(call: Call, *names: str) -> JsonDict:
    return {name: call.flags[name] for name in names if call.flags.given(name)}


def set_context(call: Call) -> int:
    """Run `kubectl config set-context`."""
    if call.flags["current"]:
        if call.args:
            raise CommandError("error: you cannot specify both a context name and --current")
        name = _read(call)["current-context"]
        if not name:
            raise CommandError("error: no current context is set")
    elif len(call.args) != 1:
        raise CommandError("error: you must specify a non-empty context name or --current")
    else:
        name = call.args[0]
    outcome = _upsert_entry(
        call, "contexts", "context", name, _given(call, "cluster", "user", "namespace")
    )
    call.out(f'Context "{name}" {outcome}.')
    return 0


def _with_files(call: Call, changes: JsonDict, *names: str) -> JsonDict:
    for name in names:
        if not call.flags.given(name):
            continue
        path = (call.cwd / call.flags[name]).absolute()
        if call.flags["embed-certs"]:
            try:
                changes[f"{name}-data"] = base64.b64encode(path.read_bytes()).decode()
            except OSError as error:
                raise CommandError(f"error: could not read {path}: {error.strerror}") from None
        else:
            changes[name] = str(path)
    return changes


def set_cluster(call: Call) -> int:
    """Run `kubectl config set-cluster`."""
    name = call.args[0]
    changes = _given(call, "server", "insecure-skip-tls-verify", "proxy-url", "tls-server-name")
    _upsert_entry(
        call, "clusters", "cluster", name, _with_files(call, changes, "certificate-authority")
    )
    call.out(f'Cluster "{name}" set.')
    return 0


def set_credentials(call: Call) -> int:
    """Run `kubectl config set-credentials`."""
    name = call.args[0]
    changes = _with_files(
        call, _given(call, "token", "username", "password"), "client-certificate", "client-key"
    )
    _upsert_entry(call, "users", "user", name, changes)
    call.out(f'User "{name}" set.')
    return 0


_PROPERTIES = {
    "clusters": (
        "server", "certificate-authority", "certificate-authority-data", "proxy-url",
        "tls-server-name", "insecure-skip-tls-verify",
    ),
    "contexts": ("cluster", "user", "namespace"),
    "users": (
        "token", "tokenFile", "username", "password", "client-certificate",
        "client-certificate-data", "client-key", "client-key-data", "as", "as-uid",
    ),
}  # fmt: skip


def _parse_property(text: str) -> tuple[str, str, str]:
    """Split `SECTION.NAME[.FIELD]`, where the name may contain dots. Raises CommandError."""
    section, _, rest = text.partition(".")
    if section not in _PROPERTIES or not rest:
        raise CommandError(
            f"error: unable to parse one or more field values of {text}",
            hint="name current-context, or a path such as contexts.NAME.namespace",
        )
    name, _, field = rest.rpartition(".")
    return (section, name, field) if name and field in _PROPERTIES[section] else (section, rest, "")


def set_property(call: Call) -> int:
    """Run `kubectl config set`."""
    path, text = call.args
    if path == "current-context":
        _set_current_context(call, text)
    else:
        section, name, field = _parse_property(path)
        if not field:
            raise CommandError(
                f"error: {path} names no field",
                hint=f"end it with one of: {', '.join(_PROPERTIES[section])}",
            )
        value = text == "true" if field == "insecure-skip-tls-verify" else text
        _upsert_entry(call, section, section[:-1], name, {field: value})
    call.out(f'Property "{path}" set.')
    return 0


def unset_property(call: Call) -> int:
    """Run `kubectl config unset`."""
    if call.args[0] == "current-context":
        _set_current_context(call, "")
    else:
        section, name, field = _parse_property(call.args[0])
        with _editing(_defining_file(call, section, name)) as config:
            entry = _entry(config, section, name)
            if entry is not None and field:
                (entry.get(section[:-1]) or {}).pop(field, None)
            elif entry is not None:
                config[section].remove(entry)
            elif field or "." in name:  # as in kubectl, removing an absent entry is no error
                raise CommandError(f"error: current map key `{name}` is invalid")
    call.out(f'Property "{call.args[0]}" unset.')
    return 0


def _delete_entry_handler(field: str, noun: str) -> Callable[[Call], int]:
    def delete(call: Call) -> int:
        name, current = call.args[0], _read(call)["current-context"]
        path = _defining_file(call, field, name)
        with _editing(path) as config:
            existing = _entry(config, field, name)
            if existing is None:
                raise CommandError(f"error: cannot delete {noun} {name}, not in {path}")
            config[field].remove(existing)
        call.out(f"deleted {noun} {name} from {path}")
        if field == "contexts" and name == current:
            call.warn("warning: this removed your active context, use \"kubectl config "
                      "use-context\" to select a different one")  # fmt: skip
        return 0

    return delete


delete_context = _delete_entry_handler("contexts", "context")
delete_cluster = _delete_entry_handler("clusters", "cluster")
delete_user = _delete_entry_handler("users", "user")


def rename_context(call: Call) -> int:
    """Run `kubectl config rename-context`."""
    config, (old, new) = _read(call), call.args
    existing = _entry(config, "contexts", old)
    if existing is None:
        raise CommandError(
            f'error: cannot rename the context "{old}", it\'s not in {_defining_file(call)}'
        )
    if _entry(config, "contexts", new) is not None:
        raise CommandError(
            f'error: cannot rename the context "{old}", the context "{new}" already exists in '
            f"{_defining_file(call)}"
        )
    with _editing(_defining_file(call, "contexts", old)) as stored:
        for entry in stored["contexts"]:
            if entry["name"] == old:
                entry["name"] = new
    if config["current-context"] == old:
        _set_current_context(call, new)
    call.out(f'Context "{old}" renamed to "{new}".')
    return 0


def current_context(call: Call) -> int:
    """Run `kubectl config current-context`."""
    call.out(call.client.context.name)
    return 0

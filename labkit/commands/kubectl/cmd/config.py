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
from labkit.base.files.stored_file import locked, replace_file
from labkit.base.files.text_files import read_bytes, read_text
from labkit.base.go.strconv import parse_bool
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
        operands=(0, 0),
        flags=OUTPUT
        + TEMPLATE
        + """\
    --flatten | Print a self-contained kubeconfig: embed files, and show all credentials
    --merge   | Merge the files in KUBECONFIG; if false, --kubeconfig is required (default true)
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
    --exec-command string       | The program of a credential plugin; clears its arguments
    --exec-api-version string   | The API version that the plugin speaks
    --exec-arg strings          | The plugin's arguments
    --exec-env list             | Set KEY=VALUE in the plugin's environment, or remove KEY-
    --exec-interactive-mode string | When the plugin gets stdin: Never, IfAvailable or Always
    --exec-provide-cluster-info | Tell the plugin which cluster it is called for
    --auth-provider string      | The name of a legacy auth provider, for other clients
    --auth-provider-arg strings | Set KEY=VALUE in the provider's settings, or remove KEY-
""",
    ),
    Command(
        "config set",
        "PROPERTY VALUE",
        "Set one value in the kubeconfig, such as contexts.lab.namespace",
        "cmd.config:set_property",
        operands=(2, 2),
        flags="    --set-raw-bytes | The value of a …-data property is plain text, not base64\n",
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
    return config_files(call.selection, call.flags["kubeconfig"])


def _defining_file(call: Call, section: str = "", name: str = "") -> Path:
    """Return the file that defines an entry, or else the first that exists, or the last."""
    files = _files(call)
    default = next(filter(os.path.exists, files), files[-1])
    return merge_configs(files).origins.get((section, name), default)


def _read(call: Call) -> JsonDict:
    config = {**_EMPTY, **merge_configs(_files(call)).config}
    for section in SECTIONS:
        config[section].sort(key=lambda entry: entry["name"])
    return config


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
    output = flags["output"] or "yaml"
    if not is_object_format(output):
        raise CommandError(
            f'error: unable to match a printer suitable for the output format "{output}"',
            hint="use yaml, json, jsonpath=… or go-template=…",
        )
    if not flags["merge"] and not flags["kubeconfig"]:
        raise CommandError("error: --merge=false needs one file", hint="add --kubeconfig FILE")
    if not config.get("preferences"):
        config.pop("preferences", None)
    if flags["minify"]:
        config = _minify(config, flags["context"] or config["current-context"])
    if flags["flatten"]:  # its output replaces kubeconfigs, so it must hide nothing
        config = _flatten(config, merge_configs(_files(call)))
    elif not flags["raw"]:
        config["clusters"] = [_redact(entry, "cluster") for entry in config["clusters"]]
        config["users"] = [_redact(entry, "user") for entry in config["users"]]
    for section in SECTIONS:
        config[section] = config[section] or None
    call.surface.out(format_object(output, config, []))
    return 0


def _minify(config: JsonDict, name: str) -> JsonDict:
    """Return the configuration with only one context, its cluster and its user."""

    def only(kind: str, entry_name: str | None) -> list[JsonDict]:
        if not entry_name:
            return []
        entry = _entry(config, f"{kind}s", entry_name)
        if entry is None:
            raise CommandError(f'error: cannot locate {kind} "{entry_name}"')
        return [entry]

    if not name:
        raise CommandError("error: current-context must exist in order to minify")
    contexts = only("context", name)
    settings = contexts[0].get("context") or {}
    return config | {
        "current-context": name,
        "contexts": contexts,
        "clusters": only("cluster", settings.get("cluster")),
        "users": only("user", settings.get("user")),
    }


def _redact(entry: JsonDict, inner: str) -> JsonDict:
    redacted = {key: _REDACTED.get(key, value) for key, value in (entry.get(inner) or {}).items()}
    return {**entry, inner: redacted}


def _flatten(config: JsonDict, merged: MergedConfig) -> JsonDict:
    """Return the configuration with the referenced certificate and key files embedded."""

    def embed_files(entry: JsonDict, inner: str) -> JsonDict:
        settings = dict(entry.get(inner) or {})
        for name in ("certificate-authority", "client-certificate", "client-key"):
            if settings.pop(name, ""):
                content = merged.read_pem(f"{inner}s", entry["name"], name)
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
    if call.flags["output"] not in ("", "name"):
        raise CommandError(
            f"error: --output {call.flags['output']} is not available in config get-contexts",
            hint="use -o name, or kubectl config view",
        )
    rows = [] if call.flags["no-headers"] else [_CONTEXT_COLUMNS]
    for entry in contexts:
        settings, current = entry.get("context") or {}, entry["name"] == config["current-context"]
        cells = [settings.get(key) or "" for key in ("cluster", "user", "namespace")]
        rows.append(["*" if current else "", entry["name"], *cells])
    if call.flags["output"] == "name":
        call.surface.out("".join(f"{entry['name']}\n" for entry in contexts))
    else:
        call.surface.out(columns(rows))
    for name in call.args:
        if _entry(config, "contexts", name) is None:
            raise CommandError(f"error: context {name} not found")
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


@contextmanager
def _editing_entry(call: Call, section: str, name: str) -> Iterator[JsonDict]:
    """Yield the settings of an entry, which is created if necessary. Empty ones are not stored."""
    kind = section.removesuffix("s")
    with _editing(_defining_file(call, section, name)) as config:
        entry = _entry(config, section, name)
        if entry is None:
            entry = {"name": name}
            config[section].append(entry)
        settings = deepcopy(entry.get(kind)) or {}  # a YAML alias may share them with another entry
        yield settings
        entry[kind] = {key: value for key, value in settings.items() if value}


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
    outcome = "modified" if _entry(_read(call), "contexts", name) else "created"
    with _editing_entry(call, "contexts", name) as settings:
        settings.update(_given(call, "cluster", "user", "namespace"))
    call.out(f'Context "{name}" {outcome}.')
    return 0


def _file_settings(call: Call, section: str, *names: str) -> JsonDict:
    """Return the settings for flags that name files. A path and its data replace each other."""
    if call.flags["embed-certs"] and not any(call.flags[name] for name in names):
        raise CommandError(f"error: you must specify a --{' or --'.join(names)} to embed")
    directory = Path(os.path.abspath(_defining_file(call, section, call.args[0]).parent))
    settings = _given(call, *names)
    for name in filter(call.flags.get, names):
        path = Path(os.path.abspath(call.cwd / call.flags[name]))
        if call.flags["embed-certs"]:
            try:
                settings |= {name: "", f"{name}-data": base64.b64encode(read_bytes(path)).decode()}
            except OSError as error:
                raise CommandError(f"error: could not read {path}: {error.strerror}") from None
        else:
            stored = path.relative_to(directory) if path.is_relative_to(directory) else path
            settings |= {name: str(stored), f"{name}-data": ""}
    return settings


def set_cluster(call: Call) -> int:
    """Run `kubectl config set-cluster`."""
    name, flags = call.args[0], call.flags
    changes = _given(call, "server", "insecure-skip-tls-verify", "proxy-url", "tls-server-name")
    changes |= _file_settings(call, "clusters", "certificate-authority")
    if flags["certificate-authority"] and flags["insecure-skip-tls-verify"]:
        raise CommandError(
            "error: you cannot specify a certificate authority and insecure mode at the same time"
        )
    if flags["certificate-authority"]:
        changes["insecure-skip-tls-verify"] = False
    elif flags["insecure-skip-tls-verify"]:
        changes |= {"certificate-authority": "", "certificate-authority-data": ""}
    if flags.given("server"):
        changes.setdefault("tls-server-name", "")
    with _editing_entry(call, "clusters", name) as settings:
        settings.update(changes)
    call.out(f'Cluster "{name}" set.')
    return 0


def set_credentials(call: Call) -> int:
    """Run `kubectl config set-credentials`."""
    name, flags = call.args[0], call.flags
    changes = _given(call, "token", "username", "password")
    changes |= _file_settings(call, "users", "client-certificate", "client-key")
    is_basic = flags["username"] or flags["password"]
    if flags["token"] and is_basic:
        raise CommandError("error: you cannot specify --token with --username or --password")
    if flags["token"]:
        changes |= {"username": "", "password": ""}
    elif is_basic:
        changes["token"] = ""
    with _editing_entry(call, "users", name) as settings:
        settings.update(changes)
        settings["exec"] = _changed_plugin(call, settings.get("exec") or {})
        settings["auth-provider"] = _changed_provider(call, settings.get("auth-provider") or {})
    call.out(f'User "{name}" set.')
    return 0


_PLUGIN_FIELDS = {
    "exec-command": "command",
    "exec-api-version": "apiVersion",
    "exec-arg": "args",
    "exec-interactive-mode": "interactiveMode",
    "exec-provide-cluster-info": "provideClusterInfo",
}


def _changed_plugin(call: Call, plugin: JsonDict) -> JsonDict:
    if call.flags["exec-interactive-mode"] not in ("", "Never", "IfAvailable", "Always"):
        raise CommandError("error: --exec-interactive-mode must be Never, IfAvailable or Always")
    if call.flags.given("exec-command"):
        plugin.pop("args", None)
    for flag, value in _given(call, *_PLUGIN_FIELDS).items():
        plugin[_PLUGIN_FIELDS[flag]] = value
    if call.flags["exec-env"]:
        variables = {entry["name"]: entry.get("value") for entry in plugin.get("env") or ()}
        variables = _changed_pairs(call, "exec-env", variables)
        plugin["env"] = [{"name": name, "value": value} for name, value in variables.items()]
    if plugin and not (plugin.get("command") and plugin.get("apiVersion")):
        raise CommandError(
            "error: a credential plugin needs --exec-command and --exec-api-version",
            hint="the usual version is client.authentication.k8s.io/v1beta1",
        )
    return plugin


def _changed_provider(call: Call, provider: JsonDict) -> JsonDict:
    name = call.flags["auth-provider"]
    if name and name != provider.get("name"):
        provider = {"name": name}
    if call.flags["auth-provider-arg"]:
        if not provider:
            raise CommandError("error: --auth-provider-arg needs --auth-provider")
        provider["config"] = _changed_pairs(call, "auth-provider-arg", provider.get("config") or {})
    return provider


def _changed_pairs(call: Call, flag: str, pairs: JsonDict) -> JsonDict:
    for text in call.flags[flag]:
        key, equals, value = text.partition("=")
        if key and equals:
            pairs[key] = value
        elif key.endswith("-"):
            pairs.pop(key[:-1], None)
        else:
            raise CommandError(f"error: --{flag} takes KEY=VALUE, or KEY- to remove one")
    return pairs


_COLORS = "preferences.colors"
_BOOLEANS = ("insecure-skip-tls-verify", "disable-compression", _COLORS)
_STRUCTURES = ("exec", "auth-provider", "as-groups", "as-user-extra", "extensions")
"""The fields that can be unset, but not set to one value."""
_PROPERTIES = {
    "clusters": (
        "server", "certificate-authority", "certificate-authority-data", "proxy-url",
        "tls-server-name", "insecure-skip-tls-verify", "disable-compression",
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
    if name and field in (*_PROPERTIES[section], *_STRUCTURES):
        return section, name, field
    return section, rest, ""


def _parse_value(call: Call, field: str, text: str) -> str | bool:
    if field in _BOOLEANS:
        try:
            return parse_bool(text)
        except ValueError as error:
            raise CommandError(f"error: {error}") from None
    if not field.endswith("-data"):
        return text
    if call.flags["set-raw-bytes"]:
        return base64.b64encode(os.fsencode(text)).decode()
    text = "".join(text.splitlines())  # base64(1) wraps its output
    try:
        base64.b64decode(text, validate=True)
    except ValueError:
        raise CommandError(
            f"error: the value of {field} is not base64", hint="for plain text, add --set-raw-bytes"
        ) from None
    return text


def set_property(call: Call) -> int:
    """Run `kubectl config set`."""
    path, text = call.args
    if path == "current-context":
        _set_current_context(call, text)
    elif path == _COLORS:
        with _editing(_defining_file(call)) as config:
            colors = _parse_value(call, path, text)
            config["preferences"] = {**(config.get("preferences") or {}), "colors": colors}
    else:
        section, name, field = _parse_property(path)
        if field not in _PROPERTIES[section]:
            raise CommandError(
                f"error: {path} names no field",
                hint=f"end it with one of: {', '.join(_PROPERTIES[section])}",
            )
        with _editing_entry(call, section, name) as settings:
            settings[field] = _parse_value(call, field, text)
    call.out(f'Property "{path}" set.')
    return 0


def unset_property(call: Call) -> int:
    """Run `kubectl config unset`."""
    if call.args[0] == "current-context":
        _set_current_context(call, "")
    elif call.args[0] == _COLORS:
        with _editing(_defining_file(call)) as config:
            (config.get("preferences") or {}).pop("colors", None)
    elif call.args[0] in SECTIONS:
        for path in filter(os.path.exists, _files(call)):
            with _editing(path) as config:
                config[call.args[0]] = []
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
    name = _read(call)["current-context"]
    if not name:
        raise CommandError(
            "error: current-context is not set",
            hint="kubectl config use-context NAME; or start a cluster: labkit kube start",
        )
    call.out(name)
    return 0

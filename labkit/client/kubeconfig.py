"""Loading and merging of kubeconfig files, like client-go's clientcmd."""

from __future__ import annotations

import base64
import contextlib
import os
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any
from urllib.parse import quote, urlsplit

from labkit.base.errors import CommandError
from labkit.base.files.shapes import shape_error
from labkit.base.files.text_files import decode, describe_yaml_error, read_bytes, read_text
from labkit.client.selection import Selection

if TYPE_CHECKING:
    import ssl

    from labkit.client.exec_credential import ExecPlugin


SECTIONS = ("clusters", "contexts", "users")
_FILE_NAME_MAX = 64
_CLUSTER_SHAPE = {
    **dict.fromkeys(("server", "certificate-authority", "certificate-authority-data"), str),
    **dict.fromkeys(("proxy-url", "tls-server-name"), str),
    **dict.fromkeys(("insecure-skip-tls-verify", "disable-compression"), bool),
    "extensions": [{"name!": str}],
}
_EXEC_SHAPE = {
    **dict.fromkeys(("command!", "apiVersion!", "interactiveMode", "installHint"), str),
    "args": [str],
    "env": [{"name!": str, "value": str}],
    "provideClusterInfo": bool,
}
_EXEC_EXTENSION = "client.authentication.k8s.io/exec"
_IMPERSONATION_SHAPE = {"as": str, "as-uid": str, "as-groups": [str], "as-user-extra": {"*": [str]}}
_CREDENTIAL_SHAPE = {
    **dict.fromkeys(("token", "tokenFile", "client-key", "client-key-data"), str),
    **dict.fromkeys(("client-certificate", "client-certificate-data"), str),
    **dict.fromkeys(("username", "password"), str),
    "exec": _EXEC_SHAPE,
}
_USER_SHAPE = _CREDENTIAL_SHAPE | _IMPERSONATION_SHAPE
_INTERACTIVE_MODES = ("Never", "IfAvailable", "Always")
_CONTEXT_SHAPE = dict.fromkeys(("cluster", "user", "namespace"), str)
_SHAPE = {
    "current-context": str,
    "clusters": [{"name!": str, "cluster": _CLUSTER_SHAPE}],
    "contexts": [{"name!": str, "context": _CONTEXT_SHAPE}],
    "users": [{"name!": str, "user": _USER_SHAPE}],
}


@dataclass(frozen=True, slots=True)
class KubeContext:
    """The server address, namespace and credentials of one kubeconfig context."""

    server: str
    namespace: str = "default"
    authority: bytes = b""
    certificate: bytes = b""
    key: bytes = field(default=b"", repr=False)
    token: str = field(default="", repr=False)
    verify: bool = True
    name: str = ""
    tls_server_name: str = ""
    proxy_url: str = field(default="", repr=False)
    plugin: ExecPlugin | None = None
    impersonation: tuple[tuple[str, tuple[str, ...]], ...] = ()
    """The Impersonate-* headers of every request, each with its values."""
    basic_auth: str = field(default="", repr=False)
    """The base64 of USERNAME:PASSWORD."""
    token_file: str = ""
    """The file that `token` was read from. A client reads it again, because tokens are rotated."""

    def tls_context(self) -> ssl.SSLContext:
        """Return a TLS context with the cluster's CA and the user's certificate.

        Raises CommandError if one of them is not valid PEM.
        """
        import ssl

        from labkit.base.network.trust import client_context

        try:
            tls = client_context(cadata=self.authority.decode() or None)
        except (ssl.SSLError, ValueError, TypeError):
            raise CommandError(
                f'error: unable to load root certificates of context "{self.name}": '
                "certificate-authority is not a PEM certificate"
            ) from None
        if not self.verify:
            tls.check_hostname = False
            tls.verify_mode = ssl.CERT_NONE
        if self.certificate:
            # The ssl module reads keys only from files, and this key must not be written to disk.
            key = self.key or self.certificate  # one PEM file may hold both
            try:
                with _pipe_path(self.certificate) as chain_path, _pipe_path(key) as key_path:
                    tls.load_cert_chain(chain_path, key_path, password="")
            except OSError:  # an SSLError, or a failed seek in search of a key
                raise CommandError(
                    f'error: unable to load the client certificate of context "{self.name}": '
                    "client-certificate and client-key must be a matching, unencrypted PEM pair"
                ) from None
        return tls


@dataclass(frozen=True, slots=True)
class MergedConfig:
    """The merge of several kubeconfig files; `origins` maps (section, name) to its file."""

    config: dict[str, Any]
    origins: dict[tuple[str, str], Path]

    def entry(self, section: str, name: str) -> dict[str, Any]:
        """Return the settings of a cluster, context or user; empty if there is none."""
        for entry in self.config[section]:
            if entry["name"] == name:
                return dict(entry.get(section.removesuffix("s")) or {})
        return {}

    def update(self, section: str, name: str, settings: Mapping[str, Any]) -> None:
        """Change the settings of a cluster, context or user in memory; create it if necessary."""
        entry = {"name": name, section.removesuffix("s"): self.entry(section, name) | {**settings}}
        others = [other for other in self.config[section] if other["name"] != name]
        self.config[section] = [entry, *others]
        self.origins.setdefault((section, name), Path("the command line"))

    def read_file(self, section: str, name: str, setting: str) -> bytes:
        """Return the content of the file that a setting names, relative to its kubeconfig.

        Raises CommandError.
        """
        path: Path = self.origins[section, name].parent / self.entry(section, name)[setting]
        try:
            return read_bytes(path)
        except (OSError, ValueError) as error:
            # A key pasted into the setting for its file name must not be printed.
            is_pasted = "\n" in str(path) or len(path.name) > _FILE_NAME_MAX
            raise CommandError(
                f"error: unable to read {setting} {'' if is_pasted else f'{path} '}for {name}: "
                f"{getattr(error, 'strerror', error)}",
                hint=f"correct the file name in {self.origins[section, name]}",
            ) from None

    def read_pem(self, section: str, name: str, setting: str) -> bytes:
        """Return a certificate or key from `SETTING-data` or from its file. Raises CommandError."""
        entry = self.entry(section, name)
        if not entry.get(f"{setting}-data"):
            return self.read_file(section, name, setting) if entry.get(setting) else b""
        if entry.get(setting):
            raise CommandError(
                f"error: {setting}-data and {setting} are both specified for {name}",
                hint=f"remove one of them from {self.origins[section, name]}",
            )
        try:
            return base64.b64decode("".join(entry[f"{setting}-data"].split()), validate=True)
        except ValueError:
            raise CommandError(
                f"error: error loading config file {self.origins[section, name]}: "
                f"{setting}-data of {name} is not base64"
            ) from None


@contextlib.contextmanager
def _pipe_path(content: bytes) -> Iterator[str]:
    """Yield a path from which `content` can be read once. Unlike a memfd, this works on macOS."""
    reader, writer = os.pipe()
    with open(reader, "rb"):
        with open(writer, "wb", buffering=0) as pipe:
            os.set_blocking(writer, False)
            if pipe.write(content) != len(content):
                raise CommandError(
                    f"cannot load the kubeconfig's client certificate: {len(content)} bytes "
                    "is too large",
                    hint="check client-certificate and client-key in the kubeconfig",
                )
        yield f"/dev/fd/{reader}"


def config_files(selection: Selection, explicit: str = "", context: str = "") -> list[Path]:
    """Return the kubeconfig files to read: `explicit`, KUBECONFIG, or the lab's own.

    When `context` is given, the default also includes the user's ~/.kube/config.
    """
    if explicit:
        return [Path(explicit)]
    if chosen := [Path(entry) for entry in selection.kubeconfig.split(":") if entry]:
        return chosen
    return [selection.paths.kubeconfig] + ([Path("~/.kube/config").expanduser()] if context else [])


def read_config(path: Path) -> dict[str, Any]:
    """Return the content of a kubeconfig in JSON or YAML. Raises CommandError."""
    import json

    failure = f"error: error loading config file {path}"
    try:
        text = read_text(path)
    except OSError as error:
        raise CommandError(f"{failure}: {error.strerror}") from None
    try:
        config = json.loads(text)  # the lab's own is JSON, which spares the import of PyYAML
    except (ValueError, RecursionError):
        import yaml

        from labkit.base.files.yaml_loader import load_document

        try:
            config = load_document(text) or {}
        except yaml.YAMLError as error:
            # The parser quotes tags and aliases, and a token may look like one.
            problem = re.sub(
                r"""(tag|alias|handle) ['"].*""", r"\1", describe_yaml_error(error, text)
            )
            raise CommandError(f"{failure}: {problem}") from None
    if mismatch := shape_error(config, _SHAPE):
        raise CommandError(f"{failure}: {mismatch}")
    return dict(config)


def merge_configs(files: Iterable[Path]) -> MergedConfig:
    """Merge the files that exist as kubectl does: the first to set a name or a value wins."""
    merged = MergedConfig({section: [] for section in SECTIONS}, {})
    for path in filter(os.path.exists, files):
        for key, value in read_config(path).items():
            if key not in SECTIONS:
                merged.config[key] = merged.config.get(key) or value
                continue
            for entry in value or ():
                if (key, entry["name"]) not in merged.origins:
                    merged.origins[key, entry["name"]] = path
                    merged.config[key].append(entry)
    return merged


def read_context(
    selection: Selection,
    *,
    config: str = "",
    context: str = "",
    user: str = "",
    overrides: Mapping[str, Any] | None = None,
) -> KubeContext:
    """Return the cluster and the credentials for a command. Raises CommandError.

    `context` replaces the current context, and `user` that context's user. `overrides` holds
    settings of the context, cluster and user that replace the kubeconfig's, like kubectl's flags.
    """
    files = config_files(selection, config, context)
    is_named = config or selection.kubeconfig.strip(":")
    merged = merge_configs(files if is_named else files[:1])
    if context and not is_named and ("contexts", context) not in merged.origins:
        # The default files are alternatives: a cluster in one must not replace its namesake.
        merged = merge_configs(files[1:])
    name = context or merged.config.get("current-context") or ""
    is_missing = (
        bool(config) and files != [selection.paths.kubeconfig] and not os.path.exists(config)
    )
    if overrides and "server" in overrides and not name and not is_missing:
        merged.update("contexts", name, {})  # the flags alone describe the connection
    if ("contexts", name) not in merged.origins:
        if name:
            raise CommandError(
                f'error: context "{name}" does not exist', hint="kubectl config get-contexts"
            )
        if merged.origins:
            raise CommandError(
                "error: current-context is not set", hint="kubectl config use-context NAME"
            )
        if is_missing:
            raise CommandError(f"error: stat {config}: no such file or directory")
        raise CommandError("error: there is no cluster", hint="start one: labkit kube start")
    return _resolve_context(merged, name, user, overrides or {})


def _apply_overrides(
    merged: MergedConfig, cluster: str, user: str, overrides: Mapping[str, Any]
) -> None:
    """Replace settings of a cluster and a user, like client-go's ConfigOverrides."""
    cluster_settings = {key: value for key, value in overrides.items() if key in _CLUSTER_SHAPE}
    if cluster_settings.keys() - {"server"}:
        trust = ("certificate-authority", "certificate-authority-data", "insecure-skip-tls-verify")
        cluster_settings = dict.fromkeys(trust) | cluster_settings
    if "server" in overrides:
        cluster_settings["tls-server-name"] = None
    merged.update("clusters", cluster, cluster_settings)
    credentials = {key: value for key, value in overrides.items() if key in _CREDENTIAL_SHAPE}
    is_plain_http = _server_url(merged.entry("clusters", cluster), cluster).startswith("http:")
    if credentials and is_plain_http:
        raise CommandError(
            f"error: --{min(credentials)} is not sent to a server without TLS",
            hint="use a server of the form https://HOST:PORT",
        )
    if credentials or is_plain_http:
        # A server prefers a certificate to a token, so the kubeconfig's must not be sent as well.
        stored = merged.entry("users", user).keys() & {*_CREDENTIAL_SHAPE, "auth-provider"}
        unused = [key for key in stored if is_plain_http or not _is_other_half(key, credentials)]
        merged.update("users", user, dict.fromkeys(unused) | credentials)


def _is_other_half(setting: str, credentials: Mapping[str, Any]) -> bool:
    """Return whether a setting is the key of an overridden certificate, or the reverse."""
    halves = {"client-certificate", "client-key"}
    return halves - credentials.keys() == {setting.removesuffix("-data")}


def _basic_auth(user: Mapping[str, Any]) -> str:
    login = f"{user.get('username') or ''}:{user.get('password') or ''}"
    return "" if login == ":" else base64.b64encode(login.encode(errors="replace")).decode()


def _token_file(merged: MergedConfig, user: str) -> str:
    name = merged.entry("users", user).get("tokenFile")
    return str(merged.origins["users", user].parent.absolute() / name) if name else ""


def _resolve_context(
    merged: MergedConfig, name: str, user_override: str, overrides: Mapping[str, Any]
) -> KubeContext:
    context = merged.entry("contexts", name)
    cluster_name = overrides.get("cluster") or context.get("cluster") or ""
    user = user_override or context.get("user") or ""
    if ("clusters", cluster_name) not in merged.origins and (
        cluster_name or "server" not in overrides
    ):
        raise CommandError(
            f'error: cluster "{cluster_name}" of context "{name}" does not exist',
            hint="kubectl config get-clusters",
        )
    if user_override and ("users", user) not in merged.origins:
        raise CommandError(f'error: auth info "{user}" does not exist')
    if overrides.keys() - {"cluster", *_IMPERSONATION_SHAPE}:
        _apply_overrides(merged, cluster_name, user, overrides)
    _check_settings(merged, cluster_name, user)
    cluster, credentials = merged.entry("clusters", cluster_name), merged.entry("users", user)
    resolved = KubeContext(
        server=_server_url(cluster, cluster_name),
        namespace=context.get("namespace") or "default",
        authority=merged.read_pem("clusters", cluster_name, "certificate-authority"),
        certificate=merged.read_pem("users", user, "client-certificate"),
        key=merged.read_pem("users", user, "client-key"),
        token=_bearer_token(merged, user),
        verify=not cluster.get("insecure-skip-tls-verify", False),
        name=name,
        tls_server_name=cluster.get("tls-server-name") or "",
        proxy_url=_proxy_url(cluster, cluster_name),
        impersonation=_impersonation_headers({**credentials, **overrides}),
        basic_auth=_basic_auth(credentials),
        token_file=_token_file(merged, user),
    )
    if resolved.key and not resolved.certificate:
        raise CommandError(
            f'error: user "{user}" has a client-key but no client-certificate',
            hint="add the certificate, or remove the key",
        )
    return _with_plugin(resolved, merged, cluster_name, user)


def _check_settings(merged: MergedConfig, cluster_name: str, user: str) -> None:
    """Raise CommandError for settings of a cluster and a user that cannot all take effect."""
    cluster = merged.entry("clusters", cluster_name)
    if refusal := _refusal(merged.entry("users", user), cluster):
        reason, hint = refusal
        raise CommandError(
            f"error: user {user} of {merged.origins['users', user]} {reason}", hint=hint
        )
    authority = cluster.get("certificate-authority") or cluster.get("certificate-authority-data")
    if authority and cluster.get("insecure-skip-tls-verify"):
        raise CommandError(
            "error: specifying a root certificates file with the insecure flag is not allowed",
            hint=f'remove insecure-skip-tls-verify or the authority from cluster "{cluster_name}"',
        )


def _with_plugin(
    context: KubeContext, merged: MergedConfig, cluster_name: str, user: str
) -> KubeContext:
    """Add the user's credential plugin. As in client-go, static credentials take precedence."""
    settings = merged.entry("users", user).get("exec")
    if not settings or context.token or context.certificate or context.basic_auth:
        return context
    directory, cluster = (
        merged.origins["users", user].parent,
        merged.entry("clusters", cluster_name),
    )
    return replace(context, plugin=_exec_plugin(settings, directory, cluster, context))


def _refusal(user: Mapping[str, Any], cluster: Mapping[str, Any]) -> tuple[str, str] | None:
    """Return why one of a user's settings could not take effect, and what to do about it."""
    given = {str(key).removesuffix("-data") for key, value in user.items() if value}
    plugin = user.get("exec") or {}
    if "auth-provider" in given:
        return (
            "uses auth-provider, which is not supported",
            "use an exec credential plugin: kubelogin, or gke-gcloud-auth-plugin",
        )
    # client-go skips unknown fields, but with a misspelled `as` a command has too many rights.
    for settings, shape in ((user, {**_USER_SHAPE, "extensions": list}), (plugin, _EXEC_SHAPE)):
        known = sorted(key.removesuffix("!") for key in shape)
        for key, value in settings.items():
            if value and key not in known:
                return f'has the unknown field "{key}"', f"the fields there are {', '.join(known)}"
    if (plugin.get("interactiveMode") or "Never") not in _INTERACTIVE_MODES:
        return "has an invalid interactiveMode", f"use one of {', '.join(_INTERACTIVE_MODES)}"
    if given & {"token", "tokenFile"} and given & {"username", "password"}:
        return "has both a token and basic authentication", "only one method is allowed"
    credentials = given & _CREDENTIAL_SHAPE.keys()
    server = (cluster.get("server") or "").lower()
    # `kubectl proxy` serves plain HTTP on this machine, and authenticates for its clients.
    is_local = re.match(r"http://(localhost|127\.0\.0\.1|\[::1\])(:\d+)?(/|\Z)", server)
    if credentials and server.startswith("http:") and not is_local:
        return (
            f"has the setting {min(credentials)}, which is not sent to a server without TLS",
            "use a server of the form https://HOST:PORT, or a context without a user",
        )
    return None


def _impersonation_headers(user: Mapping[str, Any]) -> tuple[tuple[str, tuple[str, ...]], ...]:
    extra = user.get("as-user-extra") or {}
    if not user.get("as"):
        if user.get("as-uid") or user.get("as-groups") or extra:
            raise CommandError(
                "error: requesting uid, groups or user-extra without impersonating a user",
                hint="add --as NAME, or `as` in the kubeconfig",
            )
        return ()
    headers = {
        "User": [user["as"]],
        "Uid": [user["as-uid"]] if user.get("as-uid") else [],
        "Group": user.get("as-groups"),
        **{f"Extra-{quote(str(key), safe='')}": values for key, values in extra.items()},
    }
    return tuple((f"Impersonate-{key}", tuple(values)) for key, values in headers.items() if values)


def _exec_plugin(
    settings: Mapping[str, Any], directory: Path, cluster: Mapping[str, Any], context: KubeContext
) -> ExecPlugin:
    import json

    from labkit.client.exec_credential import ExecPlugin

    extensions = {
        entry["name"]: entry.get("extension") for entry in cluster.get("extensions") or ()
    }
    cluster_info = {
        "server": context.server,
        "tls-server-name": context.tls_server_name,
        "insecure-skip-tls-verify": not context.verify,
        "certificate-authority-data": base64.b64encode(context.authority).decode(),
        "proxy-url": context.proxy_url,
        "disable-compression": cluster.get("disable-compression"),
        "config": extensions.get(_EXEC_EXTENSION),
    }
    cluster_json = json.dumps({k: v for k, v in cluster_info.items() if v}, default=str)
    command = settings["command"]
    return ExecPlugin(
        str(directory.absolute() / command) if "/" in command else command,
        settings["apiVersion"],
        tuple(settings.get("args") or ()),
        tuple((entry["name"], entry.get("value") or "") for entry in settings.get("env") or ()),
        settings.get("interactiveMode") or "IfAvailable",
        settings.get("installHint") or "",
        cluster_json if settings.get("provideClusterInfo") else "",
    )


def _proxy_url(cluster: Mapping[str, Any], name: str) -> str:
    proxy: str = cluster.get("proxy-url") or ""
    try:
        url = urlsplit(proxy)
        is_valid = url.scheme in ("http", "https", "socks5") and url.hostname and url.port != 0
    except ValueError:
        is_valid = False
    if proxy and not is_valid:
        raise CommandError(  # the URL is not quoted, because it may hold a password
            f'error: cluster "{name}" has an invalid proxy-url',
            hint="use http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT",
        )
    return proxy


def encode_host(host: str) -> bytes:
    """Return a host name as DNS and TLS need it. Raises ValueError.

    An IPv4 address is encoded as ASCII, because importing the IDNA codec is slow.
    """
    is_ipv4 = all(part.isdecimal() and len(part) <= 3 for part in host.split("."))
    return host.encode("ascii" if is_ipv4 else "idna")


def _server_url(cluster: Mapping[str, Any], name: str) -> str:
    server: str = (cluster.get("server") or "").rstrip("/")
    try:
        url = urlsplit(server)
        host = encode_host(url.hostname or "")
        is_valid = url.scheme in ("http", "https") and bool(host) and url.port != 0
    except ValueError:
        is_valid = False
    if not is_valid or not re.fullmatch("[!-~]+", server):
        raise CommandError(
            f'error: cluster "{name}" has no server of the form https://HOST:PORT',
            hint="kubectl config set-cluster NAME --server https://HOST:PORT",
        )
    return server


def _bearer_token(merged: MergedConfig, user: str) -> str:
    credentials = merged.entry("users", user)
    token: str = credentials.get("token") or ""
    if credentials.get("tokenFile"):
        data = merged.read_file("users", user, "tokenFile")
        token = decode(data, f'the tokenFile of user "{user}"')
    # http.client would refuse it too, with an exception that quotes the token.
    if credentials.get("tokenFile") and not token.strip():
        raise CommandError(f'error: the tokenFile of user "{user}" is empty')
    if not re.fullmatch("[ -~]*", token.strip()):
        raise CommandError(
            f'error: the token of user "{user}" contains a line break or a character that is '
            "not ASCII",
            hint=f"paste it as one line in {merged.origins['users', user]}",
        )
    return token.strip()

"""The registry settings in Docker's config.json: credentials, helpers, proxies and headers.

A credential is stored in the file (`auths`, base64 of `user:password`) or by a helper program,
`docker-credential-NAME` (`get`, `store`, `erase`). Helpers read from stdin, so no secret is ever a
program argument. Reference: docker login, "Credential stores".
"""

from __future__ import annotations

import base64
import binascii
import json
import os
import re
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from labkit.base.errors import CommandError, LabkitError
from labkit.base.files.stored_file import locked, replace_file
from labkit.client.selection import Selection

INDEX_SERVER = "https://index.docker.io/v1/"
_TOKEN_USER = "<token>"  # noqa: S105 - the name under which helpers keep identity tokens
_MISSING = "credentials not found in native keychain"
_PROXIES = ("httpProxy", "httpsProxy", "ftpProxy", "noProxy", "allProxy")
_HELPER_S = 60.0
_NEEDS_LOGIN = re.compile("denied|unauthorized|no basic auth|toomanyrequests")


@dataclass(frozen=True, slots=True)
class Credentials:
    """The credentials for one registry: a password or an identity token."""

    server: str
    user: str = ""
    password: str = ""
    token: str = ""

    def fields(self) -> dict[str, str]:
        """Return the credentials as the API's AuthConfig."""
        auth_config = {
            "username": self.user,
            "password": self.password,
            "serveraddress": self.server,
            "identitytoken": self.token,
        }
        return {name: value for name, value in auth_config.items() if value}


def registry_key(server: str) -> str:
    """Return the key of a registry's credentials: its host, without scheme or path."""
    if server in ("", "docker.io", "index.docker.io", "registry-1.docker.io") or (
        server.rstrip("/") == INDEX_SERVER.rstrip("/")
    ):
        return INDEX_SERVER
    return server.removeprefix("https://").removeprefix("http://").partition("/")[0]


def _helper(config: Mapping[str, Any], server: str) -> str:
    helpers = config.get("credHelpers")
    if isinstance(helpers, dict) and helpers.get(server):
        return str(helpers[server])
    return str(config.get("credsStore") or "")


def _helper_hint(name: str, selection: Selection) -> str:
    return (
        f'start the program behind docker-credential-{name}, or remove "{name}" from credsStore '
        f"or credHelpers in {selection.engine.config_dir / 'config.json'} and run docker login"
    )


def _run_helper(name: str, action: str, stdin: str, selection: Selection) -> str:
    """Run a credential helper and return its output. Raises CommandError if it fails."""
    if not name or "/" in name:
        raise CommandError(f"invalid credential helper: {name!r}")
    program = f"docker-credential-{name}"
    try:
        process = subprocess.run(
            [program, action],
            input=stdin.encode(),
            env=selection.environment(),
            capture_output=True,
            timeout=_HELPER_S,
            check=False,
        )
    except FileNotFoundError:
        raise CommandError(
            f'exec: "{program}": executable file not found in $PATH, out: ``'
        ) from None
    except (OSError, subprocess.TimeoutExpired) as error:
        raise CommandError(f"{program}: {error}, out: ``") from None
    output = process.stdout.decode(errors="replace").strip()
    if process.returncode:
        raise CommandError(f"exit status {process.returncode}, out: `{output}`")
    return output


def _decode_auth(server: str, entry: Mapping[str, Any]) -> Credentials:
    user, password = str(entry.get("username") or ""), str(entry.get("password") or "")
    if entry.get("auth"):
        with suppress(binascii.Error, ValueError):
            text = base64.b64decode(str(entry["auth"])).decode()
            user, _, password = text.partition(":")
    token = str(entry.get("identitytoken") or "")
    return Credentials(server, user, password.strip("\0"), token)


def credentials_for(server: str, selection: Selection) -> Credentials | None:
    """Return the credentials for the registry key `server`, from its helper if it has one."""
    config = selection.engine.load_config()
    helper = _helper(config, server)
    if helper:
        return _from_helper(helper, server, selection)
    auths = config.get("auths")
    if not isinstance(auths, dict):
        return None
    for name, entry in auths.items():
        if isinstance(entry, dict) and server in (name, registry_key(name)):
            credentials = _decode_auth(server, entry)
            return credentials if credentials.user or credentials.token else None
    return None


def _from_helper(helper: str, server: str, selection: Selection) -> Credentials | None:
    try:
        response = json.loads(_run_helper(helper, "get", server, selection))
        user, secret = str(response["Username"]), str(response["Secret"])
    except CommandError as error:
        if _MISSING in error.message:
            return None
        raise CommandError(
            f"error getting credentials - err: {error.message}",
            hint=_helper_hint(helper, selection),
        ) from None
    except (ValueError, KeyError, TypeError):
        raise CommandError(
            f"error getting credentials: docker-credential-{helper} returned invalid JSON",
            hint=_helper_hint(helper, selection),
        ) from None
    if user == _TOKEN_USER:
        return Credentials(server, token=secret)
    return Credentials(server, user, secret)


def all_credentials(selection: Selection) -> dict[str, Credentials]:
    """Return the credentials of all registries, because a build may pull from any of them."""
    config = selection.engine.load_config()
    auths = config.get("auths")
    names = [name for name in auths if isinstance(name, str)] if isinstance(auths, dict) else []
    helpers = config.get("credHelpers")
    names += [name for name in helpers if name not in names] if isinstance(helpers, dict) else []
    store = str(config.get("credsStore") or "")
    if store:
        with suppress(CommandError, ValueError, AttributeError):
            names += [
                name
                for name in json.loads(_run_helper(store, "list", "", selection))
                if name not in names
            ]
    credentials: dict[str, Credentials] = {}
    for name in sorted(names):
        with suppress(CommandError):
            entry = credentials_for(name, selection)
            if entry is not None:
                credentials[name] = entry
    return credentials


def encode_header(value: Any) -> str:
    """Encode a value as base64url JSON for an API header."""
    return base64.urlsafe_b64encode(json.dumps(value, separators=(",", ":")).encode()).decode()


@contextmanager
def registry_login(domain: str, selection: Selection) -> Iterator[dict[str, str]]:
    """Yield the X-Registry-Auth header for a request about an image in `domain`.

    A removed Docker Desktop leaves the name of its helper, and most images need no login. So a
    helper's failure makes the request anonymous, and is reported only if the registry refuses that.
    """
    credentials, failure = None, ""
    try:
        credentials = credentials_for(INDEX_SERVER if domain == "docker.io" else domain, selection)
    except CommandError as error:
        failure = f"{error.hint}. No login was sent: {error.message}"
    try:
        yield {"X-Registry-Auth": encode_header(credentials.fields() if credentials else {})}
    except LabkitError as error:
        if failure and _NEEDS_LOGIN.search(error.message):
            error.hint = failure
        raise


def auth_header(domain: str, selection: Selection) -> dict[str, str]:
    """Return the header of `registry_login`."""
    with registry_login(domain, selection) as header:
        return header


def auth_headers(selection: Selection) -> dict[str, str]:
    """Return the X-Registry-Config header for a build."""
    auth_configs = {
        name: credentials.fields() for name, credentials in all_credentials(selection).items()
    }
    return {"X-Registry-Config": encode_header(auth_configs)}


def header_fields(selection: Selection) -> dict[str, str]:
    """Return the configuration's custom HttpHeaders, except User-Agent."""
    headers = selection.engine.load_config().get("HttpHeaders")
    if not isinstance(headers, dict):
        return {}
    return {
        str(name): str(value or "")
        for name, value in headers.items()
        if name.lower() != "user-agent"
    }


def proxy_arguments(address: str, selection: Selection) -> dict[str, str]:
    """Return the build arguments from `proxies`, each name in upper and lower case."""
    if selection.engine.defaults_to_lab and (os.getenv("https_proxy") or os.getenv("HTTPS_PROXY")):
        return {}  # a lesson's packages come through the lab's index, which uses the shell's proxy
    proxies = selection.engine.load_config().get("proxies")
    if not isinstance(proxies, dict):
        return {}
    settings = proxies.get(address) or proxies.get("default")
    if not isinstance(settings, dict):
        return {}
    build_args = {}
    for key in _PROXIES:
        value = settings.get(key)
        if value:
            name = key.removesuffix("Proxy") + "_proxy"
            build_args[name.upper()] = build_args[name] = str(value)
    return build_args


def add_proxy_variables(config: dict[str, Any], address: str, selection: Selection) -> None:
    """Add the variables from `proxies` to a container's configuration, unless it sets them."""
    own_names = {entry.partition("=")[0] for entry in config.get("Env") or ()}
    for name, value in proxy_arguments(address, selection).items():
        if name not in own_names and not _is_set_aside(name, selection):
            config["Env"] = [*(config.get("Env") or ()), f"{name}={value}"]


def _is_set_aside(name: str, selection: Selection) -> bool:
    """A lesson's containers call each other over HTTP, and BusyBox's wget ignores `no_proxy`."""

    return name.lower() in ("http_proxy", "all_proxy") and selection.is_in_lesson


# -- storing credentials -------------------------------------------------------------------


def plaintext_store_path(server: str, selection: Selection) -> Path | None:
    """Return the file that would store this registry's password unencrypted; None with a helper."""
    return (
        None
        if _helper(selection.engine.load_config(), server)
        else selection.engine.config_dir / "config.json"
    )


def store(found: Credentials, selection: Selection) -> None:
    """Save credentials. Raises CommandError if the helper or the write fails."""
    config = selection.engine.read_config()
    helper = _helper(config, found.server)
    if helper:
        secret = {
            "ServerURL": found.server,
            "Username": _TOKEN_USER if found.token else found.user,
            "Secret": found.token or found.password,
        }
        try:
            _run_helper(
                helper, "store", json.dumps(secret, separators=(",", ":")) + "\n", selection
            )
        except CommandError as error:
            raise CommandError(
                f"error storing credentials - err: {error.message}",
                hint=_helper_hint(helper, selection),
            ) from None
        entry: dict[str, str] = {}
    else:
        # A token replaces the password; only the user name is stored with it.
        text = f"{found.user}:{'' if found.token else found.password}"
        entry = {"auth": base64.b64encode(text.encode()).decode()}
        if found.token:
            entry["identitytoken"] = found.token
    with config_lock(selection):
        config = selection.engine.read_config()  # a helper may have waited for the user meanwhile
        auths = config["auths"] if isinstance(config.get("auths"), dict) else {}
        write_config(
            {**config, "auths": dict(sorted({**auths, found.server: entry}.items()))}, selection
        )


def erase(server: str, selection: Selection) -> None:
    """Delete a registry's credentials under every spelling of its address."""
    config = selection.engine.read_config()
    key = registry_key(server)
    spellings = [server]
    if key != INDEX_SERVER:
        spellings += [key, f"http://{key}", f"https://{key}"]
    helper = _helper(config, key)
    if helper:
        try:
            for name in spellings:
                _run_helper(helper, "erase", name, selection)
        except CommandError as error:
            if _MISSING not in error.message:
                raise CommandError(f"error erasing credentials - err: {error.message}") from None
    if not (selection.engine.config_dir / "config.json").exists():
        return
    with config_lock(selection):
        config = selection.engine.read_config()
        auths = config.get("auths")
        if isinstance(auths, dict) and set(spellings) & set(auths):
            kept = {name: entry for name, entry in auths.items() if name not in spellings}
            write_config({**config, "auths": kept}, selection)


@contextmanager
def config_lock(selection: Selection) -> Iterator[None]:
    """Exclude other labkit commands that change config.json. Raises CommandError."""
    path = selection.engine.config_dir / "config.json"
    try:
        with locked(path):
            yield
    except OSError as error:
        raise CommandError(f"open {path}: {(error.strerror or '').lower()}") from None


def write_config(config: Mapping[str, Any], selection: Selection) -> None:
    """Replace config.json atomically, keeping its mode; a new file gets mode 0600."""
    path = selection.engine.config_dir / "config.json"
    pruned = {key: value for key, value in config.items() if value != {} or key == "auths"}
    try:
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        replace_file(path, json.dumps(pruned, indent="\t", ensure_ascii=False))
    except OSError as error:
        raise CommandError(f"open {path}: {(error.strerror or '').lower()}") from None

"""Exec credential plugins of kubeconfigs (client.authentication.k8s.io), as in client-go."""

from __future__ import annotations

import json
import os
import re
import sys
import threading
import time
from dataclasses import dataclass, field
from datetime import datetime
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.files.shapes import shape_error
from labkit.base.output.sanitize import for_terminal
from labkit.base.variables import ENVIRONMENT

if TYPE_CHECKING:
    import subprocess


_API_VERSIONS = ("client.authentication.k8s.io/v1", "client.authentication.k8s.io/v1beta1")
_TIMEOUT_S = 300.0
_EXPIRY_MARGIN_S = 10.0
_STDERR_MAX = 2000
_STDOUT_MAX = 1 << 20
_POLL_S = 0.02
_STATUS_FIELDS = ("token", "clientCertificateData", "clientKeyData", "expirationTimestamp")
_SHAPE = {"apiVersion!": str, "kind!": str, "status!": dict.fromkeys(_STATUS_FIELDS, str)}


@dataclass(frozen=True, slots=True)
class Credential:
    """A plugin's token or client certificate. It is kept only in memory."""

    token: str = field(repr=False)
    certificate: bytes
    key: bytes = field(repr=False)
    expires_at: float


_cache: dict[tuple[ExecPlugin, int], Credential] = {}
_lock = threading.Lock()


@dataclass(frozen=True, slots=True)
class ExecPlugin:
    """The `exec` section of a kubeconfig's user."""

    command: str
    api_version: str
    args: tuple[str, ...] = field(default=(), repr=False)
    env: tuple[tuple[str, str], ...] = field(default=(), repr=False)
    interactive_mode: str = "IfAvailable"
    install_hint: str = ""
    cluster_json: str = field(default="", repr=False)
    """The cluster's settings, if the plugin asks for them with provideClusterInfo."""

    def credential(self) -> Credential:
        """Return the cached credential, or run the plugin for a new one. Raises CommandError."""
        # Plugins choose the identity by variables such as AWS_PROFILE, which a cell may change.
        key = self, hash(frozenset(ENVIRONMENT.items()))
        with _lock:
            cached = _cache.get(key)
            if cached is None or cached.expires_at - _EXPIRY_MARGIN_S < time.time():
                cached = _cache[key] = self._parse(self._run())
            return cached

    def invalidate(self) -> None:
        """Drop the cached credential, because the server has rejected it."""
        with _lock:
            for key in [key for key in _cache if key[0] == self]:
                del _cache[key]

    def _error(self, reason: str, hint: str | None = None) -> CommandError:
        return CommandError(
            for_terminal(f"Unable to connect to the server: getting credentials: exec: {reason}"),
            hint=for_terminal(hint) if hint else None,
        )

    def _run(self) -> bytes:
        import subprocess

        if self.api_version not in _API_VERSIONS:
            raise self._error(
                f'invalid apiVersion "{self.api_version}"',
                f"use {_API_VERSIONS[0]}, or let your provider's tool write the kubeconfig again",
            )
        is_interactive = self.interactive_mode != "Never" and os.isatty(0)
        if self.interactive_mode == "Always" and not is_interactive:
            raise self._error(
                f"{self.command} needs a terminal (interactiveMode: Always)",
                "run labkit kubectl in a terminal",
            )
        spec = {"interactive": is_interactive}
        spec |= {"cluster": json.loads(self.cluster_json)} if self.cluster_json else {}
        info = {"apiVersion": self.api_version, "kind": "ExecCredential", "spec": spec}
        try:
            with subprocess.Popen(
                [self.command, *self.args],
                env={**ENVIRONMENT, **dict(self.env), "KUBERNETES_EXEC_INFO": json.dumps(info)},
                stdin=None if is_interactive else subprocess.DEVNULL,
                stdout=subprocess.PIPE,
                stderr=None if os.isatty(2) and is_interactive else subprocess.PIPE,
            ) as process:
                try:
                    stdout, stderr = self._communicate(process)
                finally:
                    process.kill()
        except FileNotFoundError:
            raise self._error(
                f"executable {self.command} not found",
                self.install_hint.strip() or "install this credential plugin, or add it to PATH",
            ) from None
        except (OSError, ValueError) as error:
            reason = getattr(error, "strerror", error)
            raise self._error(f"cannot run {self.command}: {reason}") from None
        if process.returncode:
            failure = f"executable {self.command} failed with exit code {process.returncode}"
            raise self._error(f"{failure}\n{stderr}".strip())
        return stdout

    def _communicate(self, process: subprocess.Popen[bytes]) -> tuple[bytes, str]:
        """Return a plugin's stdout and the end of its stderr, which is also shown as it arrives.

        It may hold a login code. It goes to `sys.stderr`, because a kernel's descriptor 2 need not
        lead to the notebook.
        """
        import codecs
        import selectors

        stdout, stderr = b"", ""
        decode = codecs.getincrementaldecoder("utf-8")("replace").decode
        deadline = time.monotonic() + _TIMEOUT_S
        with selectors.DefaultSelector() as selector:
            for pipe in filter(None, (process.stdout, process.stderr)):
                selector.register(pipe, selectors.EVENT_READ)
            while time.monotonic() < deadline and len(stdout) <= _STDOUT_MAX:
                has_exited = process.poll() is not None
                ready = selector.select(0 if has_exited else _POLL_S)
                if has_exited and not ready:  # a browser that it opened may keep the pipes open
                    return stdout, stderr
                for key, _ in ready:
                    if not (data := os.read(key.fd, _STDOUT_MAX)):
                        selector.unregister(key.fileobj)
                    elif key.fileobj is process.stdout:
                        stdout += data
                    else:
                        text = decode(data)
                        print(for_terminal(text), end="", file=sys.stderr, flush=True)
                        stderr = (stderr + text)[-_STDERR_MAX:]
        if len(stdout) > _STDOUT_MAX:
            raise self._error(f"{self.command} printed more than {_STDOUT_MAX} bytes")
        raise self._error(
            f"{self.command} did not finish within {_TIMEOUT_S:.0f} s",
            "if it waits for a login, run the command again and complete the login",
        )

    def _parse(self, output: bytes) -> Credential:
        """Return the credential in a plugin's output. Errors never quote that output."""
        invalid = f"{self.command} printed no valid ExecCredential"
        try:
            response = json.loads(output)
        except (ValueError, RecursionError):
            raise self._error(f"{invalid}: its output is not JSON") from None
        if mismatch := shape_error(response, _SHAPE):
            raise self._error(f"{invalid}: {mismatch}")
        if (response["kind"], response["apiVersion"]) != ("ExecCredential", self.api_version):
            raise self._error(f"{invalid}: the kubeconfig expects version {self.api_version}")
        token, certificate, key, expiry = (
            response["status"].get(name) or "" for name in _STATUS_FIELDS
        )
        is_complete = (token or certificate) and bool(certificate) == bool(key)
        if not is_complete or not re.fullmatch("[ -~]*", token):
            raise self._error(f"{invalid}: it needs a one-line token, or a certificate and a key")
        try:
            expires_at = datetime.fromisoformat(expiry).timestamp() if expiry else float("inf")
        except ValueError:
            raise self._error(f"{invalid}: expirationTimestamp is not an RFC 3339 time") from None
        return Credential(token, certificate.encode(), key.encode(), expires_at)

"""The global options that select the engine and secure the connection to it."""

from __future__ import annotations

import os
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError

if TYPE_CHECKING:
    from labkit.client import Client
    from labkit.client.endpoint import Endpoint
    from labkit.commands.grammar.flags import Flags


_TLS_FILES = ("tlscacert", "tlscert", "tlskey")


def select_client(options: Flags, default: Client, cwd: Path) -> Client:
    """Return a client for the engine that the options name, or `default` if they name none.

    Raises CommandError for TLS options that cannot be honoured, so nothing is sent in clear.
    """
    host = options["host"][-1] if options["host"] else None
    context = options["context"] or None
    has_tls_options = any(options.given(name) for name in ("tls", "tlsverify", *_TLS_FILES))
    if not (host or context or has_tls_options or options.given("config")):
        return default
    from labkit.client import Client

    selection = default.selection
    if options.given("config"):
        directory = cwd / os.path.expanduser(options["config"])
        selection = selection.with_variables({"DOCKER_CONFIG": str(directory)})
    endpoint = selection.endpoint(host=host, context=context)
    if has_tls_options:
        endpoint = _with_tls(endpoint, options, cwd, selection.engine.certificate_dir)
    if endpoint is not None:
        return Client(
            selection, endpoint.address, tls=endpoint.tls_context(), name=endpoint.context
        )
    address = f"unix://{selection.paths.docker_socket}" if context else None
    client = Client(selection, address, name=context or "")
    if default.is_local_lab and not context:
        client.wake = default.wake
    return client


def _with_tls(
    endpoint: Endpoint | None, options: Flags, cwd: Path, certificates: Path
) -> Endpoint | None:
    """Return the endpoint with the TLS options applied over the environment's settings."""
    was_secure = endpoint is not None and endpoint.uses_tls
    was_verified = was_secure and endpoint is not None and endpoint.verify
    verify = options["tlsverify"] if options.given("tlsverify") else was_verified
    # Docker enables TLS for --tlsverify, whatever its value.
    is_secure = options["tls"] if options.given("tls") else was_secure
    is_secure = is_secure or verify or options.given("tlsverify")
    files = {
        name: cwd / os.path.expanduser(options[name]) for name in _TLS_FILES if options.given(name)
    }
    if not is_secure:
        if files:
            raise CommandError(
                f"--{next(iter(files))} has no effect without TLS", hint="add --tlsverify"
            )
        return endpoint and replace(endpoint, certificates=None)
    if endpoint is None or endpoint.address.startswith(("unix://", "ssh://")):
        transport = "ssh" if endpoint and endpoint.address.startswith("ssh") else "a unix socket"
        raise CommandError(
            f"cannot use TLS: the engine is reached through {transport}",
            hint="name a TCP address: docker --tlsverify -H tcp://HOST:2376 …",
        )
    return replace(
        endpoint,
        certificates=endpoint.certificates or certificates,
        verify=verify,
        ca_file=files.get("tlscacert"),
        cert_file=files.get("tlscert"),
        key_file=files.get("tlskey"),
    )

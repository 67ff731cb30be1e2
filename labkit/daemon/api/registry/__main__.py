"""`python -m labkit.daemon.api.registry`: run a registry as a separate process.

It accepts the reference registry's environment variables that the course uses
(`REGISTRY_HTTP_ADDR`, `REGISTRY_AUTH_HTPASSWD_PATH`, …); flags take precedence. It prints its
address once it listens, logs each request to stderr and exits on SIGTERM.
"""

from __future__ import annotations

import argparse
import asyncio
import logging
import signal
import ssl
import sys
from collections.abc import Mapping, Sequence
from pathlib import Path
from urllib.parse import urlsplit

from aiohttp import web

from labkit.base.errors import InvalidParameter, LabkitError, SystemFailure
from labkit.base.variables import ENVIRONMENT
from labkit.daemon.api.registry.access import Access
from labkit.daemon.api.registry.app import build_registry_app
from labkit.daemon.api.registry.htpasswd import Accounts
from labkit.daemon.api.registry.storage import Storage
from labkit.daemon.http.routing import make_runner

_FALSE = ("", "0", "false", "no")


def options_from(argv: Sequence[str], environ: Mapping[str, str]) -> argparse.Namespace:
    """Parse the flags, falling back to the reference registry's variables and then its defaults."""
    parser = argparse.ArgumentParser(
        prog="labkit images serve", description="Serve an image registry from a directory."
    )
    parser.add_argument(
        "--listen", default=environ.get("REGISTRY_HTTP_ADDR", ":5000"), metavar="[HOST]:PORT"
    )
    parser.add_argument(
        "--root",
        type=Path,
        default=environ.get("REGISTRY_STORAGE_FILESYSTEM_ROOTDIRECTORY", "/var/lib/registry"),
    )
    parser.add_argument(
        "--htpasswd",
        type=Path,
        default=environ.get("REGISTRY_AUTH_HTPASSWD_PATH") or None,
        help="require a user name and password from this file of bcrypt entries",
    )
    parser.add_argument(
        "--all-write",
        action="store_true",
        help="let anyone push and delete; without a password, only you can",
    )
    parser.add_argument(
        "--name",
        action="append",
        default=_host_names(environ.get("REGISTRY_HTTP_HOST", "")),
        help="an additional host name of this registry, for example images.example.org",
    )
    parser.add_argument(
        "--realm", default=environ.get("REGISTRY_AUTH_HTPASSWD_REALM", "Registry Realm")
    )
    parser.add_argument(
        "--tls-cert", type=Path, default=environ.get("REGISTRY_HTTP_TLS_CERTIFICATE") or None
    )
    parser.add_argument(
        "--tls-key", type=Path, default=environ.get("REGISTRY_HTTP_TLS_KEY") or None
    )
    parser.add_argument(
        "--no-delete",
        action="store_true",
        default=environ.get("REGISTRY_STORAGE_DELETE_ENABLED", "true").lower() in _FALSE,
    )
    parser.add_argument(
        "--collect-garbage",
        action="store_true",
        help="remove unreferenced content and exit; stop the registry first",
    )
    return parser.parse_args(argv)


def _host_names(url: str) -> list[str]:
    """Return the host name in the registry's external URL as a list, empty if there is none."""
    name = urlsplit(url if "://" in url else f"//{url}").hostname
    return [name] if name else []


def _address(text: str) -> tuple[str | None, int]:
    host, colon, port = text.rpartition(":")
    if not colon or not port.isdecimal() or int(port) > 65535:
        raise InvalidParameter(f"cannot listen on {text}: it is not [HOST]:PORT")
    return host.strip("[]") or None, int(port)


def _tls(options: argparse.Namespace) -> ssl.SSLContext | None:
    if options.tls_cert is None:
        return None
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
    try:
        context.load_cert_chain(options.tls_cert, options.tls_key)
    except (OSError, ssl.SSLError) as error:
        raise InvalidParameter(f"cannot use certificate {options.tls_cert}: {error}") from error
    return context


async def _serve(options: argparse.Namespace) -> None:
    host, port = _address(options.listen)
    try:
        storage = Storage(options.root)
    except OSError as error:
        raise SystemFailure(f"cannot use {options.root}: {error.strerror}") from error
    accounts = Accounts(options.htpasswd, options.realm) if options.htpasswd else None
    access = Access(accounts, all_write=options.all_write, names=options.name)
    app = build_registry_app(storage, access=access, can_delete=not options.no_delete)
    stopping = asyncio.Event()
    for number in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(number, stopping.set)
    log = logging.getLogger("labkit.registry")
    runner = make_runner(app, farewell_s=2.0, log=log)
    await runner.setup()
    try:
        site = web.TCPSite(runner, host, port, ssl_context=_tls(options))
        try:
            await site.start()
        except OSError as error:
            raise SystemFailure(f"cannot listen on {options.listen}: {error.strerror}") from error
        bound = runner.addresses[0]
        print(f"listening on {bound[0]}:{bound[1]}", flush=True)
        await stopping.wait()
    finally:
        await runner.cleanup()


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until a signal arrives, and return the exit status."""
    options = options_from(sys.argv[1:] if argv is None else argv, ENVIRONMENT)
    logging.basicConfig(level=logging.INFO, format="%(asctime)s %(message)s")
    try:
        if options.collect_garbage:
            for digest in Storage(options.root).collect():
                print(f"blob eligible for deletion, removed: {digest}")
            return 0
        asyncio.run(_serve(options))
    except LabkitError as error:
        print(f"labkit images serve: {error}", file=sys.stderr)
        if error.hint:
            print(f"  next: {error.hint}", file=sys.stderr)
        return error.exit_code
    return 0


if __name__ == "__main__":
    sys.exit(main())

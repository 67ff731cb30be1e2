"""`docker login` and `logout`. The engine checks credentials before they are saved."""

from __future__ import annotations

from typing import TYPE_CHECKING

from labkit.base.errors import CommandError, LabkitError
from labkit.base.files.text_files import read_stream
from labkit.commands.docker.registry import credentials
from labkit.commands.docker.registry.credentials import INDEX_SERVER, Credentials, registry_key
from labkit.records.exam_journal import note

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_NO_TERMINAL = "Error: Cannot perform an interactive login from a non TTY device"
_UNENCRYPTED_WARNING = """
WARNING! Your credentials are stored unencrypted in '{path}'.
Configure a credential helper to remove this warning. See
https://docs.docker.com/go/credential-store/

"""
_EXISTING = """Authenticating with existing credentials...{user}

 Info -> To login with a different account, run 'docker logout' followed by 'docker login'


"""


def login(call: Call) -> None:
    """Log in to a registry."""
    server = registry_key(call.args[0] if call.args else "")
    user, password = _credentials_from_flags(call)
    if not user and not password:
        stored = credentials.credentials_for(server, call.selection)
        if stored is not None and _login_with_stored(call, stored):
            return
    if not user or not password:
        user, password = _prompt_credentials(call, user, password)
    response = _authenticate(call, Credentials(server, user, password))
    token = str(response.get("IdentityToken") or "")
    plaintext_path = credentials.plaintext_store_path(server, call.selection)
    if plaintext_path is not None and not token:
        call.surface.err(_UNENCRYPTED_WARNING.format(path=plaintext_path))
    try:
        credentials.store(Credentials(server, user, password, token), call.selection)
    except CommandError as error:
        raise CommandError(f"Error saving credentials: {error.message}", hint=error.hint) from None
    _print_status(call, response)


def _credentials_from_flags(call: Call) -> tuple[str, str]:
    """Return the user and password from the flags, warning about --password."""
    flags = call.flags
    user, password = str(flags["username"]), str(flags["password"])
    if flags.given("password"):
        if flags["password-stdin"]:
            raise CommandError(
                "conflicting options: cannot specify both --password and --password-stdin"
            )
        if not password:
            raise CommandError("password is empty")
        call.surface.err(
            "WARNING! Using --password via the CLI is insecure. Use --password-stdin.\n"
        )
    if flags["password-stdin"]:
        if not user:
            raise CommandError("the --password-stdin option requires --username to be set")
        if call.surface.stdin is None:
            raise CommandError("there is no stdin to read the password from")
        password = read_stream(call.surface.stdin, "stdin").decode(errors="replace").rstrip("\r\n")
        if not password:
            raise CommandError("password is empty")
    note(
        "password", None, user=user, password=password, paths=call.selection.paths
    )  # a replay cannot answer the prompts
    return user, password


def _login_with_stored(call: Call, stored: Credentials) -> bool:
    """Log in with stored credentials; return False if they are rejected."""
    user_note = f" [Username: {stored.user}]" if stored.user else ""
    call.surface.err(_EXISTING.format(user=user_note))
    try:
        response = _authenticate(call, stored)
    except LabkitError:
        call.surface.err("Stored credentials invalid or expired\n")
        return False
    _print_status(call, response)
    return True


def _prompt_credentials(call: Call, user: str, password: str) -> tuple[str, str]:
    """Prompt for a missing user name or password, if the surface is interactive."""
    if not call.surface.interactive:
        raise CommandError(
            _NO_TERMINAL, hint="give -u NAME and pipe the password into --password-stdin"
        )
    if not user:
        user = call.surface.ask("Username: ", flag="--username").strip()
        if not user:
            raise CommandError("username is empty")
    if not password:
        password = call.surface.ask_secret("Password: ", flag="--password-stdin").strip()
        if not password:
            raise CommandError("password is empty")
    return user, password


def _authenticate(call: Call, credentials: Credentials) -> dict[str, object]:
    response = call.client.request("POST", "/auth", json=credentials.fields()).json()
    return response if isinstance(response, dict) else {}


def _print_status(call: Call, response: dict[str, object]) -> None:
    if response.get("Status"):
        call.surface.out(f"{response['Status']}\n")


def logout(call: Call) -> None:
    """Log out of a registry by deleting its credentials."""
    server = call.args[0] if call.args else INDEX_SERVER
    key = registry_key(server)
    call.surface.out(f"Removing login credentials for {key}\n")
    try:
        credentials.erase(server, call.selection)
    except CommandError as error:
        call.surface.err(f"WARNING: could not erase credentials:\n{error.message}\n")

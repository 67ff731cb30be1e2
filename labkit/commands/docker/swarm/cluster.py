"""`swarm init`, `join`, `leave`, `join-token`, `update`, `ca`, `unlock`, `unlock-key`."""

from __future__ import annotations

import re
import time
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.files.text_files import read_text
from labkit.base.types import JsonDict
from labkit.client.errors import ApiError
from labkit.commands.docker.swarm.lookup import get_object, self_id
from labkit.commands.docker.swarm.routing import managers_elsewhere
from labkit.commands.grammar.tree import help_text

if TYPE_CHECKING:
    from labkit.commands.grammar.tree import Call


_SETTINGS = {
    "cert-expiry": ("CAConfig", "NodeCertExpiry"),
    "dispatcher-heartbeat": ("Dispatcher", "HeartbeatPeriod"),
    "max-snapshots": ("Raft", "KeepOldSnapshots"),
    "snapshot-interval": ("Raft", "SnapshotInterval"),
    "task-history-limit": ("Orchestration", "TaskHistoryRetentionLimit"),
    "autolock": ("EncryptionConfig", "AutoLockManagers"),
}
_ROTATE = {"worker": "rotateWorkerToken", "manager": "rotateManagerToken"}


def _apply(call: Call, spec: JsonDict) -> JsonDict:
    """Return a copy of a SwarmSpec with the flags applied."""
    spec = {name: dict(value) if isinstance(value, dict) else value for name, value in spec.items()}
    for flag, (group, name) in _SETTINGS.items():
        if call.flags.given(flag):
            spec.setdefault(group, {})[name] = call.flags[flag]
    if call.flags.given("external-ca"):
        raise CommandError(
            "external CAs are not supported: the lab's swarms sign their own certificates"
        )
    return spec


def init(call: Call) -> None:
    """Initialize a swarm and print the command that joins it."""
    flags = call.flags
    body = {
        "ListenAddr": flags["listen-addr"],
        "AdvertiseAddr": flags["advertise-addr"],
        "DataPathAddr": flags["data-path-addr"],
        "DataPathPort": flags["data-path-port"],
        "DefaultAddrPool": flags["default-addr-pool"] or None,
        "SubnetSize": flags["default-addr-pool-mask-length"],
        "ForceNewCluster": flags["force-new-cluster"],
        "AutoLockManagers": flags["autolock"],
        "Availability": flags["availability"],
        "Spec": _apply(call, {}),
    }
    managers = managers_elsewhere(call.client)
    node_id = call.client.request("POST", "/swarm/init", json=body).json()
    if managers:
        call.surface.note(
            f"this is a second swarm, beside that of {managers[0]['name']}, and Swarm's commands "
            f"now go to it: `{call.surface.program} swarm leave --force` undoes that"
        )
    _note_advertised_address(call)
    call.surface.out(f"Swarm initialized: current node ({node_id}) is now a manager.\n\n")
    _print_join_command(call, "worker", node_id)
    call.surface.out(
        "To add a manager to this swarm, run 'docker swarm join-token manager' and follow the "
        "instructions.\n"
    )
    if flags["autolock"]:
        call.surface.out("\n")
        _print_unlock_key(call)


def _note_advertised_address(call: Call) -> None:
    """Say if a node of the lab advertises another address than was asked for, or localhost."""
    requested = call.flags["advertise-addr"]
    if not requested or not call.client.lab_node:
        return
    address = call.client.request("GET", "/info").json()["Swarm"]["NodeAddr"]
    if address in ("127.0.0.1", "::1"):
        call.surface.note(
            f"no other node can reach {address}. For a swarm of several nodes, run "
            f"`{call.surface.program} swarm leave --force`, and repeat this without "
            "--advertise-addr"
        )
    elif re.match(r"[\d\[]|.*::", requested) and address != requested.partition(":")[0]:
        call.surface.note(
            f"this node advertises {address}, its address in the lab's network, instead of "
            f"{requested}: use {address} wherever your instructions have that address"
        )


def _print_join_command(call: Call, role: str, node_id: str) -> None:
    node = get_object(call, "nodes", node_id)
    token = call.client.request("GET", "/swarm").json()["JoinTokens"][role.capitalize()]
    address = (node.get("ManagerStatus") or {}).get("Addr", "")
    call.surface.out(
        f"To add a {role} to this swarm, run the following command:\n\n"
        f"    docker swarm join --token {token} {address}\n\n"
    )


def join(call: Call) -> None:
    """Join this host to the swarm of the given manager."""
    flags = call.flags
    body = {
        "ListenAddr": flags["listen-addr"],
        "AdvertiseAddr": flags["advertise-addr"],
        "DataPathAddr": flags["data-path-addr"],
        "RemoteAddrs": [call.args[0]],
        "JoinToken": flags["token"],
        "Availability": flags["availability"],
    }
    call.client.request("POST", "/swarm/join", json=body)
    _note_advertised_address(call)
    is_manager = call.client.request("GET", "/info").json()["Swarm"]["ControlAvailable"]
    call.surface.out(f"This node joined a swarm as a {'manager' if is_manager else 'worker'}.\n")


def join_token(call: Call) -> None:
    """Print a join token, rotating it first with --rotate."""
    role = call.args[0]
    if role not in _ROTATE:
        raise CommandError(f"unknown role {role}")
    quiet = call.flags["quiet"]
    if call.flags["rotate"]:
        _update(call, None, **{_ROTATE[role]: "true"})
        if not quiet:
            call.surface.out(f"Successfully rotated {role} join token.\n\n")
    if quiet:
        tokens = call.client.request("GET", "/swarm").json()["JoinTokens"]
        call.surface.out(f"{tokens[role.capitalize()]}\n")
        return
    _print_join_command(call, role, self_id(call))


def leave(call: Call) -> None:
    """Leave the swarm."""
    call.client.request("POST", "/swarm/leave", query={"force": call.flags["force"]})
    call.surface.out("Node left the swarm.\n")


def _update(call: Call, spec: JsonDict | None, **rotate: str) -> None:
    swarm = call.client.request("GET", "/swarm").json()
    query = {"version": swarm["Version"]["Index"], **rotate}
    call.client.request("POST", "/swarm/update", query=query, json=spec or swarm["Spec"])


def update(call: Call) -> None:
    """Change the swarm's settings."""
    if not call.flags.changed:
        from labkit.commands.docker import COMMANDS

        call.surface.out(help_text(COMMANDS, "swarm update", call.command, 80))
        return
    swarm = call.client.request("GET", "/swarm").json()
    was_locked = swarm["Spec"].get("EncryptionConfig", {}).get("AutoLockManagers", False)
    _update(call, _apply(call, swarm["Spec"]))
    call.surface.out("Swarm updated.\n")
    if call.flags["autolock"] and not was_locked:
        _print_unlock_key(call)


# -- locks ---------------------------------------------------------------------------------------


def _unlock_key(call: Call) -> str:
    try:
        return str(call.client.request("GET", "/swarm/unlockkey").json()["UnlockKey"])
    except ApiError as error:
        message = f"could not fetch unlock key: {error.sentence}"
        raise CommandError(message, hint=error.hint) from None


def _print_unlock_key(call: Call) -> None:
    key = _unlock_key(call)
    if not key:
        raise CommandError("no unlock key is set")
    call.surface.out(
        "To unlock a swarm manager after it restarts, run the `docker swarm unlock`\n"
        f"command and provide the following key:\n\n    {key}\n\n"
        "Remember to store this key in a password manager, since without it you\n"
        "will not be able to restart the manager.\n"
    )


def unlock(call: Call) -> None:
    """Prompt for the unlock key and unlock this host's manager."""
    if call.client.request("GET", "/info").json()["Swarm"]["LocalNodeState"] != "locked":
        raise CommandError("Error: swarm is not locked")
    key = call.surface.ask("Enter unlock key: ", flag="the real docker client").strip()
    call.client.request("POST", "/swarm/unlock", json={"UnlockKey": key})


def unlock_key(call: Call) -> None:
    """Print the unlock key, rotating it first with --rotate."""
    if call.flags["rotate"]:
        _update(call, None, rotateManagerUnlockKey="true")
        if not call.flags["quiet"]:
            call.surface.out("Successfully rotated manager unlock key.\n\n")
    if not call.flags["quiet"]:
        return _print_unlock_key(call)
    call.surface.out(f"{_unlock_key(call)}\n")
    return None


# -- the root certificate ------------------------------------------------------------------------


def ca(call: Call) -> None:
    """Show the root certificate; with --rotate, change it first and wait for the nodes."""
    flags = call.flags
    if not flags["rotate"]:
        for name in ("ca-cert", "ca-key", "cert-expiry"):
            if flags.given(name):
                raise CommandError(f"`--{name}` flag requires the `--rotate` flag to update the CA")
        _show_root(call)
        return
    swarm = call.client.request("GET", "/swarm").json()
    spec = _apply(call, swarm["Spec"])
    config = spec.setdefault("CAConfig", {})
    for flag, name in (("ca-cert", "SigningCACert"), ("ca-key", "SigningCAKey")):
        config[name] = _text(call, flags[flag]) if flags[flag] else ""
    config["ForceRotate"] = config.get("ForceRotate", 0) + 1
    _update(call, spec)
    if flags["detach"]:
        return
    while call.client.request("GET", "/swarm").json()["RootRotationInProgress"]:
        time.sleep(0.2)
    _show_root(call)


def _text(call: Call, name: str) -> str:
    try:
        return read_text(call.cwd / name, name)
    except OSError as error:
        raise CommandError(f"cannot read {name}: {error}") from None


def _show_root(call: Call) -> None:
    root = (call.client.request("GET", "/swarm").json().get("TLSInfo") or {}).get("TrustRoot")
    if not root:
        raise CommandError("No CA information available")
    call.surface.out(f"{root.rstrip()}\n")

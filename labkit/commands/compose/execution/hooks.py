"""The `post_start` and `pre_stop` lifecycle hooks, which run commands in a container."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING

from labkit.base.errors import CommandError
from labkit.base.types import JsonDict

if TYPE_CHECKING:
    from labkit.client import Client


def run_hooks(client: Client, container: str, hooks: Iterable[JsonDict]) -> None:
    """Run hooks in order. Raises CommandError, with the hook's output, if one fails."""
    for hook in hooks:
        environment = hook.get("environment") or {}
        exec_config = {
            "Cmd": hook["command"],
            "User": hook.get("user") or "",
            "WorkingDir": hook.get("working_dir") or "",
            "Privileged": bool(hook.get("privileged")),
            "Env": [f"{name}={value}" for name, value in environment.items() if value is not None],
            "AttachStdout": True,
            "AttachStderr": True,
        }
        exec_id = client.json("POST", f"/containers/{container}/exec", exec_config)["Id"]
        start = {"Detach": False, "Tty": False}
        with client.hijack(f"/exec/{exec_id}/start", json=start) as stream:
            output = b"".join(data for _, data in stream.frames())
        code = client.json("GET", f"/exec/{exec_id}/json").get("ExitCode")
        if code:
            command = " ".join(map(str, hook["command"]))
            text = output.decode(errors="replace").strip()[-500:]
            raise CommandError(
                f"hook `{command}` in {container} exited with status {code}", hint=text
            )

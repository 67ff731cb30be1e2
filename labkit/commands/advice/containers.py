"""Why a container failed, or exited as soon as it had started."""

from __future__ import annotations

import os
import posixpath
import re
import time
from functools import partial
from pathlib import Path
from shlex import join, quote

from labkit.base.types import Json
from labkit.client.diagnosis.collect import Facts
from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.endings import describe_code, ending_of
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.findings import unix_time
from labkit.client.diagnosis.mounts import container_filesystem, path_errors
from labkit.client.diagnosis.practice import names_drill
from labkit.client.diagnosis.processes import SHELLS, Process, explain_failure
from labkit.commands.advice.connections import explain_attempts, explain_connection
from labkit.commands.advice.typed_line import TypedLine, closest
from labkit.commands.compose.labels import CONFIG_HASH, SERVICE
from labkit.commands.explain.stale_images import explain_stale_container
from labkit.commands.explain.stale_settings import ComposeFiles, changed_env_files

_AT_ONCE_S = 5.0
_RECENT_S = 60.0
_WATCH_S = 1.5
_KILLED = (130, 137, 143)
_RUN_OPTION = re.compile(
    r"(-p|--publish)[ =][\d.:]+:\d+|(-v|--volume)[ =]\S+:/|(-e|--env)[ =][A-Z_]+="
    r"|(-d|-it|--rm|--name|--network|--restart)([ =]|$)"
)


def planned_container(line: TypedLine, engine: EngineEvidence) -> Json:
    """Return the details that a `run` line gives its container, which `--rm` may have removed."""
    image, *command = line.operands
    flags, config = line.flags, dict(engine.image_config(image))
    if flags["entrypoint"]:
        config |= {"Entrypoint": [flags["entrypoint"]], "Cmd": []}
    overrides = {"Cmd": command, "User": flags["user"], "WorkingDir": flags["workdir"]}
    config |= {key: value for key, value in overrides.items() if value}
    networks = [*(flags.get("network") or ()), *(flags.get("net") or ())] or ["bridge"]
    settings: Json = {"Networks": {str(name): {} for name in networks}}
    config["Env"] = [*(config.get("Env") or ()), *(flags.get("env") or ())]
    host = {
        "NetworkMode": str(networks[0]),
        "ExtraHosts": flags["add-host"],
        "Links": flags["link"],
    }
    return {"Image": image, "Config": config, "HostConfig": host, "NetworkSettings": settings}


def _argv(container: Json) -> list[str]:
    config = container["Config"]
    return [*(config.get("Entrypoint") or ()), *(config.get("Cmd") or ())]


def _is_service(container: Json) -> bool:
    return SERVICE in (container["Config"].get("Labels") or {})


def explain_output(container: Json, output: str, engine: EngineEvidence) -> str | None:
    """Return the cause that the output of a container's failed process shows, or None."""
    if names_drill(container.get("Name", "")):
        return None
    config, argv = container["Config"], _argv(container)
    defaults = engine.image_config(container["Image"])
    command, entrypoint = config.get("Cmd") or [], config.get("Entrypoint")
    if command == (defaults.get("Cmd") or []) and entrypoint == defaults.get("Entrypoint"):
        origin = "the list of CMD or ENTRYPOINT"
    elif _is_service(container):
        origin = "the list of `command:`"
    else:
        origin = ""
    first = "".join(command[:1])
    option = _RUN_OPTION.match(" ".join(command))
    # A program may have an option such as --name too; then it does not complain about it.
    if not origin and option and (first in output or ":" in option[0]):
        return (
            f"{first} comes after the image’s name, so it went to the container’s program: "
            "docker’s options come before the image"
        )
    is_program = posixpath.basename(first) in (*SHELLS, "ls", "python", "python3", "node")
    is_wrapper = "entrypoint" in "".join(entrypoint or ())
    if entrypoint and is_program and not is_wrapper and re.search(rf"[/' ]{first}[':]", output):
        return (
            f"the image has an ENTRYPOINT, so the command became its arguments: `{join(argv)}`. "
            "`--entrypoint` replaces it"
        )
    if advice := _explain_paths(container, output, engine):
        return advice
    # Node's error names no path, and another engine's files cannot be read.
    if re.search(r"(?i)is a directory|EISDIR|can't find '__main__'", output):
        for mount in container.get("Mounts") or ():
            if advice := explain_created_source(mount.get("Source", "")):
                return advice
    user, workdir = config.get("User") or "", config.get("WorkingDir") or ""
    find_file = partial(engine.find_file, container["Image"])
    has_dockerfile = engine.may_be_own_image(config.get("Image") or container["Image"])
    process = Process(argv, output, origin, user, workdir, find_file, has_dockerfile)
    advice = explain_failure(process)
    return advice or explain_connection(container, " ".join(argv), output, engine)


def _explain_paths(details: Json, output: str, engine: EngineEvidence) -> str | None:
    """Return what the files of an existing container show about the paths in its errors."""
    container = Container(details, engine.client.lab_node)
    errors = path_errors(output, container.config.get("WorkingDir") or "")
    if not (errors and container.id and container.node) or names_drill(container.name):
        return None
    with Facts(engine.client) as facts:
        files = facts.files(container, [error.path for error in errors])
    if container.config.get("User") != engine.inspect(container.id)["Config"].get("User"):
        files = files._replace(users=())  # an exec with `--user`
    findings = container_filesystem(container, files).explain(errors, is_failing=False)
    return next((finding.text for finding in findings), None)


def explain_outdated(details: Json, engine: EngineEvidence) -> str | None:
    """Return how a container lags behind its image's tag, its sources or its settings' files."""
    if advice := explain_stale_container(details, engine):
        return advice
    container = Container(details, engine.client.lab_node)
    if names_drill(container.name):
        return None
    if container.label(CONFIG_HASH):
        findings = ComposeFiles(container).changes(container)
    else:
        with Facts(engine.client) as facts:
            findings = changed_env_files(container, facts.env_files(container))
    return next((finding.text for finding in findings), None)


def explain_created_source(source: str) -> str | None:
    """Explain a bind mount's source that is named like a file but is an empty directory."""
    path = Path(source)
    if "/" not in source or path.suffix in ("", ".d") or not os.access(path, os.R_OK):
        return None
    if not path.is_dir() or any(path.iterdir()):
        return None
    similar = closest(path.name, (file.name for file in path.parent.iterdir() if file.is_file()))
    advice = (
        f"{path.name} is an empty directory, not a file: a bind mount creates a missing source as "
        "a directory. Remove it"
    )
    return f"{advice}; did you mean {similar}?" if similar else f"{advice}, and correct the path"


def early_success(container: Json) -> str | None:
    """Return why a command would end at once without an error, or None."""
    config = container["Config"]
    command = config.get("Cmd") or config.get("Entrypoint") or [""]
    program = posixpath.basename(command[0])
    if len(command) == 1 and program in (*SHELLS, "python", "python3", "node"):
        if config.get("OpenStdin") or config.get("Tty"):
            return None
        keep = "`tty: true`" if _is_service(container) else "`-it`"
        return (
            f"its command is {program}, which ends when it has no input. If it should stay up, "
            f"give it a command that keeps running, or {keep}"
        )
    if "&&" in command and SHELLS.isdisjoint(map(posixpath.basename, _argv(container))):
        return f"no shell runs its command, so && reached {program} as text: use `sh -c '…'`"
    script = " ".join(_argv(container)).strip()
    if re.search(
        r"(\bnginx|service \S+ start|ctl start| &|--daemonize yes)$|\bhttpd(?!.*-\w*[fD])( |$)",
        script,
    ):
        return (
            "it looks as if its command puts the server in the background and ends, and the "
            "container ends with it. Keep the server in the foreground, as with "
            "`nginx -g 'daemon off;'` or `httpd -f`"
        )
    return None


def explain_exit(container: Json, engine: EngineEvidence) -> str | None:
    """Return why a container, given by its details, is not running, or None."""
    state, name = container["State"], container["Name"].lstrip("/")
    if state.get("Error"):
        return explain_output(container, state["Error"], engine)
    if state["Status"] not in ("exited", "restarting"):
        return None
    ending = ending_of(container, engine)
    if cause := ending.stop_timeout() or ending.out_of_memory():
        return cause
    if ending.was_stopped or state["ExitCode"] in _KILLED:
        return None
    if state["ExitCode"]:
        cause = explain_output(container, engine.logs(name), engine)
        cause = cause or explain_attempts(container, engine)
    elif unix_time(state["FinishedAt"]) - unix_time(state["StartedAt"]) < _AT_ONCE_S:
        cause = early_success(container)
    else:
        return None
    return f"{name} exited with code {state['ExitCode']}: {cause}" if cause else None


def describe_exit(container: Json, engine: EngineEvidence) -> str:
    """Return what is known about an exit that no rule explains."""
    ending = ending_of(container, engine)
    if requested := ending.requested_signal():
        return requested
    text = f"{ending.name} exited with {describe_code(ending.code)}"
    if engine.has_empty_log(ending.name):
        return f"{text} and printed nothing; its command was `{join(_argv(container))[:200]}`"
    return f"{text}: see `%docker logs {quote(ending.name)}`"


def explain_log(name: str, engine: EngineEvidence) -> str | None:
    """Return why a container has exited, or why its last lines report a failed connection."""
    container = engine.inspect(name)
    if not container:  # it was removed since, or the engine does not answer
        return None
    if container["State"]["Status"] != "running":
        advice = explain_exit(container, engine)
        if not advice and container["State"]["ExitCode"] and engine.has_empty_log(name):
            return describe_exit(container, engine)
        return advice
    if advice := explain_attempts(container, engine):
        return advice
    last_lines = engine.logs(name).splitlines()[-3:]
    return explain_connection(container, "", "\n".join(last_lines), engine)


def explain_recent_exit(name: str, engine: EngineEvidence) -> str | None:
    """Return why a container has just exited in the background, where its output went unseen."""
    container = engine.inspect(name)
    if not container or (container["Config"].get("AttachStdout") and not _is_service(container)):
        return None
    state = container["State"]
    if state["Status"] == "running" or time.time() - unix_time(state["FinishedAt"]) > _RECENT_S:
        return None
    advice = explain_exit(container, engine)
    if advice is None and state["ExitCode"] not in (0, *_KILLED):
        return describe_exit(container, engine)
    return advice


def watch_start(name: str, engine: EngineEvidence) -> str | None:
    """Return why a new container has exited. Wait for that only if its settings suggest it."""
    container = engine.inspect(name)
    if not container:
        return None
    config = container["Config"]
    command = " ".join(config.get("Cmd") or ())
    has_password = re.search("(_PASSWORD|_AUTH_METHOD)\\w*=", " ".join(config.get("Env") or ()))
    lacks_password = command in ("postgres", "mysqld", "mariadbd") and not has_password
    if lacks_password or _RUN_OPTION.match(command) or early_success(container):
        age_s = time.time() - unix_time(container["State"]["StartedAt"])
        engine.wait_for_exit(name, min(_WATCH_S, _WATCH_S - age_s))
    elif container["State"]["Status"] == "running":
        return None
    return explain_recent_exit(name, engine)

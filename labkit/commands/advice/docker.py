# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Advice after a `%docker` line that failed, or that cannot have done what was meant.

Every line in a terminal passes `remark_on_docker`, and most need no remark. The modules that examine
an engine would double such a line's time, so a rule imports them once it applies.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Callable, Sequence
from itertools import islice
from pathlib import Path
from shlex import join, quote
from typing import TYPE_CHECKING

from labkit.base.output.sanitize import strip_ansi
from labkit.base.types import Json
from labkit.client.diagnosis.engine_evidence import EngineEvidence
from labkit.client.diagnosis.patterns import closest, first_match
from labkit.client.diagnosis.processes import Process, explain_failure, missing_program
from labkit.commands.advice.remarks import host_network, remark
from labkit.commands.advice.typed_line import (
    TypedLine,
    advise_on_syntax,
    explain_missing_file,
    read_line,
)
from labkit.commands.compose.labels import SERVICE
from labkit.commands.docker import COMMANDS
from labkit.commands.docker.connection import select_client
from labkit.commands.explain import RuleGuard
from labkit.commands.grammar.flags import FlagError, parse_flags
from labkit.records.help_policy import Help

if TYPE_CHECKING:
    from labkit.client import Client


_LIST = "`%docker ps` lists containers, and `%docker images` lists images"
_REMOVE = "`%docker rm` removes containers, and `%docker rmi` removes images"
_SHELL = "`%docker exec -it CONTAINER sh` opens a shell in a running container"
_SYNONYMS = {
    **dict.fromkeys(("ls", "list", "containers", "status"), _LIST),
    **dict.fromkeys(("remove", "delete", "del"), _REMOVE),
    **dict.fromkeys(("ssh", "shell", "sh", "bash", "enter"), _SHELL),
    "prune": "prune belongs to a kind of object, as in `%docker container prune`",
    "up": "up belongs to Compose: `%compose up`",
    "down": "down belongs to Compose: `%compose down`",
    **dict.fromkeys(
        ("scale", "services"), "services have their own commands: `%docker service --help`"
    ),
    **dict.fromkeys(
        ("service stop", "service start"),
        "a service runs as long as it has replicas: `%docker service scale NAME=0`",
    ),
    **dict.fromkeys(("swarm ls", "nodes"), "`%docker node ls` lists the nodes of a swarm"),
    "service restart": "`%docker service update --force NAME` replaces a service’s tasks",
    "service exec": "exec needs a task’s container, on its node: `%docker --context NODE exec …`",
    "node drain": "write `%docker node update --availability drain NODE`",
    "copy": "`%docker cp` copies files to and from a container",
}
_CREATE = ("container run", "container create")
_PROGRAMS = (
    "sh",
    "echo",
    "env",
    "printenv",
    "ls",
    "cat",
    "sleep",
    "ping",
    "pwd",
    "/bin/sh",
    "/bin/bash",
)
_EXEC = "container exec"
_STARTS = ("container start", "container restart")
_Rule = Callable[[TypedLine, str, EngineEvidence], str | None]
_NAMES_SERVICE = ("service ps", "service logs", "service inspect", "service scale", "service rm")
_BUILD_PATHS = re.compile(r"(^| )build$")


_SHOWS_TASKS = re.compile(r"service (create|update|scale|ps|ls|logs)|stack (ps|services)")
# Patterns for a command and the flag that it refused, which another command has.
_OTHER_FLAGS = (
    (r"container (?:start|restart|update|exec) (-[pve]|--publish\S*|--volume|--env|--network)$", "{0} is an option of `run`, which creates a container: remove this one, which deletes its files outside volumes, and run it again"),
    (r"container start -d", "`start` runs in the background without -d"),
    (r"container start -t", "a container keeps the -t of its `run`; `start -ai` attaches to it"),
    (r"container (stop|rm|kill) (?:-a|--all)$", "list the containers for the command: `%docker {0} $(docker ps -aq)`"),
    (r"container run --ports?$", "`-p HOST_PORT:CONTAINER_PORT` publishes a port"),
    (r"container run -n$", "`--name` has no short form"),
    (r"container run --image$", "the image is no option: it is the first word after the options"),
    (r"container run (--replicas|--secret)$", "{0} belongs to `%docker service create`"),
    (r"image build (?:--name|-n)$", "`-t NAME` names an image"),
    (r"image build (?:--env|-e)$", "a build gets values with `--build-arg`, for an ARG of its Dockerfile; the image’s history keeps them, so a password needs `--secret`"),
    (r"service create (?:-v|--volume)$", "a service has only the long form: `--mount type=volume,src=NAME,dst=/path`"),
    (r"service (?:create|update) --restart$", "a service restarts its tasks by default; `--restart-condition` changes that"),
    (r"service update -p$", "an update adds or removes: `--publish-add`, `--publish-rm`"),
    (r"service update -e$", "an update adds or removes: `--env-add`, `--env-rm`"),
    (r"service update --(publish|env|mount|network|secret|config|constraint)$|(?:service|node) update --(label)$", "an update adds or removes: `--{0}-add`, `--{0}-rm`"),
    (r"service scale --replicas", "write `%docker service scale NAME=NUMBER`"),
    (r"stack deploy (?:-f|--file)$", "a stack’s file is given with `-c`"),
)  # fmt: skip


def _evidence(argv: Sequence[str], connect: Callable[[], Client]) -> EngineEvidence:
    """Return the evidence of the engine that the line addressed."""

    def select() -> Client:
        options, _ = parse_flags(COMMANDS.option_table, argv, interspersed=False)
        return select_client(options, connect(), Path())

    return EngineEvidence(select)


def advise_on_docker(
    text: str,
    argv: tuple[str, ...],
    error: str,
    connect: Callable[[], Client],
    *,
    stdin: str = "",
    code: int = 1,
) -> str | None:
    """Return advice for the line `text`, which expanded to `argv` and printed `error`."""
    line, engine = read_line(COMMANDS, text, argv), _evidence(argv, connect)
    error = _plain(error)
    with RuleGuard(), contextlib.suppress(FlagError):
        policy = connect().selection.help
        if not policy.allows(Help.GENERAL):
            return None
        if advice := _other_flag(line, error) or advise_on_syntax(line, error, _SYNONYMS):
            return advice
        if not policy.allows(Help.DIAGNOSIS):
            return _typing_mistake(line, error, engine)
        return _any_mistake(line, error, engine, stdin, code)
    return None


def _any_mistake(
    line: TypedLine, error: str, engine: EngineEvidence, stdin: str, code: int
) -> str | None:
    from labkit.commands.advice.builds import explain_build, read_build
    from labkit.commands.advice.compose import advise_on_compose
    from labkit.commands.advice.state import explain_signalled_run
    from labkit.commands.advice.swarm import advise_on_swarm

    if _is_compose(line):
        return advise_on_compose(line.args[1:], error, engine) or _other_tag(line, error, engine)
    advice = None
    if line.verb == "image build" and len(line.operands) == 1:
        advice = explain_build(read_build(line, error, stdin, engine))
    elif line.verb == "container run" and line.operands:
        advice = explain_signalled_run(line.operands[0], code, engine)
    rules: list[_Rule] = [_name_conflict, _operand_count, _archive, advise_on_swarm]
    rules += [_no_such_container, _container_for_image, _stopped_container, _operands]
    rules += [_word_for_image, _other_tag, _template, _build_files, _misplaced_word, _process]
    return advice or _first(rules, line, error, engine)


def _typing_mistake(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Return the advice of the rules that explain only a line's own words."""
    from labkit.commands.advice.compose import advise_on_compose_line
    from labkit.commands.advice.swarm import missing_service, on_another_node

    if _is_compose(line):
        return advise_on_compose_line(line.args[1:], error)
    rules: list[_Rule] = [_name_conflict, _operand_count, _no_such_container, _container_for_image]
    rules += [_operands, _word_for_image, _template, _build_files, _misplaced_word, _typed_program]
    if "No such container" in error or line.verb in _NAMES_SERVICE:
        rules += [missing_service, on_another_node]
    return _first(rules, line, error, engine)


def _first(
    rules: Sequence[_Rule], line: TypedLine, text: str, engine: EngineEvidence
) -> str | None:
    for rule in rules:
        if advice := rule(line, text, engine):
            return advice
    return None


def remark_on_docker(
    argv: Sequence[str], output: str, client: Client, *, stdin: str = ""
) -> str | None:
    """Return a remark on a line that succeeded but cannot have done what was meant, or None."""
    line, engine = read_line(COMMANDS, "", argv), _evidence(argv, lambda: client)
    policy = client.selection.help
    with RuleGuard(), contextlib.suppress(FlagError):
        if not policy.allows(Help.GENERAL):
            return None
        if not policy.allows(Help.DIAGNOSIS):
            return remark(argv, output) or host_network(argv, client)
        if _is_compose(line):
            from labkit.commands.advice.compose import remark_on_compose

            return remark_on_compose(line.args[1:], engine)
        if line.verb == "image build":
            from labkit.commands.advice.builds import read_build, remark_on_dockerfile

            return remark_on_dockerfile(read_build(line, output, stdin, engine).dockerfile)
        advice = remark(argv, output) or host_network(argv, client)
        advice = advice or _not_running(line, _plain(output), engine)
        advice = advice or _mounts_and_ports(line, engine) or _stale(line, engine)
        if not advice and line.verb == "stack deploy":
            from labkit.commands.advice.swarm import explain_ignored_env_file

            return explain_ignored_env_file(line, output, engine)
        if not advice and line.verb in ("container stop", "container restart") and line.operands:
            from labkit.commands.advice.state import explain_slow_stop

            return explain_slow_stop(engine, container=list(line.operands))
        return advice
    return None


def _planned_container(line: TypedLine, engine: EngineEvidence) -> Json:
    """Return the details that a `run` line gives its container, which `--rm` may have removed."""
    image, *command = line.operands
    flags, config = line.flags, dict(engine.image_config(image))
    if flags["entrypoint"]:
        config |= {"Entrypoint": [flags["entrypoint"]], "Cmd": []}
    overrides = {"Cmd": command, "User": flags["user"], "WorkingDir": flags["workdir"]}
    config |= {key: value for key, value in overrides.items() if value}
    networks = [*(flags.get("network") or ()), *(flags.get("net") or ())] or ["bridge"]
    settings: Json = {"Networks": {str(name): {} for name in networks}}
    config |= {"Image": image, "Env": [*(config.get("Env") or ()), *(flags.get("env") or ())]}
    host = {
        "NetworkMode": str(networks[0]),
        "ExtraHosts": flags["add-host"],
        "Links": flags["link"],
    }
    return {"Image": image, "Config": config, "HostConfig": host, "NetworkSettings": settings}


def _stale(line: TypedLine, engine: EngineEvidence) -> str | None:
    """Explain a container that the line starts from an outdated image."""
    if line.verb not in (*_STARTS, "container run"):
        return None
    from labkit.commands.advice.state import explain_outdated, explain_stale_image

    if line.verb in _STARTS:
        return explain_outdated(engine.inspect(line.operands[0]), engine)
    mounted = [volume.partition(":")[0] for volume in line.flags["volume"]]
    mounted += re.findall(r"\b(?:src|source)=([^,\n]+)", "\n".join(line.args))
    return explain_stale_image(line.operands[0], mounted, engine)


def _plain(output: str) -> str:
    """Return output without colours, and with long words cut, which would slow the patterns."""
    return re.sub(r"(?<=\S{200})\S+", "", strip_ansi(output)).replace("\r\n", "\n")


def _is_compose(line: TypedLine) -> bool:
    return not line.path and list(line.args[:1]) == ["compose"]


def _not_running(line: TypedLine, output: str, engine: EngineEvidence) -> str | None:
    """Explain a container or service that the line starts or looks for, and that does not run."""
    flags = line.flags
    if not flags.values or flags.get("quiet") or flags.get("format") or flags.get("filter"):
        return None
    if line.verb in _STARTS or (line.verb == "container run" and flags["detach"]):
        from labkit.commands.advice.state import watch_start

        names = output.split()[-1:] if line.verb in _CREATE else line.operands
        return watch_start(names[0], engine) if names else None
    if line.verb == "container logs":
        from labkit.commands.advice.state import explain_log

        return explain_log(line.operands[0], engine)
    if line.verb == "container ls":
        for newest in engine.get("/containers/json", limit=1):
            if newest["State"] != "running":
                from labkit.commands.advice.state import explain_recent_exit

                return explain_recent_exit(newest["Id"], engine)
    if _SHOWS_TASKS.fullmatch(line.verb) and not flags.get("detach"):
        from labkit.commands.advice.swarm import explain_tasks

        return explain_tasks(line, engine)
    if line.verb == "container run" and len(line.operands) == 1:
        return _default_command(line, output, engine)
    return None


def _default_command(line: TypedLine, output: str, engine: EngineEvidence) -> str | None:
    """Explain the output of a `run` in the foreground that has run its image's own command."""
    from labkit.commands.advice.state import container_at
    from labkit.commands.explain.exits import early_success

    if not output and not line.flags["interactive"]:
        cause = early_success(container_at(engine, _planned_container(line, engine)))
        return cause and f"the container has exited: {cause}"
    if variable := re.search(r"\$\{?[A-Z_]+\}?", output):
        argv = _planned_container(line, engine)["Config"].get("Cmd") or ()
        if "-c" not in argv and variable[0] in " ".join(argv):
            return f"no shell runs a CMD in brackets, so {variable[0]} stays text: write it without the brackets"
    return None


def _mounts_and_ports(line: TypedLine, engine: EngineEvidence) -> str | None:
    if line.verb not in _CREATE or not line.operands:
        return None
    if re.match(r"-p \d+:\d+", " ".join(line.operands[1:])):
        return "-p comes after the image’s name, so it publishes nothing: docker’s options come before the image"
    from labkit.client.diagnosis.mounts import explain_created_source

    for volume in line.flags["volume"]:
        source, _, target = volume.partition(":")
        if target and (advice := explain_created_source(source)):
            return advice
        if target and re.fullmatch(r"\w[\w.-]+", source) and Path(source).exists():
            return (
                f"without a path, “{source}” is the name of a volume, not the {source} in this "
                f"directory: to mount that, write `-v {quote('./' + volume)}`"
            )
    pairs = [port.split(":") for port in line.flags["publish"] if port.count(":") == 1]
    if not pairs:
        return None
    exposed = engine.image_config(line.operands[0]).get("ExposedPorts") or ()
    for host, container in pairs:
        if f"{host}/tcp" in exposed and f"{container}/tcp" not in exposed:
            return (
                f"the image declares port {host}, not {container}, and the container’s port comes "
                f"last: unless you changed it, write `-p {quote(container)}:{host}`"
            )
    return None


def _other_flag(line: TypedLine, error: str) -> str | None:
    refused = re.search(
        r"unknown flag: -(-[\w-]+)|unknown shorthand flag: '(.)' in -\w?\w\b", error
    )
    if line.verb == "container kill" and "unknown shorthand" in error:
        return first_match(
            [(r"(?<!\S)-(\d+|[A-Z]+)\b", "the signal is the value of an option: `--signal {0}`")],
            line.text,
        )
    if refused is None or _is_compose(line):
        return None
    flag = f"-{refused[1] or refused[2]}"
    if line.command is None and not line.path:
        return f"{flag} is no option of docker itself: a command’s options come after the command"
    return first_match(_OTHER_FLAGS, f"{line.verb} {flag}")


def _operand_count(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    if line.command is None or not re.search(r"' (requires|accepts) .*argument", error):
        return None
    operands = line.operands
    if "$(" in line.text and not operands and line.verb not in _CREATE:
        return "the command in `$(…)` printed nothing, so there is nothing to act on"
    if line.verb == "image build" and not operands:
        return "the build context is missing; a dot means the current directory: `%docker build -t NAME .`"
    if line.verb == "image build":
        return "`build` takes one directory. `-t` gives the image a name without spaces, and `-f` names the Dockerfile"
    if line.verb in (*_CREATE, "service create"):
        return (
            "the image is missing: it follows the options, and `--name` only names what you create"
        )
    if line.verb == "image load":
        return "`-i` names the archive: `%docker load -i FILE`"
    if line.verb == "image pull" and len(operands) > 1:
        return "`pull` takes one image, and a colon joins its name and tag: `NAME:TAG`"
    if line.verb == _EXEC and operands:
        return "name both the container and the program: `%docker exec -it CONTAINER sh`"
    problem = (
        "an argument is missing"
        if len(operands) < line.command.operands[0]
        else "there are too many arguments"
    )
    return f"{problem}: `%docker {line.path} {line.command.usage}`"


def _has_started_process(line: TypedLine, error: str) -> bool:
    is_refused = re.search(r"(?m)^(docker: |Error response)(?!.*(exec: |find user))", error)
    return line.verb in ("container run", _EXEC) and bool(line.operands) and not is_refused


def _typed_program(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    """Explain that a container lacks the program that an `exec` names."""
    if line.verb != _EXEC or missing_program(error) not in line.operands[1:2]:
        return None
    return explain_failure(Process(line.operands[1:], error))


def _misplaced_word(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    """Explain a word of `run` or `exec` that was taken for the program."""
    if not _has_started_process(line, error):
        return None
    command = list(line.operands[1:])
    if " " in (line.flags.get("entrypoint") or "") and missing_program(error):
        return "`--entrypoint` takes only the program; its arguments come after the image"
    if command[:1] == ["--"]:
        return "docker takes the command directly after the name: leave out the `--`"
    if command and command[0].startswith("-") and missing_program(error) == command[0]:
        noun = "container" if line.verb == _EXEC else "image"
        return (
            f"{command[0]} comes after the {noun}’s name, so it was taken for the program: "
            f"docker’s options come before the {noun}, and a program’s after that program’s name"
        )
    return None


def _process(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain the failure of the process that the line started."""
    from labkit.commands.advice.state import explain_exit, explain_output

    if line.verb == "container start" and line.operands:
        return explain_exit(engine.inspect(line.operands[0]), engine)
    if not _has_started_process(line, error):
        return None
    target, *command = line.operands
    if line.verb == _EXEC:
        container = engine.inspect(target)
        config: dict[str, object] = {
            **container["Config"],
            "Entrypoint": None,
            "Cmd": command,
            "Labels": {},
        }
        config["User"] = line.flags["user"] or config.get("User")
        config["WorkingDir"] = line.flags["workdir"] or config.get("WorkingDir")
        return explain_output({**container, "Config": config}, error, engine)
    if (
        line.flags["volume"]
        and re.search(r"No such file|[Ii]s a directory|EISDIR|'__main__'", error)
        and (advice := _mounts_and_ports(line, engine))
    ):
        return advice
    return explain_output(_planned_container(line, engine), error, engine)


def _name_conflict(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    if line.verb != "container rename" or "is already in use by container" not in error:
        return None
    taken = quote(line.operands[1])
    return f"choose another new name, or first rename the container that has it: `%docker rename {taken} NAME`"


def _no_such_container(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain the name of something else in place of a container's."""
    is_missing = re.search(r"No such container|network \S+ not found", error)
    if line.verb in ("network connect", "network disconnect") and is_missing:
        first, second = line.operands
        if first in engine.containers or engine.get(f"/networks/{second}"):
            return f"the network comes first, then the container: `%docker {line.path} {join([second, first])}`"
    if missing := re.search(r"No such container: (\S+)", error):
        name = missing[1]
        if name in ("all", "*"):
            return f"list the containers for the command: `%docker {line.path} $(docker ps -aq)`"
        for other, row in engine.containers.items():
            if (row.get("Labels") or {}).get(SERVICE) == name:
                return f"{name} is a Compose service, and its container is named {other}"
        if line.verb == _EXEC and line.operands[-1] in engine.containers:
            return "the container comes first, then the program"
        for kind in ("volume", "network"):
            if line.verb == "container rm" and engine.get(f"/{kind}s/{name}"):
                return f"{name} is a {kind}, not a container: `%docker {kind} rm {quote(name)}`"
        if not engine.has_image(name):
            return None
        if line.verb == "container rm":
            return f"{name} is an image, not a container: `%docker rmi {quote(name)}` removes it"
        return (
            f"{name} is an image, not a container: `%docker run` creates a container from it, "
            f"and `%docker ps -a --filter ancestor={quote(name)}` lists those that exist"
        )
    return None


def _container_for_image(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    missing = re.search(r"(?:No such image:|pull access denied for|cannot pull) ([\w./-]+)", error)
    if missing is None or (container := engine.containers.get(name := missing[1])) is None:
        return None
    is_repository = any(tag.rpartition(":")[0] == name for tag in engine.tags)
    if is_repository or name not in line.operands or line.flags.get("name"):
        return None  # the line means an image, and a container only happens to have its name
    if line.verb == "image rm":
        return f"{name} is a container, not an image: `%docker rm {quote(name)}` removes it"
    if line.verb not in _CREATE:
        return f"{name} is a container, not an image; its image is {container['Image']}"
    if container["State"] == "running":
        return f"{name} is a container that runs already: `%docker exec {quote(name)} COMMAND`"
    return f"{name} is a container, not an image: `%docker start {quote(name)}` starts it again"


def _stopped_container(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    if (
        line.verb != _EXEC
        or not re.search("is (not running|restarting)", error)
        or not line.operands
    ):
        return None
    name = quote(line.operands[0])
    container = engine.containers.get(line.operands[0])
    if container is None or container["State"] not in ("exited", "restarting"):
        return None
    if (
        re.search(r"\((137|143)\)", container["Status"])
        and not engine.inspect(name)["State"]["OOMKilled"]
    ):
        return None  # it was stopped
    from labkit.commands.advice.state import explain_not_running

    return explain_not_running(engine.inspect(name), engine)


def _operands(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain operands that are missing, or that were read as something else."""
    if line.verb == "image tag" and "No such image" in error and engine.has_image(line.operands[1]):
        return "the existing image comes first, then its new name"
    if file := re.search(r"(?m)^(?:docker: )?open (\S+): no such file", error):
        return explain_missing_file(file[1])
    if line.verb == "container cp" and "at least one container source" in error:
        return "a colon separates the container from the path in it: `CONTAINER:/path`"
    if "bad format of filter" in error:
        return "a filter has a key and a value, as in `--filter name=web`"
    is_variable = line.verb in _CREATE and "=" in "".join(line.operands[:1])
    if "must be lowercase" in error and not is_variable:
        return "that word was read as an image’s name, which has no capital letters"
    if 'invalid argument "." for "-t' in error:
        return "the name after -t is missing: `%docker build -t NAME .`"
    if line.verb not in _CREATE and "invalid reference format" in error:
        return "an image’s name is `[REGISTRY/]NAME[:TAG]`, without spaces or a scheme"
    if path := re.search(r"invalid mount path: '([^']*)' mount path must be absolute", error):
        return (
            f"“{path[1]}” was read as the path in the container, which must begin with /: "
            "write `-v VOLUME:/path`"
        )
    return None


def _word_for_image(line: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    """Explain a word of `run` that was taken for the image."""
    is_bad_image = re.search(r"pull access denied|cannot pull|invalid reference format", error)
    if line.verb not in _CREATE or not line.operands or not is_bad_image:
        return None
    image, *command = line.operands
    if image.isdecimal() and line.flags.given("publish"):
        return f"{image} was read as the image: a colon joins the ports, as in `-p 8080:{image}`"
    if image.startswith("=") or (line.flags.get("env") or [""])[-1].endswith("="):
        return f"“{image}” was read as the image: `-e NAME=VALUE` has no spaces around the `=`"
    if re.fullmatch(r"\d+:\d+", image):
        return f"{image} was read as the image: each port needs its own lower-case `-p`"
    option, value = ["", "", *line.args[: -len(line.operands)]][-2:]
    if option.startswith("-") and engine.has_image(value) and image in _PROGRAMS:
        return f"{option} took {value} as its value, so “{image}” was read as the image"
    if image in (".", "./"):
        return "`run` takes an image, not a directory: `%docker build -t NAME .` makes one"
    if "=" in image:
        return f"“{image}” was read as the image: each variable needs its own `-e`"
    if image.endswith(":"):
        return f"“{image}” has a colon but no tag: add the tag, or leave the colon out"
    if image in _PROGRAMS:
        return f"“{image}” was read as the image: the image comes first, then the command"
    if any(engine.has_image(arg) for arg in command if not arg.startswith("-")):
        return (
            f"“{image}” was read as the image, because it is the first word that belongs to no "
            "option: add its option, or quote a value that has spaces"
        )
    return None


def _archive(line: TypedLine, _: str, __: EngineEvidence) -> str | None:
    """Explain a container's file system that was given to `load`."""
    if line.verb != "image load" or not Path(line.flags["input"]).is_file():
        return None
    import tarfile

    path = line.flags["input"]
    with contextlib.suppress(tarfile.TarError, EOFError), tarfile.open(path) as archive:
        if any(member.name in (".dockerenv", "bin", "etc") for member in islice(archive, 20)):
            return f"{path} is a file system, as `export` writes it, and `load` reads what `save` writes: `%docker import {quote(path)} NAME`"
    return None


def _other_tag(_: TypedLine, error: str, engine: EngineEvidence) -> str | None:
    missing = re.search(r"(?:No such image:|pull access denied for|cannot pull) ([\w./-]+)", error)
    if missing is None or engine.has_image(name := missing[1]):
        return None
    if tags := [tag for tag in engine.tags if tag.rpartition(":")[0] == name]:
        return (
            f"the tag must match, and no tag means `:latest`; this engine has {', '.join(tags[:3])}"
        )
    offered = re.search(r"without a network there are (.*)", error)
    names = [tag.rpartition(":")[0] for tag in engine.tags]
    similar = closest(name, names + (offered[1].split(", ") if offered else []))
    return f"this engine has no image {name}: did you mean {similar}?" if similar else None


def _template(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    if "template" not in error or not line.flags.get("format"):
        return None
    if name := re.search(r'function "([A-Z]\w*)" not defined', error):
        return f"a field begins with a dot: `{{{{.{name[1]}…}}}}`"
    if key := re.search(r"""(?:no entry for key "|can't evaluate field )(\w*)""", error):
        field = re.search(rf"at <(\S*?)\.{key[1]}\b", error)
        parent = field[1] if field and field[1] else "."
        return (
            "there is no such field, and letter case counts: "
            f"`--format '{{{{json {parent}}}}}'` shows the fields"
        )
    template = line.flags["format"]
    if template.count("{{") != template.count("}}"):
        return "each `{{` of the template needs a closing `}}`"
    return None


def _build_files(line: TypedLine, error: str, _: EngineEvidence) -> str | None:
    if not _BUILD_PATHS.search(line.verb) or len(line.operands) != 1:
        return None
    context = Path(line.operands[0])
    if "dockerfile" in context.name.lower() and not context.is_dir():
        return "the last argument is a directory, the build context: write `.`, and `-f FILE`"
    is_missing = re.search(r"Dockerfile: no such file|Cannot locate specified Dockerfile", error)
    if not is_missing or line.flags.given("file") or not context.is_dir():
        return None
    names = [path.name for path in context.glob("*") if path.is_file()]
    if similar := closest("Dockerfile", names):
        return f"the file is named {similar}: rename it to Dockerfile, or add `-f {quote(similar)}`"
    for nested in context.glob("*/Dockerfile"):
        return f"there is a Dockerfile in {nested.parent}: make that directory the last argument"
    return f"{context.resolve()} has no Dockerfile: create one, in a notebook with `%%writefile Dockerfile`"

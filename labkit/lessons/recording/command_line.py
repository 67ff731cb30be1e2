"""Analysis of a command line without running it: its effects, its files and its secrets.

The arguments are parsed with the flag tables of labkit's own clients. For example:

    docker run -e DB_PASSWORD=abc --env-file app.env redis

Here `verb` is "container run", `only_prints` is False, `paths()` returns app.env, and `masked()`
has `DB_PASSWORD=…`.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from itertools import pairwise, takewhile
from pathlib import Path

from labkit.base.errors import LabkitError
from labkit.client.selection import Selection
from labkit.commands.grammar.flags import Flag, FlagError, FlagHelp, Flags, parse_flags
from labkit.commands.grammar.tree import Command, Tree
from labkit.load.request import PUBLIC_HEADERS

MASK = "…"
_ONLY_PRINTS = {
    *("api-resources", "api-versions", "can-i", "cluster-info", "completion", "config", "df"),
    *("current-context", "describe", "diff", "env", "events", "explain", "get", "get-contexts"),
    *("help", "history", "images", "info", "inspect", "kustomize", "lint", "list", "logs", "ls"),
    *("port", "port-forward", "proxy", "ps", "search", "services", "show", "stats", "status"),
    *("off", "template", "token", "top", "version", "view", "whoami"),
}
_READERS = {
    *("cat", "df", "du", "free", "grep", "head", "id", "ls", "netstat", "nslookup", "ping"),
    *("printenv", "ps", "pwd", "stat", "tail", "uname", "wc", "which", "whoami"),
}
_READERS_WITHOUT_ARGUMENTS = {"env", "hostname", "mount"}
_PRINTS_PAGE = re.compile(r"wget( -[qS]+| -T ?\d+)* -[qS]*O ?-( -[qS]+| -T ?\d+)* [^-\s]\S*")
_SWARM_OBJECTS = ("config", "secret", "service", "stack")
_FILE_FLAGS = re.compile(
    r"-[fk]|--(filename|kustomize|values|cert|key|input|secret|(from-)?(env-|patch-|compose-)?file)"
)
_CREDENTIAL = r"(?:pass(?:word|wd)?|secret|token|api[_-]?key|(?:secret|access)_key)"
_SECRET_ARGUMENT = re.compile(
    rf"""(?is)(?<!--){_CREDENTIAL}(?:=|"?: |":)(?!true|false)(.+)|://[^/:]*:(.+)@"""
)


def _header_secret(previous: str, word: str) -> str:
    """Return the value of a header that an argument of `load` gives, unless that is public."""
    is_attached = word.startswith(("-H", "--header="))
    name, _, value = word.removeprefix("-H").removeprefix("--header=").partition(":")
    is_header = is_attached or previous in ("-H", "--header")
    return value.lstrip() if is_header and name.lower() not in PUBLIC_HEADERS else ""


def is_reader(argv: Sequence[str]) -> bool:
    """Return whether a program's command line is known to change nothing."""
    if len(argv) == 1 and argv[0] in _READERS_WITHOUT_ARGUMENTS:
        return True
    return bool(argv) and (argv[0] in _READERS or bool(_PRINTS_PAGE.fullmatch(" ".join(argv))))


def flagged_files(argv: Sequence[str]) -> Iterator[str]:
    """Yield the existing paths that flags such as `-f` and `--from-file` name."""
    for word, following in pairwise([*argv, ""]):
        flag, _, value = word.partition("=")
        name = (value or following).rpartition("=")[2]
        if _FILE_FLAGS.fullmatch(flag) and os.path.exists(name):
            yield name


class CommandLine:
    """A parsed command line, such as `["docker", "ps"]`, which may also be one of Helm.

    `is_valid` is False if labkit's parser refuses it.
    """

    def __init__(self, argv: Sequence[str]) -> None:
        self.argv = list(argv)
        self.program, *self.operands = argv
        self.verb, self.flags, self.is_valid = "".join(argv[1:2]), Flags(), True
        self._own_words = list(takewhile("--".__ne__, argv[1:]))
        """The arguments without those of a program in a container."""
        try:
            self._parse()
        except (FlagError, FlagHelp):
            self.is_valid = False

    def _parse(self) -> None:
        is_docker_on_swarm = self.program == "swarm" and self.verb in _SWARM_OBJECTS
        if self.program == "docker" or is_docker_on_swarm:
            from labkit.commands.docker import COMMANDS as DOCKER

            self._read_flags(DOCKER.option_table, interspersed=False)
            if self.operands[:1] != ["compose"]:
                self._read_command(DOCKER)
                return
            self.program, *self.operands = self.operands
        if self.program == "compose":
            from labkit.commands.compose.tables import COMMANDS

            self._read_flags(COMMANDS.option_table, interspersed=False)
            self._read_command(COMMANDS, COMMANDS.option_table)
        elif self.program == "helm" and self.verb in ("-n", "--namespace"):
            self.verb = "".join(self.operands[2:3])
        elif self.program == "kubectl":
            from labkit.commands.kubectl.commands import GLOBAL, find_command, normalize_args

            self.verb, command, self.operands = find_command(normalize_args(self._own_words))
            self.is_valid = isinstance(command, Command)
            if isinstance(command, Command):
                self._read_flags([*GLOBAL, *command.table], interspersed=True)

    def _read_command(self, tree: Tree, inherited: Sequence[Flag] = ()) -> None:
        _, command, self.operands = tree.find(self.operands)
        self.is_valid = isinstance(command, Command)
        if isinstance(command, Command):
            self.verb = command.path
            self._read_flags([*inherited, *command.table], interspersed=command.interspersed)
            if not command.interspersed:
                self._own_words = self.argv[1 : len(self.argv) - len(self.operands)]

    def _read_flags(self, table: Sequence[Flag], *, interspersed: bool) -> None:
        flags, self.operands = parse_flags(table, self.operands, interspersed=interspersed)
        self.flags.values.update({name: value for name, value in flags.values.items() if value})

    def values(self, flag: str) -> list[str]:
        """Return what was given for a flag that may be repeated."""
        values = self.flags.get(flag)
        return list(map(str, values)) if isinstance(values, list | tuple) else []

    @property
    def executed(self) -> list[str]:
        """The program that `exec` runs in a container, with its arguments. Otherwise empty."""
        if not self.verb.endswith("exec"):
            return []
        if self.program == "kubectl":
            return self.argv[self.argv.index("--") + 1 :] if "--" in self.argv else []
        return self.operands[1:]

    @property
    def is_wait(self) -> bool:
        return self.verb in ("wait", "container wait", "rollout status")

    @property
    def only_prints(self) -> bool:
        """Whether the command neither changes the lab nor waits for it."""
        if (
            not self.verb
            or "--help" in self._own_words
            or self._own_words[-1:] in (["-h"], ["--version"])
        ):
            return True
        is_dry_run = self.flags.get("dry-run", "none") != "none"
        if self.verb == "set env":
            return is_dry_run or bool(self.flags.get("list"))
        has_verb = self.program not in ("host", "load")  # in these, the first operand is no verb
        is_listed = has_verb and self.verb.rpartition(" ")[2] in _ONLY_PRINTS
        return is_dry_run or (is_listed and not self.is_wait)

    @property
    def is_idle(self) -> bool:
        """Whether a replay can do without the command: it only prints, and serves no other step."""
        return self.only_prints and self.verb not in ("port-forward", "proxy")

    @property
    def reads_input(self) -> bool:
        """Whether the command may read its standard input."""
        values = {word.rpartition("=")[2] for word in self._own_words}
        if values & {"-", "-f-", "/dev/stdin", "--password-stdin"}:
            return True
        if self.verb.endswith("prune") or self.verb == "rm":
            return not self.flags.get("force")
        if self.verb in ("login", "image load", "swarm unlock"):
            return not (self.flags.get("password") or self.flags.get("input"))
        return bool(self.flags.get("interactive") or self.flags.get("stdin"))

    def is_for_lab(self, selection: Selection) -> bool:
        """Return whether the command is for the lab, not another engine, cluster or registry."""
        paths = selection.paths
        if self.program == "helm" and self.verb in ("registry", "repo"):
            return False
        if self.program in ("kubectl", "helm"):
            words = [part for word in self._own_words for part in word.split("=", 1)]
            config = dict(pairwise(words)).get("--kubeconfig") or selection.kubeconfig
            return config in ("", str(paths.kubeconfig))
        if self.verb == "login":
            return bool(re.match(r"(https?://)?(localhost|[\d.]+):", "".join(self.operands)))
        if self.program not in ("docker", "compose"):
            return True
        with suppress(LabkitError):  # the command explains a missing context
            endpoint = selection.endpoint(
                host=self.flags.get("host", [None])[0], context=self.flags.get("context")
            )
            return endpoint is None or endpoint.address.startswith(f"unix://{paths.run}/")
        return False

    def needs_cluster(self, selection: Selection) -> bool:
        """Return whether this line of kubectl or Helm talks to the lab's cluster."""
        if not self.is_valid or not self.is_for_lab(selection) or "--help" in self._own_words:
            return False
        if self.program == "helm":
            return not {"install", "upgrade", "list", "ls"}.isdisjoint(self.operands)
        is_local = self.verb in ("completion", "kustomize", "plugin list", "config current-context")
        is_local |= self.verb == "config view" or self.flags.get("dry-run") == "client"
        return not is_local and not any(map(self.flags.get, ("client", "context", "server")))

    @property
    def needs_kustomize(self) -> bool:
        return self.program == "kubectl" and (
            self.verb == "kustomize" or bool(self.flags.get("kustomize"))
        )

    @property
    def sets_secret(self) -> bool:
        """Whether its input and its files are secret, whatever they look like."""
        is_patch = self.verb in ("patch", "edit") and "".join(self.operands).startswith("secret")
        is_build = self.verb == "image build" and bool(self.flags.get("secret"))
        creates = self.verb.startswith(("login", "secret create", "create secret"))
        return is_patch or is_build or creates or self.verb in ("swarm unlock", "unlock")

    def masked(self) -> list[str]:
        """Return the arguments for display, with MASK for each value that looks secret."""
        flags = ["--password", "--docker-password", "--token", "--requirepass"]
        if self.sets_secret:
            flags += ["-p", "--patch", "--from-literal"]
        words = []
        for previous, word in pairwise(["", *self.argv]):
            flag, _, value = (previous, "", word) if previous in flags else word.partition("=")
            if word[:2] in flags and previous not in flags:
                flag, value = word[:2], word[2:]
            secret = value.partition("=")[2] if flag == "--from-literal" else value
            if flag not in flags:
                secret = _header_secret(previous, word) if self.program == "load" else ""
            if secret:
                words.append(word.removesuffix(secret) + MASK)
            elif word.startswith("-p") and word[2:] and {"mysql", "mariadb"} & set(words):
                words.append(f"-p{MASK}")
            elif match := _SECRET_ARGUMENT.search(word):
                start, end = match.span(match.lastindex or 0)
                words.append(word[:start] + MASK + word[end:])
            else:
                words.append(word)
        return words

    def paths(self) -> list[str]:
        """Return the existing files and directories that the arguments name, as they spell them."""
        names = list(flagged_files(self._own_words)) if self.program != "host" else []
        if self.verb.endswith(("build", "cp", "import", "secret create", "config create")):
            names += self.operands[:1] if self.verb.endswith("cp") else self.operands
        if self.program == "load":
            names += [
                word[1:]
                for flag, word in pairwise(self.argv)
                if flag in ("-d", "--data") and word.startswith("@")
            ]
        # Any other absolute path may be a container's or a node's.
        for word in self.argv[1:] if self.program == "load" else self._own_words:
            for name in (word, *re.split(r"[=,: ]", word)):
                is_local = Path(os.path.abspath(name)).is_relative_to(Path.cwd())
                is_path = "/" in name or name == "." or self.program == "helm"
                if is_local and (is_path or os.path.isfile(name)):
                    names.append(name)
        return [name for name in dict.fromkeys(names) if os.path.exists(name)]

    @property
    def finds_files(self) -> bool:
        """Whether the command also reads files that no argument names, as Compose reads .env."""
        is_compose = self.program == "compose" or self.verb == "stack deploy"
        return is_compose or bool(self.flags.get("kustomize"))

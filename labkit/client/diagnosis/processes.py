# ruff: noqa: E501  (one sentence per row reads best unbroken)
"""Why a process in a container failed: the rules that `run`, `exec`, builds and Pods share."""

from __future__ import annotations

import json
import posixpath
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from shlex import join, quote

from labkit.client.diagnosis.engine_evidence import FoundFile
from labkit.client.diagnosis.packages import explain_offline_package
from labkit.client.diagnosis.patterns import closest, first_match

SHELLS = frozenset({"sh", "bash", "ash", "dash", "zsh"})
_BUILTINS = ("cd", "export", "source", "alias", "exit", "ulimit", "umask", "set")
_PACKAGE_MANAGERS = ("apt", "apt-get", "apk", "yum", "dnf", "brew", "pacman")
_COMMON_PROGRAMS = ("echo", "sleep", "python", "python3", "nginx", "mkdir", "apt-get", "node", "bash")  # fmt: skip
_NOT_FOUND = re.compile(
    r'exec: "(.+?)": (?:executable file not found|stat .*no such file)'
    r"|sh: (?:exec: )?(?:(?:line )?\d+: )?(?:exec: )?([^:\n]+): (?:command )?not found"
)
_INSTEAD = {
    "sudo": "images have no sudo, and commands run as root unless a user is set: leave `sudo` out",
    "source": "`source` belongs to bash, and this shell is sh: write `. FILE`. Its effect ends with that shell; in a Dockerfile, `ENV` sets variables that last",
    "[[": "`[[` belongs to bash, and this shell is sh: write `[ … ]`",
    "useradd": "this image has no useradd: on Alpine and BusyBox, write `adduser -D NAME`",
    "groupadd": "this image has no groupadd: on Alpine and BusyBox, write `addgroup NAME`",
    **dict.fromkeys(("bash", "/bin/bash"), "this image has no bash; small images usually have `sh`"),
    **dict.fromkeys(("systemctl", "service"), "a container has no service manager: make the server itself the container’s command, in the foreground"),
}  # fmt: skip
_OUTPUT = (
    (r"Do you want to continue\? \[Y/n\] Abort", "apt asked a question and got no input: write `apt-get install -y`"),
    (r"Unable to locate package (\S+)", "apt’s lists have no {0}; an image has no lists until `apt-get update` has succeeded"),
    (r"can't cd to ([^\r\n:]+)", "the container has no directory {0}; in a Dockerfile, `WORKDIR {0}` creates it and stays there"),
    (r"Option [ds] is ambiguous", "these options belong to Alpine’s adduser; on Debian and Ubuntu, write `useradd -m NAME`"),
    (r"E: Invalid operation (\S+)", "apt has no command “{0}”: `apt-get install -y PACKAGE` installs"),
    (r"apk: unrecognized option: y", "apk asks no questions and has no -y: `apk add PACKAGE`"),
    (r"(\S+) \(no such package\)", "apk knows no package {0}. Alpine’s names differ from Debian’s (py3-pip, build-base): `apk search WORD` finds them. A stand-in offers only the common ones"),
    (r"No matching distribution found for (\S+\.txt)", "pip took the file for a package: write `pip install -r {0}`"),
    (r"= is not a valid operator", "pip pins a version with two equals signs: `NAME==VERSION`"),
    (r"\(from versions: \d[^)]*\)\s.*No matching distribution found for (\S+)", "no version satisfies {0}: choose one of those that pip lists above"),
    (r"externally-managed-environment", "pip may not change this distribution’s own Python: start from a `python` image, or install into a virtual environment"),
    (r"ModuleNotFoundError: No module named '(\w+)", "Python finds no module {0}: if that is its name, a library needs `RUN pip install` in the Dockerfile’s last stage, and a file of yours needs COPY"),
    (r"Cannot find (?:module|package) '([\w@][^']*)'", "Node.js finds no package {0}: list it in package.json and `RUN npm install`"),
    (r"`npm ci` command can only install", "`npm ci` needs package-lock.json: copy it too, or use `npm install`"),
    (r"""(?:<frozen os>|/os\.py)", line \d+, in __getitem__\s(?:.*\n){0,2}.*KeyError: '(\w+)'""", "the variable {0} is not set in the container, which inherits neither your variables nor a build’s ARG: set it with `-e` or in the YAML file, or with `ENV` if it is no secret"),
    (r"EOFError: EOF when reading a line", "the program reads input, and the container has none: run it with `-it`"),
    (r"[Dd]atabase is uninitialized[\s\S]*?((?:POSTGRES|MYSQL_ROOT|MARIADB_ROOT)_PASSWORD)", "the database does not start without a password: create the container again with the variable {0}"),
    (r"mkdir: can(?:not|'t) create directory .(\S+).: No such file", "a parent of {0} does not exist: `mkdir -p {0}` creates it too"),
    (r"(?:'([^'\n]+)'|(?<!\S)(/[^\s:']+(?: [^\s:'/][^\s:']*)*|[^\s:']+/[^\s:']+)): Read-only file system|Read-only file system: '(.+?)'", "{0} is on a read-only mount or root file system: write to a writable volume, or remove the read-only setting"),
    (r"([^\s']*/\S*\*[^\s:']*)'?: No such file", "a wildcard stays as typed unless a shell expands it and a file matches: `sh -c '…'` runs one in the container"),
    (r"\$'\\r': command not found|(?:sh|python3?)(?:\\r|\r|\^M)['’]?: ", "the script has Windows line endings (CRLF): save it with LF"),
    (r"env: (?:can't execute )?['‘](\w+)['’]: No such file", "the script’s first line (#!) asks for {0}, which this image lacks: install it, or name a program that it has, such as sh"),
    (r'nginx: \[emerg\] "(server|location|upstream)" directive is not allowed here in /etc/nginx/nginx.conf', "nginx.conf needs `http` and `server` blocks around this; a file with only `server` blocks belongs in /etc/nginx/conf.d/default.conf"),
    (r'nginx: invalid option: "off', "`daemon off;` is one argument of -g: keep it in one pair of quotes"),
    (r"unable to find user (\S+): no matching", "the image has no user {0}, and naming one does not create it: `RUN adduser -D {0}` (Debian: `useradd`) before USER, or give a number"),
)  # fmt: skip
_OUTPUT_WITHOUT_DOCKERFILE = (
    (r"ModuleNotFoundError: No module named '(\w+)", "Python finds no module {0} in this container, which has only its own files and libraries: a library must be installed there, with `pip install`"),
    (r"Cannot find (?:module|package) '([\w@][^']*)'", "Node.js finds no package {0} in this container: it must be installed there, with `npm install`"),
    (r"can't cd to ([^\r\n:]+)", "the container has no directory {0}"),
    (r"""(?:<frozen os>|/os\.py)", line \d+, in __getitem__\s(?:.*\n){0,2}.*KeyError: '(\w+)'""", "the variable {0} is not set in the container, which inherits none of yours: set it with `-e`"),
    (r"unable to find user (\S+): no matching", "the image has no user {0}, and naming one does not create it: give a number"),
)  # fmt: skip
"""The rows that replace those above for an image that its user has not built."""


@dataclass(frozen=True)
class Process:
    """A failed process. `origin` names where its command is written, or is "" for the typed line."""

    argv: Sequence[str]
    output: str
    origin: str = ""
    user: str = ""
    workdir: str = ""
    find_file: Callable[[str], FoundFile | None] = lambda _: None
    """Looks for a file of this base name in the image."""
    has_dockerfile: bool = True
    """False if the user has not built the image, and so may never have seen a Dockerfile."""
    offline_managers: Callable[[], Sequence[str]] = tuple
    """Returns the package managers to which the lab could offer only its cache."""


def explain_failure(process: Process) -> str | None:
    """Return the cause that a process's command and output show, or None."""
    for rule in (_exec_form, _script, _program, _misplaced_file, _permission, _package):
        if advice := rule(process):
            return advice
    rows = _OUTPUT if process.has_dockerfile else (*_OUTPUT_WITHOUT_DOCKERFILE, *_OUTPUT)
    return first_match(rows, process.output)


def missing_program(output: str) -> str:
    """Return the last program that the runtime or a shell did not find, or ""."""
    matches = _NOT_FOUND.findall(output)
    return "".join(matches[-1]) if matches else ""


def _package(process: Process) -> str | None:
    unknown = re.search(r"Unable to locate package (\S+)", process.output)
    if unknown is None:
        return explain_offline_package(process.output, process.offline_managers)
    if not re.search(r"apt(-get)? (-\S+ )*update", " ".join(process.argv)):
        return None  # the lists may be missing
    advice = explain_offline_package(process.output, process.offline_managers)
    if advice or "Failed to fetch" in process.output:
        return advice
    return f"apt’s lists have no package {unknown[1]}: `apt-cache search WORD` finds the right name"


def _exec_form(process: Process) -> str | None:
    """Explain a list of arguments that was written as a shell's line, or is no valid list."""
    program = missing_program(process.output)
    if re.search(r"sh: (\d+: )?\[[\w./][^:\n]*: not found", process.output):
        return (
            "the list in brackets is no valid JSON, so a shell ran it as text: it needs double "
            'quotes and commas, as in `["python", "app.py"]`'
        )
    if " " in program and process.origin:
        return (
            f"in {process.origin}, the first string is the program’s name, and each argument is a "
            f"string of its own: `{json.dumps(program.split(), ensure_ascii=False)}`"
        )
    if " " in program:
        return (
            "in quotes the whole text is the name of one program: leave the quotes out, or "
            f"write `sh -c {quote(program)}`"
        )
    if program in _BUILTINS and f'exec: "{program}"' in process.output:
        return (
            f"{program} is a command of the shell, not a program, and its effect ends with that "
            f"shell: write `sh -c {quote((join(process.argv) or program) + ' && …')}`"
        )
    if re.match(r"\w+=", program):
        ways = "an option, `-e`, or ENV" if process.has_dockerfile else "an option, `-e`"
        return f"{program} was taken for the program: a variable is set with {ways}"
    if SHELLS.isdisjoint(map(posixpath.basename, process.argv)):
        for arg in process.argv:
            if re.fullmatch(r"&&|\||>>?|\$\{?[A-Z_]+\}?", arg) and arg in process.output:
                return f"no shell runs this command, so {arg} reached the program as text: use `sh -c '…'`"
    return None


def _script(process: Process) -> str | None:
    """Explain a file that exists but cannot be executed."""
    output = process.output
    denied = re.search(
        r'exec: "(.+?)": permission denied'
        r"|sh: (?:(?:line )?\d+: )?(?:exec: )?(\./\S+|\S+\.(?:sh|py)): Permission denied",
        output,
    )
    if denied:
        path = denied[1] or denied[2]
        if path.endswith((".", "/")):
            return f"{path} is a directory, but the word after the image is the program to run"
        if not process.has_dockerfile:
            return f"{path} is not executable (or is a directory): `chmod +x {quote(posixpath.basename(path))}` makes your file so"
        return (
            f"{path} is not executable (or is a directory). COPY and mounts keep a file’s mode: "
            f"`chmod +x {quote(posixpath.basename(path))}` before you build, or `COPY --chmod=755`"
        )
    if unknown := re.search(r"exec (\S+): exec format error", output):
        return (
            f"the kernel cannot run {unknown[1]}: a script must begin with a line such as "
            "`#!/bin/sh`, and a binary must be built for this CPU"
        )
    failed = re.search(r"exec (\S+): no such file or directory|(\S+): cannot execute: req", output)
    path = "".join(failed.groups("")) if failed else missing_program(output)
    if "/" not in path or 'exec: "' in output:
        return None
    file = process.find_file(posixpath.basename(path))
    if (
        file
        and file.first_line.startswith("#!")
        and (failed or file.path == _absolute(process, path))
    ):
        if file.first_line.endswith("\r"):
            return (
                f"{path} has Windows line endings (CRLF), which break its #! line: save it with LF"
            )
        return (
            f"{path} exists, but the interpreter in its first line, `{file.first_line}`, does not: "
            "install it, or name one that the image has, such as `#!/bin/sh`"
        )
    if failed:
        return (
            f"{path} exists, but its interpreter does not. For a script, check the #! line (Alpine "
            "has no /bin/bash) and for Windows line endings; a binary needs its C library"
        )
    return None


def _absolute(process: Process, path: str) -> str:
    return posixpath.normpath(posixpath.join(process.workdir or "/", path)).replace("//", "/")


def _program(process: Process) -> str | None:
    program = missing_program(process.output)
    if not program:
        return None
    if program == "/bin/sh" and list(process.argv[:2]) == [program, "-c"] and process.origin:
        return 'this image has no shell, and a CMD or ENTRYPOINT without brackets needs /bin/sh: write it as a list, `["/program", "argument"]`'
    if program in _INSTEAD:
        return _INSTEAD[program]
    if program in _PACKAGE_MANAGERS:
        return (
            f"this image has no {program}: Alpine installs with `apk add`, Debian and Ubuntu with "
            "`apt-get update && apt-get install -y`, and BusyBox has no package manager"
        )
    if program.startswith("-"):
        return f"{program} was taken for the program: a command replaces the image’s whole CMD, so begin it with the program"
    file = process.find_file(posixpath.basename(program))
    if file and ("/" not in program or file.path != _absolute(process, program)):
        reason = "does not exist" if "/" in program else "is looked up in PATH only"
        which = "that file" if file.is_copied else "a file of that name"
        return f"{program} {reason}; the image has {which} at {file.path}"
    if file:
        return f"the image has {program}, but a mount hides it, or its interpreter or C library is missing"
    if program in ("python", "pip") and process.find_file(f"{program}3"):
        return f"in this image, {program} is called {program}3"
    if program not in _COMMON_PROGRAMS:
        similar = closest(program, _COMMON_PROGRAMS)
        if similar and sorted(set(similar)) == sorted(set(program)):
            return f"there is no program “{program}”: did you mean {similar}?"
    if "/" in program:
        return f"there is no file {_absolute(process, program)} in the container: it has only what its image and its mounts bring"
    if program.endswith((".sh", ".py", ".js")):
        return f"a bare name is looked up in PATH only: {program} must be in the container, and run as ./{program} or by its interpreter"
    if not process.origin and "exec: " in process.output and program in process.argv:
        return f"“{program}” was read as the program to run, and the image has none of that name in its PATH"
    if not re.fullmatch(r"[a-z][a-z0-9+-]*", program):
        return f"“{program}” begins a command, so it was read as a program’s name, and there is no such program"
    return (
        f"the image has no program “{program}” in its PATH: if that is its name, install it, or "
        "choose an image that has it"
    )


def _misplaced_file(process: Process) -> str | None:
    missing = re.search(
        r"can't open file '(.+?)': \[Errno 2|Cannot find module '(/.+?)'|sh: can't open '(.+?)': No such"
        r"|sh: \d+: cannot open (\S+): No such|FileNotFoundError: .*: '(.+?)'|ENOENT: .*open '(.+?)'"
        r"|cat: (?:can't open )?'?([^\s'*]+)'?: No such",
        process.output,
    )
    if missing is None:
        return None
    name = "".join(missing.groups(""))
    if " " in name and name in process.argv and "sh: " in missing[0]:
        return f"the shell took that text for a file’s name: write `sh -c {quote(name)}`"
    path = _absolute(process, name)
    file = process.find_file(posixpath.basename(path))
    if file and file.path == path:
        return f"the image has {path}, but the program did not find it: check whether a mount hides what the image has below its target"
    if file and file.is_copied:
        setting = "WORKDIR" if process.has_dockerfile else "`-w`"
        return f"there is no {path}; the image has that file at {file.path}: correct the path, or {setting}"
    if missing[0].startswith(("cat", "FileNotFound", "ENOENT")):
        return None  # a data file, which may be missing for many reasons
    if not process.has_dockerfile:
        return f"the container has no {path}. Your files are there only where `-v` puts them, as in `-v .:/app`, and a relative path starts at the working directory (`-w`)"
    return f"the container has no {path}. Your files are there only at the target of a COPY or a mount, and a relative path starts at the working directory (`-w`, WORKDIR)"


def _permission(process: Process) -> str | None:
    user = process.user.partition(":")[0]
    if user in ("", "0", "root") or not re.search(
        r"[Pp]ermission denied(?! for | \(publickey)|Operation not permitted|are you root",
        process.output,
    ):
        return None
    lead = f"the command runs as user {user}. If that is why it was refused"
    # A file's owner and mode give EACCES. EPERM and sockets are a matter of capabilities.
    denials = re.findall(r"(?m)^.*[Pp]ermission denied.*", process.output)
    if any(
        "/" in line or not re.search(r"\b(socket|bind|listen|root)\b", line) for line in denials
    ):
        advice = f"{lead}, use a directory of that user’s, or give it this one with `chown`"
        return f"{advice}. Packages are installed before USER" if process.has_dockerfile else advice
    if any(re.search(r"\b(bind|listen)\b", line) for line in denials):
        return f"{lead}, let it listen on a port above 1023, which needs no privilege"
    how = "in a Dockerfile, before USER" if process.has_dockerfile else "`--user root`"
    advice = f"{lead}, run only that command as root ({how})"
    if re.search(r"RTNETLINK|SIOC[A-Z]+|iptables", process.output):
        return f"{advice}. To change the network, even root needs `--cap-add NET_ADMIN`"
    return advice

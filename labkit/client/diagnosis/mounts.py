"""Findings on a container's files: who may not use a path, and what a mount hides or keeps old.

A log only ever says which path a program has tried. What is wrong with it is read from the files.
"""

from __future__ import annotations

import os
import posixpath
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path, PurePosixPath
from shlex import quote
from typing import NamedTuple

from labkit.client.diagnosis.docker_facts import Container
from labkit.client.diagnosis.docker_finding_kinds import DockerKind
from labkit.client.diagnosis.file_facts import READ, SEARCH, WRITE, FileMetadata, Files, Mount, User
from labkit.client.diagnosis.findings import Finding, Severity, Subject, ago
from labkit.client.diagnosis.model import listed
from labkit.client.diagnosis.patterns import closest

_PATHS_MAX = 6
_ERROR = re.compile(
    r"(?P<denied>[Pp]ermission denied)|(?P<readonly>(?:R|: r)ead-only file system)"
    r"|(?P<directory>[Ii]s a directory|can't find '__main__')|(?P<index>is forbidden,)"
    r"|(?P<missing>[Nn]o such file|(?::| is) not found|Cannot find module(?= '/))"
)
_BEFORE = re.compile(
    r"(?:(?<!\w)['\"‘]([^'\"‘’\0]+)['\"’]|(?<![^\s(=:])([\w./@+-]+))\)?"
    r"(?: failed| is forbidden|: Failed to open stream)?"
    r"[:\s]*(?:\(\d+: |\[Errno \d+\] )?$"
)
_AFTER = re.compile(r"(?: or directory| module in)?(?::|, \w+)? ['\"]([^'\"\0]+)['\"]")
_MODULE = re.compile(r"(?:Cannot find (?:module|package)|No module named) '([\w@][\w./@-]*)'")
_WRITES = re.compile(r"(?i)creat|writ|mkdir|touch|tee:|remove|unlink")
_LOADED = {"python": (".py",), "node": (".js", ".mjs", ".cjs"), "ruby": (".rb",)}
_SETTINGS = (".conf", ".cfg", ".ini")
_SERVERS = {
    "nginx": "/etc/nginx/",
    "httpd": "/usr/local/apache2/conf/",
    "apache2": "/etc/apache2/",
    "haproxy": "/usr/local/etc/haproxy/",
}
"""Where servers have the files that they read only at a start or a reload."""
_DOCUMENT_ROOTS = ("/usr/share/nginx/html", "/usr/local/apache2/htdocs")
_NGINX_SITES = "/etc/nginx/conf.d"
_SYSTEM_DIRECTORY = re.compile(r"/(etc|root|var|var/lib)?|(/usr(/local)?)?(/s?bin|/lib)?")


class PathError(NamedTuple):
    """A path that a log complains about. `kind` is a group of `_ERROR`, or `module`."""

    path: str
    kind: str
    line: str


def path_errors(log: str, workdir: str) -> list[PathError]:
    """Return the paths in the last errors of a log, newest first."""
    errors: dict[str, PathError] = {}
    for text in reversed(log.splitlines()[-40:]):
        line, names = text[:500], []
        if module := _MODULE.search(line):
            forms = f"node_modules/{module[1]}", module[1], f"{module[1]}.py"
            names = [(form, "module") for form in forms]
        elif error := _ERROR.search(line):
            name, is_quoted = _name_beside(error)
            if name and error[0] == ": not found" and "/" not in name:
                names = [(f"node_modules/.bin/{name}", "module")]
            elif is_quoted or re.search(r"[./]", name):
                names = [(name, str(error.lastgroup))]
        for relative, kind in names:
            path = "/" + posixpath.normpath(posixpath.join(workdir or "/", relative)).lstrip("/")
            if not path.startswith(("/proc/", "/sys/", "/dev/")) and "favicon" not in path:
                errors.setdefault(path, PathError(path, kind, line))
    return list(errors.values())[:_PATHS_MAX]


def _name_beside(error: re.Match[str]) -> tuple[str, bool]:
    """Return the name that an error is about ("" if unclear), and whether it is quoted."""
    line = error.string
    name = _AFTER.match(line, error.end()) or _BEFORE.search(line[: error.start()])
    if name is None:
        return "", False
    if name[1]:
        return name[1], True
    clause = line[: name.start()].rpartition(":")[2]
    may_be_tail = "/" in clause and not name[2].startswith("/")  # of a path with a space
    return "" if may_be_tail else name[2], False


def _created_source(source: str) -> str:
    """Return why the source of a bind mount is an empty directory, and what may be meant."""
    parent, name = posixpath.split(source)
    similar = closest(name, os.listdir(parent)) if os.access(f"{parent}/.", os.R_OK) else None
    guess = f": did you mean {similar}?" if similar else ""
    return f"A bind mount creates a missing source as an empty directory{guess}"


def explain_created_source(source: str) -> str | None:
    """Explain a bind mount's source that is named like a file, from this machine's files alone."""
    path = Path(source)
    if "/" not in source or path.suffix in ("", ".d") or not os.access(path, os.R_OK):
        return None
    if not path.is_dir() or any(path.iterdir()):
        return None
    return f"{path.name} is a directory, not a file: remove it. {_created_source(source)}"


def _content_directories(container: Container) -> list[str]:
    """Return the directories in which an image usually has what it runs or serves."""
    argv = [container.details["Path"], *container.details["Args"]]
    directories = [posixpath.dirname(arg) for arg in argv if re.fullmatch(r"/[\w/-]+\.\w+", arg)]
    return [container.config.get("WorkingDir") or "/", *directories[:3], *_DOCUMENT_ROOTS]


def paths_to_read(container: Container, errors: Sequence[PathError]) -> list[str]:
    """Return the paths that a Filesystem needs for all its findings."""
    return [*(error.path for error in errors), *_content_directories(container), _NGINX_SITES]


@dataclass(frozen=True)
class Filesystem:
    """One container's files. `inspect` shows its mounts, and `shell` precedes a command in it."""

    container: Container
    files: Files
    name: str
    inspect: str
    shell: str
    is_pod: bool = False

    @property
    def _subject(self) -> Subject:
        return self.container.subject

    def _list(self, path: str, flags: str = "-lan") -> str:
        return f"{self.shell} ls {flags} {quote(path)}" if self.container.is_live else self.inspect

    def explain(self, errors: Sequence[PathError], *, is_failing: bool) -> Iterator[Finding]:
        """Yield the causes of logged errors that the files confirm."""
        for error in errors:
            if error.path not in self.files.entries:
                continue
            entry, mount = self.files.entries[error.path], self.files.mount_at(error.path)
            if error.kind == "denied":
                yield from self._denied(error)
            elif error.kind == "readonly":
                yield from self._read_only(error.path, mount)
            elif error.kind == "directory" and mount and entry and entry.is_directory:
                if mount.target == error.path:
                    yield self._directory(mount)
            elif error.kind == "index" and entry and "index.html" not in entry.names:
                text = f"{self.name} has no index file to serve: {self._contents(error.path)}"
                severity = Severity.FAULT if is_failing else Severity.NOTE
                yield self._subject.finding(
                    severity, DockerKind.MISSING_FILE, text, self._list(error.path)
                )
            elif entry is None and mount and self.files.image[error.path]:
                yield self._hidden(error.path, mount)
            elif entry is None and error.kind == "missing" and is_failing:
                parent = self.files.nearest(error.path)
                if mount or self.container.is_live:
                    text = f"{self.name} has no {error.path}: {self._contents(parent)}"
                    yield self._subject.fault(DockerKind.MISSING_FILE, text, self._list(parent))

    def missing(self, errors: Sequence[PathError]) -> Iterator[Finding]:
        """Yield what a stopped container has instead of a file that its log misses."""
        for error in errors:
            parent = posixpath.dirname(error.path)
            is_missing = error.kind == "missing" and self.files.nearest(error.path) == parent
            if is_missing and self.files.entries.get(parent) and not self.files.mount_at(parent):
                text = f"{self.name} has no {error.path}: {self._contents(parent)}"
                yield self._subject.note(DockerKind.MISSING_FILE, text, self.inspect)
                return

    def _contents(self, directory: str) -> str:
        entry, mount = self.files.entries.get(directory), self.files.mount_at(directory)
        if entry is None or not entry.is_directory:
            return f"{directory} is no directory that can be listed"
        names = [name for name in entry.names if not name.startswith("..")]
        text = f"{directory} has {listed(names)}" if names else f"{directory} is empty"
        return f"{text}, and comes from {mount}{self._why_empty(mount)}" if mount else text

    def _why_empty(self, mount: Mount) -> str:
        entry = self.files.entries.get(mount.target)
        if mount.kind != "bind" or entry is None or entry.names:
            return ""
        return f". {_created_source(mount.source)}"

    def _directory(self, mount: Mount) -> Finding:
        text = f"in {self.name}, {mount} is a directory, not a file{self._why_empty(mount)}"
        if self.is_pod:
            text += ": a single file needs a `subPath` that names an existing key or file"
        return self._subject.fault(DockerKind.DIRECTORY_FOR_FILE, text, self.inspect)

    def _hidden(self, path: str, mount: Mount) -> Finding:
        remedy = "mount only what you edit, or keep that path in a volume of its own"
        if self.is_pod:
            remedy = "use another mountPath, or mount single files with `subPath`"
        elif mount.kind == "volume":
            remedy = "a volume is filled from the image only while it is empty"
        text = f"the image has {path}, but {self.name} does not, because {mount} hides it: {remedy}"
        return self._subject.fault(DockerKind.HIDDEN_BY_MOUNT, text, self.inspect)

    def _read_only(self, path: str, mount: Mount | None) -> Iterator[Finding]:
        lead = f"{self.name} cannot write {path}"
        if mount and not mount.is_writable:
            yield self._subject.fault(
                DockerKind.READ_ONLY, f"{lead}: {mount} is read-only", self.inspect
            )
        elif mount is None and self.container.details["HostConfig"].get("ReadonlyRootfs"):
            setting = "readOnlyRootFilesystem" if self.is_pod else "--read-only"
            volume = "an emptyDir or a claim" if self.is_pod else "a tmpfs or a volume"
            text = f"its root file system is read-only (`{setting}`). Mount {volume} there"
            yield self._subject.fault(DockerKind.READ_ONLY, f"{lead}: {text}", self.inspect)

    def _denied(self, error: PathError) -> Iterator[Finding]:
        path = self.files.nearest(error.path)
        checks = [(str(parent), SEARCH, "enter") for parent in PurePosixPath(path).parents[::-1]]
        if path != error.path:
            checks += [(path, SEARCH, "enter"), (path, WRITE, "write to")]
        elif _WRITES.search(error.line):
            checks += [(path, WRITE, "write to")]
        else:
            checks += [(path, READ, "read")]
            if not self.container.is_live and re.search("Errno 13|EACCES", error.line):
                checks += [(path, WRITE, "write to")]
        for checked_path, access, verb in checks:
            entry = self.files.entries.get(checked_path)
            for user in self.files.users:
                if entry and not user.may(access, entry):
                    text = f"{error.path} was denied: {self._refusal(user, verb, checked_path)}"
                    yield self._subject.fault(
                        DockerKind.ACCESS_DENIED, text, self._list(checked_path, "-ldn")
                    )
                    return

    def _refusal(self, user: User, verb: str, path: str) -> str:
        mount = self.files.mount_at(path)
        remedy = "in the image: `chown` it in the Dockerfile, before USER, or use `COPY --chown`"
        if mount and self.is_pod:
            remedy = f"on {mount}: change its owner or mode, or the Pod’s `securityContext`"
        elif mount:
            entry = self.files.entries[path]
            remedy = f"on {mount}: give that user access to it"
            remedy += ", or run as its owner" if entry and entry.uid else ""
        elif _SYSTEM_DIRECTORY.fullmatch(path):
            remedy = "a directory of the system: use one that belongs to that user instead"
        who = f"user {user.uid}" if user.uid else "root without CAP_DAC_OVERRIDE"
        return (
            f"a process of {self.name} runs as {who}, who may not {verb} {path} "
            f"({self.files.entries[path]}). That is {remedy}"
        )

    def changes(self) -> Iterator[Finding]:
        """Yield the changes of mounted files that have not reached the container or its program."""
        for mount in self.files.mounts:
            if mount.is_replaced and self.is_pod:
                yield self._subject.fault(
                    DockerKind.REPLACED_MOUNT_SOURCE,
                    f"{self.name} still has the old {mount.target}: {mount.source} has changed, "
                    "and the mount of a single file (`subPath`) gets no updates. Replace the Pod",
                    self.inspect,
                )
            elif mount.is_replaced:
                yield self._subject.fault(
                    DockerKind.REPLACED_MOUNT_SOURCE,
                    f"{self.name} still sees the old {mount.target}: {mount.source} was replaced, "
                    "as many editors and `sed -i` do, and a bind mount keeps the old inode. "
                    "Restart the container, or mount the directory around it",
                    self._list(mount.target, "-ldi"),
                )
            else:
                for path, changed_s in mount.changed.items():
                    if finding := self._not_reloaded(path, changed_s):
                        yield finding
                        break

    def _not_reloaded(self, path: str, changed_s: float) -> Finding | None:
        readers, is_certain = [], False
        for process in self.files.processes:
            program, directory = process["program"].rstrip("0123456789."), process["directory"]
            args = {posixpath.normpath(posixpath.join(directory, arg)) for arg in process["argv"]}
            is_code = (
                path.endswith(_LOADED.get(program, ())) and "http.server" not in process["argv"]
            )
            is_settings = path.endswith(_SETTINGS) and path.startswith(_SERVERS.get(program, ()))
            is_certain |= is_settings or (is_code and path in args)
            is_named = path in args and path.endswith((*_SETTINGS, ".sh", ".yml", ".yaml"))
            if is_code or is_settings or is_named or (program == "nginx" and ".template" in path):
                readers.append(process)
        # A reload starts new processes. The kernel rounds their start down to a tick.
        if not readers or max(process["started_s"] for process in readers) + 0.02 > changed_s:
            return None
        condition = (
            "Unless it reloads by itself" if is_certain else "If it reads that only at its start"
        )
        return self._subject.finding(
            Severity.FAULT if is_certain else Severity.NOTE,
            DockerKind.NOT_RELOADED,
            f"{path} changed {ago(changed_s)}, and {self.name} has the new file, but "
            f"{readers[0]['program']} has been running since before that. {condition}, it still "
            "uses the old version: restart or reload it",
            f"{self.shell} ps -o pid,etime,args",
        )

    def _duplicates(self, mount: Mount, names: Sequence[str]) -> Iterator[Finding]:
        """Yield the files that a mount has put beside the image's, not over them."""
        for directory in _content_directories(self.container):
            built = self.files.image.get(directory)
            shared = []
            for name in names:
                is_in_image = built and name in built.names and "." in name[1:]
                if is_in_image and not self.files.mount_at(posixpath.join(directory, name)):
                    shared.append(name)
            if shared:
                yield self._subject.note(
                    DockerKind.UNUSED_FILE,
                    f"{self.name} has {listed(shared)} twice: in {mount}, and from the image in "
                    f"{directory}. If the program reads the image’s, correct the mount’s target",
                    self.inspect,
                )
                return
        sites, default = self.files.entries.get(_NGINX_SITES), f"{_NGINX_SITES}/default.conf"
        has_default = sites and "default.conf" in sites.names and not self.files.mount_at(default)
        if has_default and posixpath.dirname(mount.target) == _NGINX_SITES:
            yield self._subject.note(
                DockerKind.UNUSED_FILE,
                f"beside {mount.target}, {self.name} still has the image’s default.conf, which may "
                "get the requests instead: mount your file over that one",
                self._list(_NGINX_SITES),
            )

    def unused(self) -> Iterator[Finding]:
        """Yield the files that were mounted or copied to where nginx does not look."""
        command = f"{self.shell} nginx -T"
        if sites := self.files.unread_sites:
            yield self._subject.doubt(
                DockerKind.UNUSED_FILE,
                f"{self.name} has a `server` block in {listed(sites)}, but no `include` of nginx’s "
                f"configuration leads there. The official image reads {_NGINX_SITES}/*.conf",
                command,
            )
        elif pages := self.files.unserved_pages:
            yield self._subject.note(
                DockerKind.UNUSED_FILE,
                f"{self.name} has {listed(pages)}, but no `root` of nginx’s configuration names "
                f"that directory. The official image serves {_DOCUMENT_ROOTS[0]}",
                command,
            )

    def oddities(self, *, is_detailed: bool) -> Iterator[Finding]:
        """Yield what is remarkable about the mounts, although no error names it."""
        for mount in self.files.mounts:
            if entry := self.files.entries.get(mount.target):
                yield from self._duplicates(
                    mount, entry.names or [posixpath.basename(mount.target)]
                )
                yield from self._odd_source(mount, entry) or self._covering(
                    mount, entry, is_detailed
                )
                yield from self._odd_access(mount, entry, is_detailed)

    def _odd_source(self, mount: Mount, entry: FileMetadata) -> list[Finding]:
        """Return a directory where a file may be meant, or a volume where a directory may be."""
        has_suffix = re.search(r"\w\.[a-z]{2,10}$", mount.target)
        if has_suffix and entry.is_directory and (not entry.names or self.is_pod):
            return [replace(self._directory(mount), severity=Severity.DOUBT)]
        if mount.kind == "volume" and os.path.exists(mount.source):
            text = (
                f"{self.name} has {mount}, not the {mount.source} of the current directory: "
                "the source of a bind mount begins with ./ or /"
            )
            return [self._subject.note(DockerKind.VOLUME_FOR_DIRECTORY, text, self.inspect)]
        return []

    def _covering(self, mount: Mount, entry: FileMetadata, is_detailed: bool) -> Iterator[Finding]:
        """Yield a mount that is empty, or that lies over files of the image."""
        built = self.files.image.get(mount.target)
        covered = built.names if built else ()
        hidden = sorted(set(covered) - set(entry.names))
        # Compose passes an anonymous volume on to the next container by its random name.
        is_chosen = not (mount.is_anonymous or re.fullmatch(r"[0-9a-f]{64}", mount.source))
        is_empty = entry.is_directory and not entry.names and mount.kind != "tmpfs"
        if is_empty and (hidden or (is_detailed and is_chosen)):
            hides = f", and hides the image’s {listed(hidden)}" if hidden else ""
            text = f"in {self.name}, {mount} is empty{hides}{self._why_empty(mount)}"
            yield self._subject.note(DockerKind.EMPTY_MOUNT, text, self.inspect)
        elif is_detailed and covered and mount.kind != "volume":
            text = f"in {self.name}, {mount} hides the image’s {listed(hidden or covered)}"
            yield self._subject.note(DockerKind.HIDDEN_BY_MOUNT, text, self.inspect)

    def _odd_access(
        self, mount: Mount, entry: FileMetadata, is_detailed: bool
    ) -> Iterator[Finding]:
        users, command = self.files.users, self._list(mount.target, "-ldn")
        if not users:
            return
        is_empty = entry.is_directory and not entry.names
        is_unwritable = mount.is_writable and not any(user.may(WRITE, entry) for user in users)
        if not users[-1].may(READ, entry):
            text = self._refusal(users[-1], "read", mount.target)
            yield self._subject.note(DockerKind.ACCESS_DENIED, text, command)
        elif is_unwritable and (is_detailed or is_empty):
            text = f"{self.name} runs as user {users[-1].uid}, who may read but not write to"
            yield self._subject.note(DockerKind.ACCESS_DENIED, f"{text} {mount} ({entry})", command)


def container_filesystem(container: Container, files: Files) -> Filesystem:
    """Return the files of a container that is in no Pod."""
    inspect, shell = (f"{container.docker} {verb} {container.name}" for verb in ("inspect", "exec"))
    return Filesystem(container, files, container.title, inspect, shell)

"""The `watch` command: apply local file changes to a project's containers (`develop.watch`).

The directories are polled a few times per second. Unlike inotify, polling detects changes on every
file system, including writes by another host to a shared drive.
"""

from __future__ import annotations

import io
import re
import stat
import tarfile
import time
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, replace
from pathlib import Path
from typing import TYPE_CHECKING

from labkit.base.dockerapi.dockerignore import IgnoreRules
from labkit.base.errors import CommandError, LabkitError
from labkit.base.files.text_files import read_text
from labkit.base.files.trees import walk_tree
from labkit.base.types import JsonDict
from labkit.commands.compose.execution.convergence import UpOptions, converge
from labkit.commands.compose.execution.hooks import run_hooks
from labkit.commands.compose.execution.images import build_service, find_image
from labkit.commands.compose.planning.observe import containers_of
from labkit.commands.compose_file import select
from labkit.commands.compose_file.model import Project

if TYPE_CHECKING:
    from labkit.commands.compose.invocation import ComposeCall


_POLL_INTERVAL_S = 0.3
_DEBOUNCE_MAX_S = 3.0
"""The longest time for which a burst of changes is collected into one batch."""
# Temporary and backup files of editors.
_TEMPORARY_FILE = re.compile(
    r"(.*~|\.#.*|\..*\.sw[a-z]|\..*\.kate-swp|4913|___jb_\w+___|\.goutputstream-.*)\Z"
)
_Stamp = tuple[int, int, int]


@dataclass(frozen=True, slots=True)
class WatchRule:
    """An entry of `develop.watch`: the action for a service when a file below `root` changes.

    `ignored` holds ignore patterns, each with the directory that it is relative to.
    """

    service: str
    root: Path
    action: str
    target: str
    command: JsonDict
    ignored: tuple[tuple[Path, IgnoreRules], ...]
    included: IgnoreRules | None

    def applies_to(self, path: Path) -> bool:
        """Return whether a change to `path` triggers this rule."""
        if path != self.root and self.root not in path.parents:
            return False
        if _TEMPORARY_FILE.match(path.name) or ".git" in path.parts or self.ignores(path):
            return False
        return self.included is None or self.included.excludes(_relative_path(path, self.root))

    def ignores(self, path: Path) -> bool:
        """Return whether an ignore pattern excludes a file or directory."""
        return any(
            directory in path.parents and patterns.excludes(_relative_path(path, directory))
            for directory, patterns in self.ignored
        )

    def skips_directory(self, path: Path) -> bool:
        """Return whether a directory is ignored, with no `!` pattern for something below it."""
        return any(
            directory in path.parents
            and patterns.excludes(relative := _relative_path(path, directory))
            and not patterns.may_contain_exceptions(relative)
            for directory, patterns in self.ignored
        )

    def container_path(self, path: Path) -> str:
        """Return the path in the container that a local file is synced to."""
        if path == self.root:
            return self.target
        return f"{self.target.rstrip('/')}/{_relative_path(path, self.root)}"


def _relative_path(path: Path, directory: Path) -> str:
    return path.relative_to(directory).as_posix()


def with_fresh_images(project: Project) -> Project:
    """Return the project with its watched services set to be built.

    Only later changes are synced, so an image from before the last edit would stay out of date.
    """
    services = {
        name: {**service, "pull_policy": "build"}
        if service.get("build") and service.get("develop")
        else service
        for name, service in project.services.items()
    }
    return replace(project, services=services)


def _build_ignores(build: JsonDict) -> list[tuple[Path, IgnoreRules]]:
    """Return the patterns that a build uses: the Dockerfile's own, or else the context's."""
    if not build.get("context"):
        return []
    context = Path(build["context"])
    for name in (f"{build.get('dockerfile') or 'Dockerfile'}.dockerignore", ".dockerignore"):
        if (file := context / name).is_file():
            return [(context, IgnoreRules(read_text(file)))]
    return []


def _is_bind_mounted(rule: WatchRule, service: JsonDict) -> bool:
    """Return whether a bind mount already shows the rule's files at its target."""
    return any(
        mount["type"] == "bind"
        and rule.root.is_relative_to(mount["source"])
        and Path(mount["target"], rule.root.relative_to(mount["source"])) == Path(rule.target)
        for mount in service.get("volumes") or ()
    )


def _rules(project: Project, service: str) -> Iterator[WatchRule]:
    definition = project.services[service]
    ignored = _build_ignores(definition.get("build") or {})
    for entry in (definition.get("develop") or {}).get("watch") or ():
        root, action = Path(str(entry["path"])), str(entry["action"])
        if action == "rebuild" and not definition.get("build"):
            raise CommandError(
                f'can\'t watch service "{service}" with action rebuild without a build context'
            )
        if "sync" in action and not entry.get("target"):
            raise CommandError(
                f'service "{service}": the watch rule for {root} needs a `target` to sync to'
            )
        entry_ignores = IgnoreRules("\n".join(map(str, entry.get("ignore") or ())))
        includes = "\n".join(map(str, entry.get("include") or ()))
        yield WatchRule(
            service,
            root,
            action,
            str(entry.get("target") or ""),
            entry.get("exec") or {},
            (*ignored, (root, entry_ignores)),
            IgnoreRules(includes) if includes else None,
        )


class Watcher:
    """A file watcher that scans when `poll` is called, and acts in the caller's thread."""

    def __init__(self, call: ComposeCall, project: Project, *, prune: bool = True) -> None:
        """Take the first snapshot. Raises CommandError if no service has watch rules."""
        self.call = call
        self.project = project
        self.prune = prune
        self.rules = [rule for name in project.services for rule in _rules(project, name)]
        if not self.rules:
            raise CommandError(
                "none of the selected services is configured for watch, consider setting a "
                "'develop' section"
            )
        self.seen = self._scan()
        self.changed: set[Path] = set()
        self.since = 0.0

    def _scan(self) -> dict[Path, _Stamp]:
        stamps: dict[Path, _Stamp] = {}
        for root in {rule.root for rule in self.rules}:
            rules = [rule for rule in self.rules if rule.root == root]
            for path in _files(root, rules):
                try:
                    file_stat = path.stat(follow_symlinks=path == root)
                except OSError:
                    continue  # deleted in the meantime
                if stat.S_ISDIR(file_stat.st_mode):  # its time changes with every entry
                    stamps[path] = (0, 0, file_stat.st_mode)
                elif stat.S_ISREG(file_stat.st_mode) or stat.S_ISLNK(file_stat.st_mode):
                    stamps[path] = (file_stat.st_mtime_ns, file_stat.st_size, file_stat.st_mode)
        return stamps

    def poll(self) -> None:
        """Scan for changes, and apply them once they have stopped (debouncing)."""
        before, self.seen = self.seen, self._scan()
        new_changes = {
            path
            for path in before.keys() | self.seen.keys()
            if before.get(path) != self.seen.get(path)
        }
        if new_changes and not self.changed:
            self.since = time.monotonic()
        self.changed |= new_changes
        if self.changed and (not new_changes or time.monotonic() - self.since > _DEBOUNCE_MAX_S):
            changed, self.changed = self.changed, set()
            try:
                self._apply_changes(changed)
            except LabkitError as error:
                self.call.warn(f"Error handling changed files: {error.message}")

    def start(self) -> None:
        """Perform any `initial_sync` and announce that watching has started."""
        for service in self.project.services:
            for entry, rule in zip(
                (self.project.services[service].get("develop") or {}).get("watch") or (),
                [rule for rule in self.rules if rule.service == service],
                strict=True,
            ):
                if entry.get("initial_sync") and "sync" in rule.action:
                    self._sync(rule, [path for path in self.seen if rule.applies_to(path)])
        self._print_status("Watch enabled")

    def _print_status(self, text: str) -> None:
        self.call.surface.out(f"⦿ {text}\n")

    def _apply_changes(self, changed: Iterable[Path]) -> None:
        matched = [
            (rule, files)
            for rule in self.rules
            if (files := sorted(path for path in changed if rule.applies_to(path)))
        ]
        rebuilt = sorted({rule.service for rule, _ in matched if rule.action == "rebuild"})
        for service in rebuilt:
            self._rebuild(service)
        matched = [(rule, files) for rule, files in matched if rule.service not in rebuilt]
        for rule, files in matched:
            if "sync" in rule.action:
                self._print_status(f"Syncing service {rule.service} after {len(files)} changes")
                self._sync(rule, files)
        for service in sorted({rule.service for rule, _ in matched if "restart" in rule.action}):
            for container_id in self._running(service):
                self.call.client.request("POST", f"/containers/{container_id}/restart")
            self._print_status(f"service {service} restarted")
        for rule, _ in matched:
            if rule.action == "sync+exec":
                for container_id in self._running(rule.service):
                    run_hooks(self.call.client, container_id, [rule.command])

    def _running(self, service: str) -> list[str]:
        containers = containers_of(self.call.client, self.project.name, [service], one_off=False)
        return [container.id for container in containers if container.is_up]

    def _rebuild(self, service: str) -> None:
        self._print_status(f"Rebuilding service {service} after changes were detected")
        name = self.call.naming(self.project.name).image(self.project.services[service], service)
        before = find_image(self.call.client, name)
        build_service(self.call, self.project, service)
        subproject = select(self.project, [service], dependencies=False)
        converge(
            self.call, subproject, UpOptions(services=[service], recreate="always", build=False)
        )
        after = find_image(self.call.client, name)
        if self.prune and before and after and before["Id"] != after["Id"]:
            try:
                self.call.client.request("DELETE", f"/images/{before['Id']}")
            except LabkitError:
                return  # the image has another tag or is in use
        self._print_status(f"service {service} successfully built")

    def _sync(self, rule: WatchRule, files: Sequence[Path]) -> None:
        if _is_bind_mounted(rule, self.project.services[rule.service]):
            return  # writing to the container would rewrite the local files, without end
        archive, copied = self._archive(rule, [path for path in files if path in self.seen])
        gone = {path for path in files if path not in self.seen}
        # What was below a directory that is gone, or is now a file or a link, goes with it.
        replaced = gone | {
            path for path in files if path not in gone and not stat.S_ISDIR(self.seen[path][2])
        }
        removed = [
            rule.container_path(path) for path in sorted(gone) if path.parent not in replaced
        ]
        for container_id in self._running(rule.service):
            if copied:
                self.call.client.request(
                    "PUT",
                    f"/containers/{container_id}/archive",
                    query={"path": "/", "copyUIDGID": True},  # owned by the container's user
                    body=archive,
                    headers={"Content-Type": "application/x-tar"},
                )
            if removed:  # as root, who owns what the image's COPY created
                removal = {"command": ["rm", "-rf", "--", *removed], "user": "0"}
                run_hooks(self.call.client, container_id, [removal])

    def _archive(self, rule: WatchRule, paths: Sequence[Path]) -> tuple[bytes, int]:
        """Return a tar archive of files, directories and symlinks, and its number of entries."""
        buffer = io.BytesIO()
        with tarfile.open(fileobj=buffer, mode="w") as archive:
            for path in sorted(paths):
                mode, content = self.seen[path][2], b""
                entry = tarfile.TarInfo(rule.container_path(path).lstrip("/"))
                entry.mode, entry.mtime = mode & 0o777, time.time()
                try:
                    if stat.S_ISDIR(mode):
                        entry.type = tarfile.DIRTYPE
                    elif stat.S_ISLNK(mode):
                        entry.type, entry.linkname = tarfile.SYMTYPE, str(path.readlink())
                    else:
                        content = path.read_bytes()
                except FileNotFoundError:
                    continue  # the next scan reports its removal
                except OSError as error:
                    self.call.warn(f"cannot sync {path}: {error.strerror}")
                    continue
                entry.size = len(content)
                archive.addfile(entry, io.BytesIO(content))
            count = len(archive.getmembers())
        return buffer.getvalue(), count


def _files(root: Path, rules: Sequence[WatchRule]) -> Iterator[Path]:
    """Yield the entries below `root`, skipping directories that all of its rules ignore."""
    if not root.is_dir():
        yield root
        return
    for dirpath, names, files in walk_tree(root):
        directory = Path(dirpath)
        names[:] = [
            name
            for name in names
            if name != ".git" and not all(rule.skips_directory(directory / name) for rule in rules)
        ]
        for name in (*names, *files):
            yield directory / name


def watch(call: ComposeCall) -> int:
    """Bring the project up, then watch until interrupted."""
    project = call.project(call.args)
    watcher = Watcher(call, project, prune=call.flags["prune"])
    if not call.flags["no-up"]:
        converge(call, with_fresh_images(project), UpOptions(services=call.args))
    if call.skips("Watch"):
        return 0
    watcher.start()
    while True:
        time.sleep(_POLL_INTERVAL_S)
        watcher.poll()

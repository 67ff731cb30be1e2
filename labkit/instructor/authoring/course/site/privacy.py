"""Replacing what a run shows of the builder's machine, before the run is stored.

    Namespaces on host ada-laptop       Namespaces on host lab-host
    /home/ada/teaching/cs340       →    /home/student/dir1
    nas:/photos on /mnt/photos          /dev/disk on /mnt/disk1

The replacements are plausible, because a chapter's text talks about these outputs.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable, Iterator
from contextlib import suppress
from dataclasses import replace
from pathlib import Path, PurePosixPath
from typing import Any

import labkit
from labkit.commands.lab.anonymize import DIRECTORY, HOST, USER, identifying_names
from labkit.instructor.authoring.course.site.run import Moment, Run
from labkit.records.course.course_copy import learner_lab

_MOUNTS = Path("/proc/self/mounts")
_HOME, _FIRST_USER_ID = "/home/student", 1000
_REPLACEMENTS = {HOST: "lab-host", USER: "student", "~": _HOME}
_STANDARD_ROOT = {
    *("bin", "boot", "dev", "etc", "home", "lib", "lib32", "lib64", "libx32", "lost+found"),
    *("media", "mnt", "opt", "proc", "root", "run", "sbin", "srv", "sys", "tmp", "usr", "var"),
}
_STANDARD_MOUNT = re.compile(
    r"/(proc|sys|dev)(/.*)?|/boot/efi|/etc/(hosts|hostname|resolv\.conf)"
    r"|/run/(lock|netns|secrets|docker.*)"
    r"|/usr/local|/var/(lib(/docker|/kubelet)?|log|tmp)"
)
_SHARED_WITH_LAB = ("/etc/", "/run/", "/usr/", "/var/")
"""The lab has such directories too, so only a whole mount point is replaced there."""
_PERSONAL_OPTION = re.compile(r"(\w*addr|user(name)?|domain|subvol|(lower|upper|work)dir)=.+")
_BASE64 = r"(?P<picture>;base64,[\w+/=]+)"
_NOT_TEXT = ("class", "image/png", "image/jpeg")


class MachineMask:
    """The names of this machine and its user, as they are when the mask is created.

    A word of the `chapter` is kept: it is on the site anyway, and there it means something else.
    For example, a machine named `web` must not rename the chapter's container.
    """

    def __init__(self, chapter: str, directories: Iterable[Path] = ()) -> None:
        names = dict(_mounts())
        personal = [*map(str, directories), str(Path(labkit.__file__).parents[1])]
        for name, mask in identifying_names(learner_lab()):
            if mask != DIRECTORY:
                names[name] = _REPLACEMENTS.get(mask, mask)
            elif name.startswith("/"):
                personal.append(name)
        for number, directory in enumerate(dict.fromkeys(personal), 1):
            if not _is_standard(directory):
                names.setdefault(directory, f"{_HOME}/dir{number}")
                names.setdefault(os.path.realpath(directory), names[directory])
        names |= dict.fromkeys(_search_domains(), "example.org")
        self._ids = {number for number in (os.getuid(), os.getgid()) if number > _FIRST_USER_ID}
        names |= dict.fromkeys(map(str, self._ids), str(_FIRST_USER_ID))
        names.pop("~", None)
        self._names = {n: mask for n, mask in names.items() if not re.search(_word(n), chapter)}
        patterns = [_BASE64, *map(_word, sorted(self._names, key=len, reverse=True))]
        for path, mask in _shared_directories():
            if path not in self._names and path not in chapter:
                self._names[path] = mask
                patterns.append(rf"{_word(path)}(?![/.-])")  # a path below it is a container's
        self._pattern = re.compile("|".join(patterns))
        self._root: set[str] = set()
        with suppress(OSError):
            self._root = {name for name in os.listdir("/") if not name.startswith(".")}

    def run(self, run: Run) -> Run:
        """Return a run without the machine's names, in its outputs and in its views."""
        views = {}
        for widget, moments in run.views.items():
            views[widget] = [
                Moment(moment.cell, self._value(moment.snapshot), self._value(moment.messages))
                for moment in moments
            ]
        outputs, commands = self._value(run.outputs), self._value(run.commands)
        return replace(run, outputs=outputs, commands=commands, views=views)

    def text(self, text: str) -> str:
        text = self._without_own_root_entries(text)
        return self._pattern.sub(lambda match: match["picture"] or self._names[match[0]], text)

    def _value(self, value: Any) -> Any:
        if isinstance(value, dict):
            masked = {}
            for key, item in value.items():
                # Any other key is a field's name, on which a view's code depends.
                name = self.text(key) if key.startswith("/") else key
                masked[name] = item if key in _NOT_TEXT else self._value(item)
            return masked
        if isinstance(value, list | tuple):
            return [self._value(item) for item in value]
        if type(value) is int and value in self._ids:
            return _FIRST_USER_ID
        return self.text(value) if isinstance(value, str) else value

    def _without_own_root_entries(self, text: str) -> str:
        """Leave only the standard directories in the output of the host's `ls /`."""
        own = self._root - _STANDARD_ROOT
        if not own or min(own) not in text or not self._root.issubset(text.split()):
            return text
        lines = []
        for line in text.split("\n"):
            entries = line.split()
            if not (entries and self._root.issuperset(entries)):
                lines.append(line)
            elif standard := [entry for entry in entries if entry in _STANDARD_ROOT]:
                lines.append("  ".join(standard))
        return "\n".join(lines)


def _word(name: str) -> str:
    """Return a pattern for a name that is not part of a longer word or of a colour's code."""
    return rf"(?:(?<![^\W_])|(?<=\dm)){re.escape(name)}(?![^\W_])"


def _is_standard(path: str) -> bool:
    return path.strip("/") in ("", *_STANDARD_ROOT) or bool(_STANDARD_MOUNT.fullmatch(path))


def _mounts() -> Iterator[tuple[str, str]]:
    """Yield this machine's own mount points, devices and servers, each with its replacement."""
    try:
        lines = _MOUNTS.read_text(errors="replace").splitlines()
    except OSError:
        return
    for number, line in enumerate(lines, 1):
        source, point, _, options, *_ = line.split(" ")
        if "/" in source or ":" in source:
            yield source, "/dev/disk"
        for option in filter(_PERSONAL_OPTION.fullmatch, options.split(",")):
            yield option, f"{option.partition('=')[0]}=…"
        for spelling in (point, point.replace("\\040", " ")):
            parents = () if point.startswith(_SHARED_WITH_LAB) else PurePosixPath(spelling).parents
            for path in (spelling, *map(str, parents)):  # a view may cut a long path short
                if not _is_standard(path):
                    yield path, f"/mnt/disk{number}"


def _shared_directories() -> Iterator[tuple[str, str]]:
    """Yield the directories that the lab's host mounts, whose names show what is installed."""
    for parent in ("/run", "/var/lib"):
        with suppress(OSError):
            for number, name in enumerate(sorted(os.listdir(parent)), 1):
                if not _is_standard(f"{parent}/{name}"):
                    yield f"{parent}/{name}", f"{parent}/dir{number}"


def _search_domains() -> list[str]:
    """Return the DNS search domains, which containers inherit."""
    try:
        text = Path("/etc/resolv.conf").read_text(errors="replace")
    except OSError:
        return []
    words = " ".join(re.findall(r"(?m)^(?:search|domain)\s+(.*)", text)).split()
    return [word for word in words if "." in word.strip(".") and "cluster.local" not in word]

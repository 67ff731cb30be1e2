"""Finding the line of a project's files that holds a setting.

The files are searched as text, because a chart's templates are not YAML. If two definitions fit
equally well, neither is named.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from pathlib import Path, PurePosixPath

from labkit.base.errors import LabkitError
from labkit.base.files.text_files import SETTINGS_BYTES_MAX, read_text
from labkit.base.types import JsonDict
from labkit.practice.project.assessment.results import Place
from labkit.practice.project.assessment.traits import DESCRIPTION, IGNORE_FILE, SERVICE, STORES
from labkit.practice.project.compose import ComposeTrial, StackTrial
from labkit.practice.project.kubernetes import KubeTrial
from labkit.practice.project.manifests import SUFFIXES, WORKLOADS, name_of, of_kind
from labkit.practice.project.trial import DOCKERFILE, Setting, Trial

_Block = Sequence[Place]
_NAME = re.compile(r"^metadata:\s*(?:\{\s*|(?:\n(?:  |\{\{).*)*?\n  )name: *(.+)", re.MULTILINE)


def places_of(trial: Trial, settings: Iterable[Setting]) -> list[Place]:
    """Return the places of some settings, each once."""
    return list(dict.fromkeys(place for item in settings for place in _places(trial, *item)))


def _places(trial: Trial, owner: str, keys: Sequence[str]) -> Iterator[Place]:
    app = trial.app
    if owner in (SERVICE, STORES):
        for name in app.stores if owner == STORES and app.stores else [app.service]:
            yield from _places(trial, name, keys)
    elif owner == DOCKERFILE:
        yield _in_dockerfile(trial, keys)
    elif owner == IGNORE_FILE:
        yield Place(str(PurePosixPath(app.builds[app.image].context, ".dockerignore")))
    elif isinstance(trial, ComposeTrial):
        files = [trial.file] if isinstance(trial, StackTrial) else app.compose or [trial.file]
        if owner == DESCRIPTION:
            yield from map(Place, files)
        elif name := _owner(getattr(trial, "services", ()), owner):
            blocks = [_service(_lines(trial.directory, file), name) for file in files]
            yield from _with_key([line for block in blocks for line in block], keys)
    elif isinstance(trial, KubeTrial):
        paths = [app.chart] if trial.uses_chart else app.manifests
        objects = _objects(trial, owner)
        for obj in objects:
            yield from _with_key(_definition(trial, paths, obj), keys)
        if owner and not objects:
            for path in paths:
                yield Place(f"{path}/" if (trial.directory / path).is_dir() else path)


def _lines(directory: Path, name: str) -> list[Place]:
    with suppress(LabkitError, OSError):
        lines = read_text(directory / name, name, SETTINGS_BYTES_MAX).split("\n")
        return [Place(name, number, text.rstrip()) for number, text in enumerate(lines, 1)]
    return []


def _owner(names: Iterable[str], text: str) -> str:
    """Return the name that a text contains: `web` for `pod/web-5d8f` or `shop-web-1`."""
    words = f"-{re.sub('[_./]', '-', text)}-"
    matches = [name for name in names if f"-{re.sub('[_./]', '-', name)}-" in words]
    return max(matches, key=len, default="")


def _with_key(block: _Block, keys: Sequence[str]) -> _Block:
    """Return the line of the first key that a definition has, or else its own first line."""
    for key in keys:
        for line in block:
            if re.search(rf"^[^#]*\b{re.escape(key)}\"?:", line.text):
                return [line]
    return block[:1]


def _in_dockerfile(trial: Trial, instructions: Sequence[str]) -> Place:
    """Return the last line that begins with an instruction, up to the end of the built stage."""
    builds = [trial.app.builds[trial.app.image], *trial.app.builds.values()]
    for instruction in instructions:
        # Each Dockerfile may have a USER, but only one has the whole text of a failed step.
        for build in builds if " " in instruction else builds[:1]:
            last, is_target = None, False
            for line in _lines(trial.directory, build.dockerfile):
                words = line.text.lower().removesuffix("\\").split()
                if words[:1] == ["from"]:
                    if is_target:
                        break
                    is_target = words[-2:] == ["as", build.target.lower()]
                wanted = instruction.lower().split()
                is_start = line.text.endswith("\\") and words and wanted[: len(words)] == words
                if words[: len(wanted)] == wanted or is_start:
                    last = line
            if last:
                return last
    return Place(builds[0].dockerfile)


def _service(lines: _Block, name: str) -> _Block:
    """Return the lines that define a service in a Compose file."""
    block: list[Place] = []
    section, indent = "", 0
    for line in lines:
        text = line.text.lstrip()
        if not text or text.startswith("#"):
            continue
        depth, key = len(line.text) - len(text), text.partition(":")[0].strip("\"'")
        if block and depth <= indent:
            break
        if not depth:
            section, indent = key, 0
        elif section == "services":
            indent = indent or depth
            if block or (depth == indent and key == name):
                block.append(line)
    return block


def _objects(trial: KubeTrial, owner: str) -> list[JsonDict]:
    """Return the objects that a setting names: by their kinds, or by a workload or its Pod."""
    objects = getattr(trial, "objects", [])
    if of_kinds := of_kind(objects, *owner.split(",")):
        return of_kinds
    if workload := getattr(trial, "workloads", {}).get(owner):
        return [workload]
    workloads = {name_of(obj): obj for obj in of_kind(objects, *WORKLOADS, "Job", "Pod")}
    return [workloads[name]] if (name := _owner(workloads, owner)) else []


def _definition(trial: KubeTrial, paths: Sequence[str], obj: JsonDict) -> _Block:
    """Return the lines of the document that defines an object, from that of its kind on."""
    is_overlay = any(map(trial.is_kustomization, paths))  # its base may lie anywhere
    files = {
        str(file.relative_to(trial.directory))
        for path in (["."] if is_overlay else paths)
        for file in (trial.directory / path, *(trial.directory / path).rglob("*"))
        if file.suffix in SUFFIXES and "node_modules" not in file.parts
    }
    scored: dict[int, list[_Block]] = {}
    for file in sorted(files):
        for block in _documents(_lines(trial.directory, file)):
            kinds = [line for line in block if line.text.split()[:2] == ["kind:", obj["kind"]]]
            match = _NAME.search("\n".join(line.text for line in block))
            if kinds and match and not kinds[0].text.startswith(" "):
                score = _likeness(match[1], name_of(obj))
                scored.setdefault(score, []).append([kinds[0], *block])
    best = max(scored, default=0)
    return scored[best][0] if best and len(scored[best]) == 1 else []


def _documents(lines: _Block) -> Iterator[_Block]:
    block: list[Place] = []
    for line in lines:
        if line.text.startswith("---"):
            yield block
            block = []
        else:
            block.append(line)
    yield block


def _likeness(written: str, name: str) -> int:
    """Return how well a name in a file fits, or 0. A template or an overlay may add a prefix."""
    is_template = "{{" in written
    ending = re.split(r"[,}#]", written.rpartition("}}")[2] if is_template else written)[0]
    ending = ending.strip("\"' ")
    is_match = name.endswith(ending) if is_template else f"-{name}".endswith(f"-{ending}")
    return len(ending) + 1 if is_match else 0

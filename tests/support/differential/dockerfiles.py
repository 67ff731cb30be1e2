"""Dockerfiles, and what an engine builds from them.

An answer holds the verdict, the build checks, the steps, the image's configuration and history, and
the files that differ from the base image, with their owners and modes.

`python -m tests.support.differential.dockerfiles` compares labkit with Docker Engine, and needs its
buildx in DOCKER_CONFIG. test_buildkit.py and test_buildx.py compare labkit with the recording.
"""

from __future__ import annotations

import hashlib
import io
import json
import os
import random
import re
import shlex
import subprocess
import sys
import tarfile
import tempfile
from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

from tests.support.differential import recording
from tests.support.differential.engines import Engine, engines, missing, own_client

__all__ = [
    "INTENDED",
    "Case",
    "all_cases",
    "answers",
    "files_of",
    "recorded",
    "write_context",
]

INTENDED = {
    "parents": "Docker Engine 29 has the flag; 28 needs the labs syntax",
    "insecure in unused stage": "Docker Engine 29 has the flag; 28 needs the labs syntax",
}
"""The cases whose answers are meant to differ from the recorded ones, with the reason."""

_RECORDED = Path(__file__).with_name("recorded_dockerfiles.json")
_MUTATIONS = 60
Docker = Callable[..., tuple[int, str]]
"""Runs a client in the context directory; returns its exit status, and stdout with stderr."""

_PRELUDE = (
    "FROM busybox\n"
    "RUN echo app:x:1000:1000::/home/app:/bin/sh > /etc/passwd && echo root:x:0:0::/:/bin/sh "
    ">> /etc/passwd && echo app:x:1000: > /etc/group && echo root:x:0: >> /etc/group "
    "&& mkdir -p /home/app && chown 1000:1000 /home/app\n"
)
_CONTEXT = {
    "note": 0o644,
    "run.sh": 0o755,
    "with space": 0o644,
    "key.pem": 0o600,
    "src/a.txt": 0o644,
    "src/b.txt": 0o664,
    "src/deep/c.txt": 0o600,
    "src/main.py": 0o644,
    "private/d": 0o640,
}
_MOUNT_POINTS = {"/proc", "/sys"}  # BuildKit leaves them in the layer of the first RUN
_CONFIG_KEYS = (
    *("User", "ExposedPorts", "Env", "Entrypoint", "Cmd", "Volumes", "WorkingDir", "Labels"),
    *("StopSignal", "Healthcheck", "OnBuild", "Shell"),
)


@dataclass(frozen=True)
class Case:
    name: str
    text: str
    flags: tuple[str, ...] = ()
    context: Path | None = None
    """A context other than the shared one."""


def cases() -> list[Case]:
    """Return the cases of dockerfiles.txt."""
    result = []
    for section in Path(__file__).with_name("dockerfiles.txt").read_text().split("\n=== ")[1:]:
        title, _, text = section.partition("\n")
        name, _, flags = title.partition(" | ")
        text = ("" if "FROM" in text else _PRELUDE) + text.rstrip("\n") + "\n"
        result.append(Case(name, text, tuple(shlex.split(flags))))
    return result


def mutations(seed: int, count: int) -> list[Case]:
    """Return Dockerfiles that mix the lines of several cases, some with a typing mistake."""
    rng = random.Random(seed)
    lines = [
        line
        for case in cases()
        if case.text.startswith(_PRELUDE) and not re.search(r"<<|\\\n|--from|--parents", case.text)
        for line in case.text.removeprefix(_PRELUDE).splitlines()
    ]
    result = []
    for _ in range(count):
        body = rng.sample(lines, 3)
        index = rng.randrange(len(body))
        words = body[index].split(" ")
        position = rng.randrange(len(words))
        word = words[position]
        words[position] = rng.choice([word, word, "", word.lower(), f'"{word}"', f"{word}/"])
        body[index] = " ".join(words)
        result.append(Case(f"mutation: {' ; '.join(body)}", _PRELUDE + "\n".join(body) + "\n"))
    return result


def all_cases() -> list[Case]:
    """Return the cases that are recorded."""
    return [*cases(), *mutations(seed=1, count=_MUTATIONS)]


def write_context(directory: Path) -> None:
    """Create the build context that all cases share."""
    for name, mode in _CONTEXT.items():
        path = directory / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_text(f"{name}\n")
        path.chmod(mode)
    (directory / ".dockerignore").write_text("*.pem\nDockerfile\n.dockerignore\n")
    (directory / "alias").symlink_to("note")
    (directory / "src/link").symlink_to("a.txt")
    with tarfile.open(directory / "pack.tar", "w", format=tarfile.USTAR_FORMAT) as archive:
        for name, kind, mode in (("in", tarfile.DIRTYPE, 0o750), ("in/e", tarfile.REGTYPE, 0o604)):
            member = tarfile.TarInfo(name)
            member.type, member.mode, member.uid, member.gid = kind, mode, 7, 8
            archive.addfile(member)
    for name, mode in {
        "src": 0o755,
        "src/deep": 0o775,
        "private": 0o700,
        "pack.tar": 0o644,
    }.items():
        (directory / name).chmod(mode)


def files_of(saved: Path) -> tuple[dict[str, str], dict[str, Any]]:
    """Return a description of each file of a saved image, and the image's configuration."""
    files: dict[str, str] = {}
    with tarfile.open(saved) as archive:
        (manifest,) = json.loads(_read(archive, "manifest.json"))
        for name in manifest["Layers"] or ():
            with tarfile.open(fileobj=io.BytesIO(_read(archive, name))) as layer:
                for member in layer:
                    _apply(files, layer, member)
        return files, json.loads(_read(archive, manifest["Config"]))


def _read(archive: tarfile.TarFile, member: str | tarfile.TarInfo) -> bytes:
    file = archive.extractfile(member)
    assert file is not None
    return file.read()


def _apply(files: dict[str, str], layer: tarfile.TarFile, member: tarfile.TarInfo) -> None:
    path = "/" + member.name.removeprefix("./").strip("/")
    if "/.wh." in path:
        removed = path.replace("/.wh..wh..opq", "/").replace("/.wh.", "/")
        for name in [n for n in files if n == removed or n.startswith(removed.rstrip("/") + "/")]:
            del files[name]
        return
    if member.islnk():
        files[path] = files["/" + member.linkname.removeprefix("./")]
        return
    content = "directory" if member.isdir() else f"-> {member.linkname}"
    if member.isfile():
        data = _read(layer, member)
        content = repr(data)[1:] if len(data) < 40 else hashlib.sha256(data).hexdigest()[:12]
    files[path] = f"{member.mode & 0o7777:o} {member.uid}:{member.gid} {content}"


def answer(
    docker: Docker, context: Path, case: Case, base: tuple[dict[str, str], dict[str, Any]]
) -> dict[str, Any]:
    """Build a case. `base` is `files_of` busybox, which differs from machine to machine."""
    (context / "Dockerfile").write_text(case.text)
    source = ("-f", "Dockerfile", str(case.context)) if case.context else (".",)
    status, output = docker("build", "--progress=plain", "-t", "case", *case.flags, *source)
    if status:
        return {"built": False, "error": output.strip().splitlines()[-1]}
    saved = context.with_name("case.tar")
    status, text = docker("save", "-o", str(saved), "case")
    assert status == 0, text
    files, config = files_of(saved)
    base_files, base_config = base
    history = [entry["created_by"] for entry in config.get("history") or ()]
    inherited = [entry["created_by"] for entry in base_config["history"]]
    if history[: len(inherited)] == inherited:
        history = history[len(inherited) :]
        changes = dict.fromkeys(base_files.keys() - files.keys(), "removed")
        files = changes | {
            path: text for path, text in files.items() if base_files.get(path) != text
        }
    steps = re.findall(r"^#\d+ (\[[^]]*\d/\d+\] [^@\n]*)", output, re.MULTILINE)
    settings = config.get("config") or {}
    labels = (
        settings.get("Labels") or {}
    ).items()  # a stand-in's labels name the machine's package
    settings["Labels"] = {key: value for key, value in labels if not key.startswith("org.labkit.")}
    return {
        "built": True,
        "checks": sorted(set(re.findall(r" - (\w+: .* \(line \d+\))$", output, re.MULTILINE))),
        "steps": sorted(set(steps)),
        "config": {key: settings[key] for key in _CONFIG_KEYS if settings.get(key)},
        "history": history,
        "files": {path: files[path] for path in sorted(files.keys() - _MOUNT_POINTS)},
    }


def answers(docker: Docker, context: Path, selected: list[Case]) -> recording.Answers:
    """Build cases on an engine that has busybox."""
    saved = context.with_name("base.tar")
    docker("save", "-o", str(saved), "busybox")
    base = files_of(saved)
    return {case.name: answer(docker, context, case, base) for case in selected}


def recorded() -> recording.Answers:
    """Return the recorded answers by the name of their case."""
    return recording.read(_RECORDED)


def public_cases(root: Path) -> list[Case]:
    """Return the Dockerfiles below `root`, on busybox and with their commands left out."""
    result = []
    for file in sorted(path for path in root.rglob("Dockerfile*") if path.is_file()):
        text = re.sub(r"(?im)^#\s*syntax\s*=.*", "#", file.read_text(errors="replace"))
        for name in re.findall(r"(?im)^FROM\s+(?:--\S+\s+)?(\S+)|--from=(\S+)", text):
            image = "".join(name)
            if not re.search(rf"(?i)\sAS\s+{re.escape(image)}\s", text) and not image.isdecimal():
                pattern = rf"(?im)(^FROM\s+(?:--\S+\s+)?|--from=){re.escape(image)}(?!\S)"
                text = re.sub(pattern, r"\1busybox", text)
        text = re.sub(r"(?im)^(RUN(?:\s+--\S+)*)\s(?:.*\\\n)*.*", _without_command, text)
        result.append(Case(str(file.relative_to(root)), text, context=file.parent))
    return result


def _without_command(run: re.Match[str]) -> str:
    heredoc = re.search(r"<<-?\S+", run[0])
    return f"{run[1]} true {heredoc[0] if heredoc else ''}"


def main() -> int:
    options = recording.parse_options(__doc__, count=_MUTATIONS)
    if reason := missing():
        raise SystemExit(reason)
    selected = [*(cases() if options.seed == 1 else ()), *mutations(options.seed, options.count)]
    if options.public:
        selected = public_cases(options.public.resolve())
    with tempfile.TemporaryDirectory(prefix="lkd") as directory, engines(Path(directory)) as pair:
        reference, lab = pair
        context = reference.folder / "context"
        context.mkdir()
        write_context(context)

        def docker(engine: Engine, *args: str) -> tuple[int, str]:
            settings = {"DOCKER_HOST": f"unix://{engine.socket}", "DOCKER_BUILDKIT": "1"}
            result = subprocess.run(
                ["docker", *args],
                cwd=context,
                env={**os.environ, **settings, "BUILDX_NO_DEFAULT_ATTESTATIONS": "1"},
                capture_output=True,
                text=True,
                check=False,
            )
            output = result.stdout + result.stderr
            return result.returncode, re.sub(r"/\S*/buildkit\d+|ref \w+::\w+", "…", output)

        def labkit(*args: str) -> tuple[int, str]:
            result = own_client(lab.socket, context, *args)
            return result.code, result.out + result.err

        expected = answers(partial(docker, reference), context, selected)
        if options.record:
            recording.write(_RECORDED, expected)
        unexplained = 0
        for title, client in (("builds", labkit), ("builds with buildx", partial(docker, lab))):
            actual = answers(client, context, selected)
            unexplained += recording.report(
                title, expected, actual, lambda n, _: INTENDED.get(n, "")
            )
    return int(unexplained > 0)


if __name__ == "__main__":
    sys.exit(main())

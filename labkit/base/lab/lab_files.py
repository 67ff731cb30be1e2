"""Which paths in LABKIT_HOME and LABKIT_RUN are the lab's. Both may hold a user's files too.

Containers and databases change the lab's files all the time, so no hash can identify them. A lab
instead claims a directory before its first start, and records what was there under its names. From
then on it owns the other paths of its layout.

Never remove a pattern: `labkit reset` also removes a home that no daemon has upgraded.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from labkit.base.errors import Conflict
from labkit.base.files.stored_file import UNFINISHED, replace_file

CLAIM = ".labkit-lab"
"""The file that marks a lab's directory. Each of its lines is a path that was there before."""
_HEX = "[0-9a-f]"


@dataclass(frozen=True)
class Layout:
    """What a lab writes in one directory, as glob patterns separated by white space.

    A pattern that ends in `/` matches directories, `A:B` a directory A that contains a B, and any
    other pattern no directory.
    """

    variable: str
    signs: str
    """What only a lab that has started leaves. It identifies a lab that has no claim."""
    reserved: str
    """What a running lab replaces or deletes as a whole, and therefore cannot share."""
    claimed: str
    """What is the lab's if it appeared after the claim."""
    unmistakable: str
    """What is the lab's even without a claim, since some commands start no lab."""

    def claim(self, directory: Path) -> None:
        """Mark a directory as a lab's. Raises Conflict if the lab would destroy a file there."""
        if (directory / CLAIM).exists():
            return
        earlier = list(_matches(directory, self.claimed))
        clashes = list(filter(_holds_a_file, _matches(directory, self.reserved)))
        # Asked last, because another process may have started the lab meanwhile.
        if self._is_claimed(directory):
            return
        if clashes:
            raise Conflict(
                f"cannot use {directory} for the lab: it would overwrite {clashes[0]}",
                hint=f"give it a directory of its own: {self.variable}={directory / 'labkit'}",
            )
        names = [os.fsencode(path.relative_to(directory)) for path in earlier]
        replace_file(directory / CLAIM, b"\n".join(names))

    def _is_claimed(self, directory: Path) -> bool:
        return any(_matches(directory, f"{CLAIM} {self.signs}"))

    def owned(self, directory: Path) -> list[Path]:
        """Return the lab's files and whole directories, in the order in which to delete them.

        The claim comes last, so that an interrupted removal can be repeated.
        """
        paths = list(_matches(directory, self.unmistakable))
        if self._is_claimed(directory):
            names = []
            with suppress(FileNotFoundError):
                names = (directory / CLAIM).read_bytes().splitlines()
            earlier = {directory / os.fsdecode(name) for name in names}
            matches = _matches(directory, f"{self.claimed} {CLAIM}")
            paths += [path for path in matches if path not in earlier]
        return list(dict.fromkeys(paths))

    def remove_empty_directories(self, directory: Path) -> None:
        """Remove the lab's directories that hold nothing, and then `directory` if it is empty."""
        names = set()
        for pattern in f"{self.reserved} {self.claimed} {self.unmistakable}".split():
            path = Path(pattern.partition(":")[0])
            names |= {f"{name}/" for name in (path, *path.parents)} - {"./", "*/"}
        for path in [*sorted(_matches(directory, " ".join(names)), reverse=True), directory]:
            with suppress(OSError):
                path.rmdir()


def _matches(directory: Path, patterns: str) -> Iterator[Path]:
    """Yield the matching paths. A symbolic link stands for any match that is reached through it."""
    for entry in patterns.split():
        pattern, _, content = entry.partition(":")
        for path in sorted(directory.glob(pattern)):
            if os.path.isdir(path) != (pattern.endswith("/") or bool(content)):
                continue
            if content and not (os.access(path, os.X_OK) and any(path.glob(content))):
                continue
            parents = [directory / name for name in path.relative_to(directory).parents[:-1]]
            yield next(filter(Path.is_symlink, reversed(parents)), path)


def _holds_a_file(path: Path) -> bool:
    return path.is_file() or any(map(os.path.isfile, path.rglob("*")))


HOME = Layout(
    "LABKIT_HOME",
    signs="labkitd.lock labkitd.log hosts/default/docker/ *:control.lock disk.moved disk.copied",
    reserved="""
        hosts/ kube/ managers/ swarm/ nodes.json swarm-up.json chaos.jsonl disk disk/ disk.new
        kernel.log repair.log image-cache/
    """,
    claimed=f"""
        hosts/*/ *:control.lock kube:control.json kube:nodes.json kube:ca.json
        managers:store managers:control.json swarm:store swarm:control.json swarm:members.json
        swarm-[0-9]*:store swarm-[0-9]*:control.json kube/control.log managers/control.log
        swarm/control.log swarm-[0-9]*/control.log kube/ports.json swarm:swarm.json
        nodes.json .nodes.json.new swarm-up.json .swarm-up.json.new chaos.jsonl
        disk disk.new disk.asked disk.copied disk.moved kernel.log kept-back repair.log
        image-cache/ cached-blobs/
        move.arriving/ move.arrived/ move.settling/ move.replaced/
        catalog/apk/ catalog/apt/ catalog/blobs/ catalog/control/ catalog/deb/ catalog/fetched/
        catalog/images/*%3A*.json catalog/images/.{_HEX * 12}*
        catalog/mirror/ catalog/npm/ catalog/packed/ catalog/pypi/ catalog/sets/ catalog/trees/
        bytecode/*/ damaged/{"[0-9]" * 8}-*/ docker-config:config.json drills/drill-*/
        etc/daemon.json grading/images/ grading/project/ owners/*.jsonl owners/*.new project.lock
        lessons/.trash/ lessons/.names.flock last-used
        labkitd.start labkitd.log.[0-9] labkitd.log labkitd.lock lesson.json
        hint-counts/*.json incidents/*.json
        kube/{UNFINISHED} managers/{UNFINISHED} swarm/{UNFINISHED} swarm-[0-9]*/{UNFINISHED}
        catalog/images/{UNFINISHED} owners/{UNFINISHED}
    """,
    unmistakable=f"""
        load-results.json volatile-cells.json passed-checks.json drills/built-*.json
        kernel-names.json open-exercise lesson-scratch/ last-cell.json labkit-clients-{_HEX * 8}/
        labkit-reserve advice-paused-until client-errors.log commands*:command.lock drills.lock
        unsolved-drill supervised-exam set-aside-notice shell-variables.json
        docker-config:contexts/meta/*/lab-node grading/images:blobs/sha256 owners/lock
        loads-{_HEX * 16}.json registry/docker/registry/v2/ {UNFINISHED}
        disturbances/{_HEX * 16}.json disturbances/{_HEX * 16}.lock
        typed-commands/{_HEX * 6}.json solution-files/{_HEX * 64}
        typed-commands/{_HEX * 16}.jsonl typed-commands/store.key last-check.json
        transcripts/*.jsonl transcripts/key
        owners/*.journal fetched-packages/{_HEX * 64} trusted-courses/{_HEX * 64}
        published-courses/{_HEX * 64} validations/{_HEX * 64} kustomize-missing
    """,
)

RUN = Layout(
    "LABKIT_RUN",
    signs="starting.lock labkitd.pid labkit.sock records.key",
    reserved="nodes/ kube/ managers/ swarm/ kernel/ kubeconfig features.json refusal.json copying",
    claimed=f"""
        nodes/*/ */.presence kube/*.sock kube/.*.raft managers/*.sock managers/.*.raft
        swarm*/*.sock swarm*/.*.raft */.*.sock.new */..presence.new
        start-options.json kernel/pid kernel/mconsole cable.sock docker.sock .*.sock.new
        kubeconfig .kubeconfig.new features.json refusal.json copying {UNFINISHED}
        .lesson-{_HEX * 8}.flock demand.json demand.new kube/last-request
        records.key labkit.sock .labkitd.pid.new labkitd.pid starting.lock
    """,
    unmistakable=f"""
        bin/{_HEX * 8}/ compose/{_HEX * 16} open-exercise current-context typed-commands.key
        outbound-*.pipe
    """,
)

"""The record with which a drill's faults are put back after a stop of the lab.

Most faults are in files or settings, and outlast a stop. A few are in a running process, such as a
server that was sent SIGSTOP. A stop of the lab restarts that process just as the repair would, so
the drill would seem solved.

So the record identifies the container or the Pods that have the fault, its *carrier*, in a way that
the learner's commands change and a stop does not. If the carrier is the same after a stop, the
learner has not repaired the fault, and it is injected again.
"""

from __future__ import annotations

import json
from collections.abc import Callable
from pathlib import Path

from labkit.base.files.stored_file import replace_file
from labkit.base.types import JsonDict
from labkit.client import LabClient
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.model import Variant
from labkit.records.labs.drill_records import (
    DRILL_VERSION,
    is_interrupted,
    read_records,
    record_path,
)

_ANY = "any"
"""The carrier of a fault that is put back in any case, as after an interrupted attempt."""


class RelapseRecord:
    """One drill's record in the client's lab. `query` runs a script and returns its output."""

    def __init__(
        self, drill: Drill, directory: Path, lab: LabClient, query: Callable[[str], str]
    ) -> None:
        self._drill, self._directory, self._lab, self._query = drill, directory, lab, query
        self._paths = lab.selection.paths
        self._path = record_path(self._paths, drill.values["app"])
        read_records(self._paths, drill.values["app"])  # a later labkit's must not be overwritten
        is_lesson = self._paths != self._paths.own
        self.faults = [
            fault
            for fault in drill.faults
            if fault.relapse and not (is_lesson and fault.relapse.is_resumed)
        ]
        """The faults that a stop of this lab heals."""
        self.after_stop = drill.scene.after_stop

    def watch(self, faults: list[Variant]) -> None:
        """Record that these faults are in effect now, and that the others are repaired."""
        carriers = {fault.name: self._carrier(fault) for fault in faults}
        self._write(self._boot()["boot"] if faults else "", carriers)

    def exists(self) -> bool:
        return bool(read_records(self._paths, self._drill.values["app"]))

    def mark_healed(self, faults: list[Variant]) -> None:
        """Record that these faults must be injected again, whatever their carriers are now."""
        self._write("", {fault.name: _ANY for fault in faults})

    def has_lost_parts(self) -> bool:
        """Return whether the lab has stopped, so that the scene's `after_stop` script must run.

        `take_healed` resets this.
        """
        records = read_records(self._paths, self._drill.values["app"])
        if not (self.after_stop and records):
            return False
        return bool(records[0].get("complete_in") != self._boot()["boot"])

    def take_healed(self) -> list[Variant]:
        """Return the faults that a stop has removed, and that must be injected again.

        Every call returns them until `watch` records that they are back.
        """
        records = read_records(self._paths, self._drill.values["app"])
        is_due = records and is_interrupted(records[0], self._boot()["boot"])
        if not (is_due or self.has_lost_parts()):
            return []
        carriers = records[0]["carriers"]
        healed = [f for f in self.faults if f.name in carriers and self._has(f, carriers[f.name])]
        self.mark_healed(healed)
        return healed

    def remove(self) -> None:
        self._path.unlink(missing_ok=True)

    def _boot(self) -> JsonDict:
        return dict(self._lab.json("GET", "/v1/boot"))

    def _has(self, fault: Variant, carrier: str) -> bool:
        """Return whether a fault's recorded carrier is still there."""
        assert fault.relapse is not None
        return not fault.relapse.carrier or carrier in (_ANY, self._carrier(fault))

    def _carrier(self, fault: Variant) -> str:
        assert fault.relapse is not None
        identifiers = self._query(fault.relapse.carrier).strip()
        return f"{identifiers} {self._boot()['first_starts'].get(identifiers, '')}"

    def _write(self, boot: str, carriers: dict[str, str]) -> None:
        drill = self._drill
        record = {
            "version": DRILL_VERSION,
            "seed": drill.seed,
            "names": drill.names,
            "suffix": drill.suffix,
            "shows_all_files": drill.shows_all_files,
            "parent": str(self._directory.absolute().parent),
            "is_incident": drill.is_incident,
            "boot": boot,
            "carriers": carriers,
        }
        if drill.incident and drill.incident.file:
            record |= {"incident": drill.incident.name, "file": str(drill.incident.file)}
        if self.after_stop:
            record["complete_in"] = self._boot()["boot"]
        self._path.parent.mkdir(parents=True, exist_ok=True)
        replace_file(self._path, json.dumps(record))

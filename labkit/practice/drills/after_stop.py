"""The program that puts faults back when a lab resumes, before the learner's command sees it."""

from __future__ import annotations

import sys
from contextlib import closing
from pathlib import Path

from labkit.base.errors import LabkitError, NotFound
from labkit.base.types import JsonDict
from labkit.client import inherited
from labkit.client.selection import Selection
from labkit.practice.drills.drill import Drill
from labkit.practice.drills.incident_file import load_incidents
from labkit.practice.drills.runner import Runner
from labkit.records.labs.drill_records import read_records


def main() -> None:
    """Print a sentence for each drill of the selected lab whose fault was put back."""
    selection, _ = inherited.for_lesson(Selection.from_environment(), needs_lab=True)  # noqa: TID251 - an entrance
    for record in read_records(selection.paths):
        if not (record["carriers"] or "complete_in" in record):
            continue
        parent = Path(record["parent"])
        try:
            drill = _drill_of(record, parent)
            with closing(Runner(drill, parent, selection)) as runner:
                if sentence := runner.restore_faults():
                    print(sentence)
        except (LabkitError, OSError) as error:
            sys.exit(str(error))


def _drill_of(record: JsonDict, parent: Path) -> Drill:
    names, incident = tuple(record["names"]), None
    if "file" in record:
        incident = load_incidents(Path(record["file"])).get(record["incident"])
        if incident is None or names[0] not in incident.variants:
            raise NotFound(f"{record['file']} no longer has the incident; run its cell again")
    seed, suffix = record["seed"], record["suffix"]
    return Drill(seed, names, suffix, record["shows_all_files"], parent, incident)


if __name__ == "__main__":
    main()

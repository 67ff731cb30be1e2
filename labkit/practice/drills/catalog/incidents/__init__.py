"""The incidents with which the course's exercises end. Each module declares one exercise's.

Each has the form of an instructor's incidents.py. An edition of an exercise lists its variants by
name, so a released variant and its scene's values never change, and new ones can be added. They are
in the package so that they can share code, and so that copies of older courses find them.

Give an incident equally hard variants. Where you can, make the repair need a value that only this
student's lab shows. Then read the goals as a student who wants the mark without the repair:
probes.py tells a fixed output, a stub or a changed program from the real thing, and
tests/lab/practice/drills/lazy_repairs keeps such attempts.

A scene needs a `loss` if a first attempt can destroy something for good, a `restoration` if that
can change a node or a cluster-scoped object, and an `after_stop` if a stop of the lab removes a
part of it. `labkit exercise validate` builds, diagnoses and repairs each variant. After a
correction, `python -m tests.tools.incidents NN` renews the variants' commands in the solution.
"""

from __future__ import annotations

import pkgutil
from importlib import import_module

from labkit.practice.drills.model import Incident

INCIDENTS: dict[str, Incident] = {
    incident.name: incident
    for module in pkgutil.iter_modules(__path__, f"{__name__}.")
    for incident in getattr(import_module(module.name), "INCIDENTS", ())
}
"""Each incident by its name."""

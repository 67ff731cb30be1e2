"""The incidents with which the course's exercises end. Each module declares one exercise's.

Each has the form of an instructor's incidents.py. An edition of an exercise lists its variants by
name, so a released variant and its scene's values never change, and new ones can be added.
"""

from __future__ import annotations

import pkgutil
from importlib import import_module

from labkit.practice.drills.scene import Incident

INCIDENTS: dict[str, Incident] = {
    incident.name: incident
    for module in pkgutil.iter_modules(__path__, f"{__name__}.")
    for incident in getattr(import_module(module.name), "INCIDENTS", ())
}
"""Each incident by its name."""

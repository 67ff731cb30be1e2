"""The model answers that a solution notebook calls. Work that imports them is listed for review."""

from labkit.practice.drills.assignment import repair_assignment
from labkit.practice.drills.incident_solution import find_evidence, repair

__all__ = ["find_evidence", "repair", "repair_assignment"]

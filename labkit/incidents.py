"""The API with which an exercise's incidents.py declares incidents, and its checks judge them."""

from labkit.practice.drills.incident import hints, judge_evidence, judge_repair
from labkit.practice.drills.model import App, Evidence, Incident, Scene, Variant, goal

__all__ = [
    "App",
    "Evidence",
    "Incident",
    "Scene",
    "Variant",
    "goal",
    "hints",
    "judge_evidence",
    "judge_repair",
]

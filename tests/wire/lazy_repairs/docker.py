"""Lazy and right repairs of the incidents on Docker and Swarm."""

from . import Case

CASES: list[Case] = []

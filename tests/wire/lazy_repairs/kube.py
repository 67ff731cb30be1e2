"""Lazy and right repairs of the incidents on Kubernetes."""

from . import Case

CASES: list[Case] = []

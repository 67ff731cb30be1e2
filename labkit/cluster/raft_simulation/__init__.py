"""A deterministic Raft simulation with disks, fault injection and a safety checker."""

from labkit.cluster.raft_simulation.cluster import Cluster, Settings
from labkit.cluster.raft_simulation.safety import Judge, SafetyViolation

__all__ = ["Cluster", "Judge", "SafetyViolation", "Settings"]

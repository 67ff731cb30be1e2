"""Released names of `labkit.sandbox` that labkit itself no longer uses."""

from __future__ import annotations

from labkit.sandbox.cgroups import CgroupHierarchies


def usable_controllers() -> frozenset[str]:
    """Return the cgroup controllers that can limit submissions on this host."""
    return CgroupHierarchies.find().controllers

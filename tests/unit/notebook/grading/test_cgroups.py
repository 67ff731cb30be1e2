"""The groups of processes of one submission."""

from __future__ import annotations

from pathlib import Path

from labkit.notebook.grading.sandbox.cgroups import CgroupHierarchies, SubmissionCgroup


def test_on_v2_the_waiting_process_is_outside_the_labs_cgroup():
    group = SubmissionCgroup(CgroupHierarchies("v2", {"cgroup2": Path("/groups")}), "one")
    assert group.join_lab == ["/groups/one/lab/cgroup.procs"]
    assert group.join_outside == ["/groups/one/outside/cgroup.procs"]


def test_on_v1_a_group_with_processes_may_have_others_below():
    group = SubmissionCgroup(CgroupHierarchies("v1", {"memory": Path("/memory")}), "one")
    assert group.join_outside == []

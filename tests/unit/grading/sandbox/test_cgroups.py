"""A submission's cgroups, in a directory that stands in for /sys/fs/cgroup.

File names and formats follow the kernel's admin-guide/cgroup-v2 and admin-guide/cgroup-v1.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from labkit.base.errors import SystemFailure
from labkit.grading.sandbox import cgroups
from labkit.grading.sandbox.cgroups import CgroupHierarchies, SubmissionCgroup
from labkit.host.isolation.cgroups import directories
from labkit.lessons.checks.exercise import Limits

LIMITS = Limits(memory_bytes=1 << 28, pids=64)


def write(root, files):
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def test_on_v2_the_waiting_process_is_outside_the_labs_cgroup():
    group = SubmissionCgroup(CgroupHierarchies("v2", {"cgroup2": Path("/groups")}), "one")
    assert group.join_lab == ["/groups/one/lab/cgroup.procs"]
    assert group.join_outside == ["/groups/one/outside/cgroup.procs"]


def test_on_v1_a_group_with_processes_may_have_others_below():
    group = SubmissionCgroup(CgroupHierarchies("v1", {"memory": Path("/memory")}), "one")
    assert group.join_outside == []


@pytest.mark.parametrize(
    ("files", "version", "controllers"),
    [
        ({"cgroup.controllers": "cpu memory pids\n"}, "v2", {"cpu", "memory", "pids"}),
        ({"cgroup.controllers": "cpu memory\n"}, "none", set()),
        ({"memory/tasks": "", "pids/tasks": "", "rdma/tasks": ""}, "v1", {"memory", "pids"}),
        ({}, "none", set()),
    ],
)
def test_the_usable_controllers_are_detected(tmp_path, monkeypatch, files, version, controllers):
    write(tmp_path, {**files, "cgroup.subtree_control": ""})
    monkeypatch.setattr(cgroups, "_ROOT", tmp_path)
    assert CgroupHierarchies.find().version == version
    assert CgroupHierarchies.find().controllers == controllers


@pytest.mark.parametrize(("can_move", "version"), [(True, "v2"), (False, "none")])
def test_the_processes_of_a_containers_root_cgroup_move_to_a_leaf(
    tmp_path, monkeypatch, can_move, version
):
    files = {"cgroup.controllers": "memory pids", "cgroup.type": "domain", "cgroup.procs": "1\n"}
    write(tmp_path, {**files, "cgroup.subtree_control": ""})

    def join(procs, pid):
        if not can_move:
            raise PermissionError
        assert (procs, pid) == (tmp_path / "labkit.daemon/cgroup.procs", "1")
        write(tmp_path, {"cgroup.procs": ""})

    monkeypatch.setattr(cgroups, "_ROOT", tmp_path)
    monkeypatch.setattr(directories, "write_file", join)
    assert CgroupHierarchies.find().version == version


def test_a_cgroup_that_cannot_be_created_is_named(tmp_path):
    with pytest.raises(SystemFailure, match="cannot create the cgroup run/1"):
        CgroupHierarchies("v1", {"pids": tmp_path / "gone"}, "run").make(1, LIMITS, None)


def test_on_v2_controllers_are_enabled_from_the_top_and_limits_are_set_above_the_lab(tmp_path):
    limit_files = ("shell/memory.max", "shell/pids.max", "memory.swap.max", "cpu.max")
    write(tmp_path, {"cgroup.controllers": "cpu io memory pids"})
    write(tmp_path / "run/1", dict.fromkeys(limit_files, "max"))
    group = CgroupHierarchies("v2", {"cgroup2": tmp_path}, "run").make(1, LIMITS, None)
    for directory in ("", "run", "run/1"):
        enabled = (tmp_path / directory / "cgroup.subtree_control").read_text()
        assert sorted(enabled.split()) == ["+cpu", "+memory", "+pids"]
    limits = [(tmp_path / "run/1" / name).read_text() for name in limit_files]
    assert limits == [str(1 << 28), "64", "0", "100000 100000"]
    assert all(Path(file).parent.is_dir() for file in (*group.join_lab, *group.join_outside))
    assert group.mounts == [["cgroup2", "", ""]]


def test_on_v2_missing_ancestors_are_created(tmp_path):
    write(tmp_path, {"cgroup.controllers": "memory pids"})
    group = CgroupHierarchies("v2", {"cgroup2": tmp_path}).make(1, LIMITS, None)
    assert Path(group.join_shell[0]).parent.is_dir()


def test_on_v1_a_cpuset_inherits_its_cpus_and_memory_nodes(tmp_path):
    write(tmp_path, {"cpuset.cpus": "0-3", "cpuset.mems": "0"})
    group = CgroupHierarchies("v1", {"cpuset": tmp_path}, "run").make(1, LIMITS, None)
    assert group.join_shell == [f"{tmp_path}/run/1/shell/tasks"]
    assert (tmp_path / "run/1/shell/cpuset.cpus").read_text() == "0-3"
    assert (tmp_path / "run/1/lab/cpuset.mems").read_text() == "0"
    assert group.mounts == [["cgroup", "cpuset", "cpuset"]]


def test_the_lab_may_join_and_subdivide_its_cgroup_but_not_change_its_limits(tmp_path, monkeypatch):
    write(tmp_path / "run/1/lab", {"tasks": "", "pids.max": ""})
    owners = {}
    monkeypatch.setattr(os, "chown", lambda path, uid, _gid: owners.update({path.name: uid}))
    CgroupHierarchies("v1", {"pids": tmp_path}, "run").make(1, LIMITS, 5000)
    assert owners == {"lab": 5000, "tasks": 5000}


@pytest.mark.parametrize(
    ("version", "controllers", "oom_file"),
    [("v1", ["memory", "pids"], "memory.oom_control"), ("v2", ["cgroup2"], "memory.events")],
)
def test_oom_kills_and_refused_forks_are_counted(tmp_path, version, controllers, oom_file):
    hierarchies = CgroupHierarchies(version, dict.fromkeys(controllers, tmp_path))
    group = SubmissionCgroup(hierarchies, "one")
    assert group.events() == {"oom": 0, "pids": 0}
    write(tmp_path / "one/shell", {oom_file: "oom 9\noom_kill 2\n", "pids.events": "max 3\n"})
    assert group.events() == {"oom": 2, "pids": 3}


def test_cgroups_are_removed_with_those_that_the_lab_created(tmp_path):
    hierarchies = CgroupHierarchies("v1", {"pids": tmp_path})
    group = hierarchies.make(1, LIMITS, None)
    (tmp_path / group.path / "lab/container").mkdir()
    assert group.remove() == []
    hierarchies.close()
    assert list(tmp_path.iterdir()) == []


def test_a_busy_cgroup_is_waited_for_and_reported_if_it_stays(tmp_path, monkeypatch):
    write(tmp_path, {"one/process": ""})
    group = SubmissionCgroup(CgroupHierarchies("v1", {"pids": tmp_path}), "one")
    assert group.remove(wait_s=-1) == [f"{tmp_path}/one"]
    monkeypatch.setattr("time.sleep", lambda _: (tmp_path / "one/process").unlink())
    assert group.remove() == []

"""The check API, for chapters' tasks, exercises, drills, exam tasks and milestones."""

from labkit.base.kubeapi.label_selector import matches as selector_matches
from labkit.base.kubeapi.quantity import exact as parse_quantity
from labkit.lessons.checks.availability import expect_available, expect_no_failures
from labkit.lessons.checks.checklist import Checklist, evaluate_all
from labkit.lessons.checks.checks import (
    Check,
    CheckResult,
    Verdict,
    check,
    check_of,
    evaluate,
    eventually,
    expect,
    expect_all,
    load_checks,
)
from labkit.lessons.checks.expectations import (
    dig,
    expect_command,
    expect_equal,
    expect_image,
    expect_in,
    expect_object,
    expect_output,
    expect_pod_running,
    expect_running,
    expect_service,
    expect_tasks,
    expect_template,
)
from labkit.lessons.checks.probes import (
    dry_run,
    expect_base,
    expect_failing_health_check,
    expect_pods_of,
    layer_of,
    passes_health_check,
    probe_command,
    runs_as_root,
    trial_server,
)
from labkit.lessons.checks.state.commands import record_command, recording
from labkit.lessons.checks.state.engine_view import ExecResult
from labkit.lessons.checks.state.errors import CannotJudge, Missing, NotGradableHere
from labkit.lessons.checks.state.leaks import fields_with, leaks_in_namespace, leaks_in_swarm
from labkit.lessons.checks.state.permissions import Permission, permissions_of
from labkit.lessons.checks.state.reachability import other_destinations, other_sources
from labkit.lessons.checks.state.world import World
from labkit.lessons.checks.testbed import JobState, ProcessInfo, Testbed, open_testbed
from labkit.lessons.outline.lesson import Premise, Wait
from labkit.lessons.tutor.attempt import Attempt
from labkit.lessons.tutor.chapter_checks import Chapter

__all__ = [
    "Attempt",
    "CannotJudge",
    "Chapter",
    "Check",
    "CheckResult",
    "Checklist",
    "ExecResult",
    "JobState",
    "Missing",
    "NotGradableHere",
    "Permission",
    "Premise",
    "ProcessInfo",
    "Testbed",
    "Verdict",
    "Wait",
    "World",
    "check",
    "check_of",
    "dig",
    "dry_run",
    "evaluate",
    "evaluate_all",
    "eventually",
    "expect",
    "expect_all",
    "expect_available",
    "expect_base",
    "expect_command",
    "expect_equal",
    "expect_failing_health_check",
    "expect_image",
    "expect_in",
    "expect_no_failures",
    "expect_object",
    "expect_output",
    "expect_pod_running",
    "expect_pods_of",
    "expect_running",
    "expect_service",
    "expect_tasks",
    "expect_template",
    "fields_with",
    "layer_of",
    "leaks_in_namespace",
    "leaks_in_swarm",
    "load_checks",
    "open_testbed",
    "other_destinations",
    "other_sources",
    "parse_quantity",
    "passes_health_check",
    "permissions_of",
    "probe_command",
    "record_command",
    "recording",
    "runs_as_root",
    "selector_matches",
    "trial_server",
]

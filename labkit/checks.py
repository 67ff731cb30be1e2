"""The check API, for chapters' tasks, exercises, drills, exam tasks and milestones."""

from labkit.judging.availability import expect_available, expect_no_failures
from labkit.judging.checklist import Checklist, evaluate_all
from labkit.judging.checks import (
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
from labkit.judging.expectations import (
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
from labkit.judging.probes import (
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
from labkit.judging.state.commands import record_command, recording
from labkit.judging.state.engine_view import ExecResult
from labkit.judging.state.errors import CannotJudge, Missing, NotGradableHere
from labkit.judging.state.leaks import fields_with, leaks_in_namespace, leaks_in_swarm
from labkit.judging.state.permissions import Permission, permissions_of
from labkit.judging.state.reachability import other_destinations, other_sources
from labkit.judging.state.world import World
from labkit.judging.testbed import JobState, ProcessInfo, Testbed, open_testbed
from labkit.kubeapi.label_selector import matches as selector_matches
from labkit.kubeapi.quantity import exact as parse_quantity
from labkit.outline.lesson import Premise, Wait
from labkit.tutor.attempt import Attempt
from labkit.tutor.chapter_checks import Chapter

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

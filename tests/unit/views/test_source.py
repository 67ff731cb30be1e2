"""The table of steps, `labkit source`, and the code that the views offer."""

from __future__ import annotations

import ast
import html
import re
import time
from pathlib import Path

import pytest

from labkit.base.environment.trace_pages import recorded
from labkit.base.errors import Conflict, NotFound
from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.cluster.kube.scheduler.filters import FILTERS
from labkit.cluster.kube.scheduler.scores import SCORES
from labkit.cluster.raft import node as raft_node
from labkit.cluster.raft_simulation import tour
from labkit.cluster.raft_simulation.scenarios import play
from labkit.commands.surface import BufferSurface
from labkit.jupyter.magics.reasons import REASONS
from labkit.lessons.checks.checks import load_checks
from labkit.records.course.answers import record
from labkit.records.course.check_scores import MARKS
from labkit.records.help_policy import pause_advice
from labkit.views.overlay.code import OVERLAY_STEPS
from labkit.views.overlay.state import overlay_state
from labkit.views.raft.code import RAFT_STEPS, RECEIVERS, SENDERS, TOUR_CODE
from labkit.views.raft.trace import TraceNarrator
from labkit.views.raft.view import with_narration
from labkit.views.rollout.view import ROLLOUT_STEPS, RolloutView, rollout_code
from labkit.views.scheduler.code import FILTER_CODE, SCORE_CODE
from labkit.views.source.command import TOPICS, run
from labkit.views.source.listing import as_ansi, as_html, read_listing
from labkit.views.source.panel import panel_listings
from labkit.views.source.steps import BUILD_STAGES, STEPS
from labkit.views.timeline.code import REQUESTS, STEP_CODE, step_code
from tests.support.fake_lab import FakeLab
from tests.unit.views.test_overlay_view import RECORDED as CAPTURE
from tests.unit.views.test_rollout_view import RECORDED as LOAD

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[3]


@pytest.fixture(autouse=True)
def own_home(tmp_path, monkeypatch):
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.chdir(tmp_path)


def source(*args):
    surface = BufferSurface()
    assert run(args, surface, "labkit source", Selection.from_environment()) == 0
    return surface.stdout


def text_of(name):
    return read_listing(STEPS[name].file, STEPS[name].function).text


def names_in(groups):
    return [name for _, names in groups for name in names]


def test_every_step_is_a_whole_function_of_at_most_60_lines():
    for step in STEPS.values():
        listing = read_listing(step.file, step.function)
        assert len(listing.text.splitlines()) <= 60, step.name
        if listing.is_c:
            assert listing.text.count("{") == listing.text.count("}") > 0, step.name
        else:
            assert ast.parse(listing.text).body[0].name == step.function.rpartition(".")[2]
        file, _, line = listing.place.partition(":")
        first_line = (ROOT / file).read_text().splitlines()[int(line) - 1]
        assert first_line.strip() == listing.text.splitlines()[0]


def test_the_steps_from_clone_to_exec_fit_one_screen():
    assert len(text_of("child").splitlines()) <= 31


def test_names_are_unique_and_each_topic_has_a_step_that_spoils_nothing():
    table = (ROOT / "labkit/views/source/steps.toml").read_text()
    assert len(re.findall(r"^\[", table, re.MULTILINE)) == len(STEPS)
    assert STEPS.keys().isdisjoint(TOPICS)
    assert {step.topic for step in STEPS.values() if not step.spoils} == set(TOPICS)


@pytest.mark.parametrize("name", ["child", "filter-taints"])
def test_highlighting_keeps_the_text(name):
    listing = read_listing(STEPS[name].file, STEPS[name].function)
    assert "<b>return</b>" in as_html(listing)
    assert html.unescape(re.sub(r"</?(b|i|samp)>", "", as_html(listing))) == listing.text
    assert re.sub(r"\x1b\[\d+m", "", as_ansi(listing)) == listing.text


def test_the_command_lists_shows_and_suggests():
    assert len(source().splitlines()) == len(STEPS) + 1
    assert "pivot-root" not in source("raft")
    assert text_of("surge") in source("surge")
    assert "ResolveFenceposts, in Kubernetes" in source("surge")
    assert "no counterpart" in source("encrypt")
    for typed, meant in (("pivot_root", "pivot-root"), ("on_vote", "vote"), ("Raft", "raft")):
        with pytest.raises(NotFound) as caught:
            source(typed)
        assert caught.value.hint == f"labkit source {meant}"


def test_a_stage_is_given_away_only_once_passed_or_on_request():
    code = text_of("commit")
    assert "stages 6 and 8 of the exercise build-raft" in source("commit")
    assert code not in source("commit")
    assert code in source("commit", "--spoil")
    record("scores:build-raft", {"commits": 1.5, "commit_rule": 0}, exercise=MARKS)
    assert (
        "stage 8 of"
        in panel_listings(["commit"], Selection.from_environment().help)["commit"]["warning"]
    )
    record("scores:build-raft", {"commits": 1.5, "commit_rule": 1}, exercise=MARKS)
    assert code in source("commit")
    assert panel_listings(["commit"], Selection.from_environment().help)["commit"]["warning"] == ""


@pytest.mark.parametrize("build", BUILD_STAGES)
def test_the_stages_are_those_of_the_builds(build):
    checks = [check for check in load_checks(ROOT / "exercises" / build) if check.stage]
    expected = [(number, *row) for number, row in enumerate(BUILD_STAGES[build].items(), 1)]
    assert [(check.stage, check.name, check.points) for check in checks] == expected


def test_nothing_is_shown_during_an_exam():
    pause_advice(LabPaths.from_environment(), int(time.time()) + 600)
    assert panel_listings(["surge"], Selection.from_environment().help) == {}
    with pytest.raises(Conflict, match="exam"):
        source("surge", "--spoil")


def test_every_step_of_a_start_has_the_function_that_performs_it():
    assert REQUESTS.keys() | STEP_CODE.keys() | {"ask the daemon"} == REASONS.keys()
    assert set(REQUESTS.values()) <= STEPS.keys()
    count = 0
    for path in (ROOT / "native").glob("*.c"):
        for function in re.findall(
            r"^\w[^;]*?\{$.*?^\}", path.read_text(), re.MULTILINE | re.DOTALL
        ):
            for by, name in re.findall(r'lk_begin\(\s*[^,]+,\s+LK_BY_(\w+),\s+"([^"]+)"', function):
                step = {"name": name, "by": by.lower(), "call": ""}
                is_exec = "run_exec(" in function
                shown = STEPS[names_in(step_code(step, is_lab=True, is_exec=is_exec))[0]]
                # It is the function that times the step, or one that this function calls.
                assert re.search(rf"\b{shown.function}\(", function), name
                count += 1
    assert count > 30


def test_a_mount_an_exec_and_another_engine_have_their_own_functions():
    def main_step(name, by, call="", *, is_lab=True, is_exec=False):
        step = {"name": name, "by": by, "call": call}
        return STEPS[names_in(step_code(step, is_lab=is_lab, is_exec=is_exec))[0]].function

    assert main_step("mount /data", "child", "open_tree(OPEN_TREE_CLONE)") == "bind_mount"
    assert main_step("mount /proc", "child", 'fsopen("proc")') == "new_mount"
    assert main_step("prepare", "daemon", is_exec=True) == "Execs._start_process"
    assert main_step("create the container", "client") == "ContainerCreator.create"
    assert main_step("create the container", "client", is_lab=False) == "EngineApi._send"


def test_raft_messages_have_their_handlers():
    handlers = {kind.__name__: handler.__name__ for kind, handler in raft_node._HANDLERS.items()}
    assert {kind: STEPS[name].function for kind, name in RECEIVERS.items()} == handlers
    assert SENDERS.keys() == handlers.keys()
    assert set(names_in(SENDERS.items()) + names_in(TOUR_CODE.items())) <= set(RAFT_STEPS)
    kinds = re.findall(r'_Step\(\s*"([\w-]+)"', Path(tour.__file__).read_text())
    assert {*kinds, "no-quorum", "higher-term"} == TOUR_CODE.keys()


def test_the_events_of_an_election_name_what_ran():
    piece = recorded(play("election", 3, 1))
    events = with_narration(piece, TraceNarrator(piece["meta"]))["events"]
    for event in events:
        assert set(event["code"]) <= set(RAFT_STEPS)
        assert event["code"] or event["kind"] not in ("tick", "send", "deliver", "write", "boot")
    won = next(event for event in events if event["state"].get("role") == "leader")
    assert won["code"] == ["vote-reply", "tally", "leader"]
    voted = next(e for e in events if e["state"].get("vote") not in (None, 0, e["node"]))
    assert voted["code"][0] == "vote"


def test_the_scheduler_plugins_have_their_functions():
    shown = {plugin: STEPS[name].function for plugin, name in FILTER_CODE.items()}
    actual = {plugin.name: plugin.refuses.__name__ for plugin in FILTERS}
    # The plugins for Pod affinity only call these methods.
    assert shown == actual | {"PodAffinity": "AffinityState.filter_reasons"}
    shown = {plugin: STEPS[name].function for plugin, name in SCORE_CODE.items()}
    actual = {plugin.name: plugin.of.__name__ for plugin in SCORES}
    assert shown == actual | {"InterPodAffinity": "AffinityState.score"}


def test_an_overlay_has_code_at_every_step_unless_the_learner_has_built_it():
    assert set(OVERLAY_STEPS) <= STEPS.keys()
    for step in overlay_state(CAPTURE)["journey"]["steps"]:
        assert names_in(step["code"])
        assert set(names_in(step["code"])) <= set(OVERLAY_STEPS)
    custom = {
        **CAPTURE,
        "tables": [table | {"is_custom": True, "bridge": "br0"} for table in CAPTURE["tables"]],
    }
    assert not any(step["code"] for step in overlay_state(custom)["journey"]["steps"])


def test_every_phase_of_a_rollout_has_code():
    updater = (ROOT / "labkit/cluster/swarm/updater.py").read_text()
    phases = set(re.findall(r'(?:"State": |_set_update_status\(plan, )"(\w+)"', updater))
    assert len(phases) == 6
    for kind, kind_phases in (("service", phases), ("deployment", ["rolling out"])):
        for phase in kind_phases:
            names = names_in(rollout_code({"phases": [{"phase": phase}]}))
            assert names
            assert set(names) <= set(ROLLOUT_STEPS[kind]) <= STEPS.keys()


@pytest.mark.parametrize(("cluster", "has_code"), [({}, True), ({"upstream": {}}, False)])
def test_a_rollout_by_the_upstream_controller_shows_none_of_ours(cluster, has_code):
    load = {**LOAD, "service": "deployment/web"}
    client = FakeLab({"/v1/kube": cluster, "/v1/loads/1": load}).lab_client()
    view = RolloutView(client, "1")
    assert ("rolling-update" in view.listings) == has_code
    view.close()

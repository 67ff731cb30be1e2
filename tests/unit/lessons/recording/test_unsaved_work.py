"""The comparison of an exercise's history with its notebook."""

from __future__ import annotations

import json
from dataclasses import asdict

import pytest

from labkit.client.ownership.record import OwnershipEntry
from labkit.grading.submissions.given_cells import restore_given_cells
from labkit.lessons.recording.incident_restarts import KIND, Restart
from labkit.lessons.recording.unsaved_work import SavedNotebook, current_cells, find_unsaved
from labkit.records.course.notebook_file import parse_notebook

CREATE, CONNECT = "%docker network create front", "%docker network connect front web"


def ran(number, source, *commands, request="POST /networks", target="front", **effect):
    """Return the entries of one run of a cell, whose commands changed the network `front`."""
    step = str(number)
    run = {"source": source, "at": number, "deleted": []}
    requests = [{"command": command, "request": request} for command in commands]
    return [
        OwnershipEntry("", step, "run", "", f"cell-{number}", "n.ipynb", run),
        *(OwnershipEntry("", step, "request", "", "", target, request) for request in requests),
        OwnershipEntry("", step, "effect", "", "", "", {"names": {"f00": ["front"]}, **effect}),
    ]


def unsaved(history, *cells):
    by_id = {f"saved-{n}": cell for n, cell in enumerate(cells)}
    saved = SavedNotebook("n.ipynb", 100, by_id)
    return [work.code or work.reason for work in find_unsaved(history, saved, {"f00"})]


def test_the_order_matters_only_for_cells_that_use_the_same_object():
    history = [*ran(1, CREATE, CREATE), *ran(2, "x = 1"), *ran(3, CONNECT, CONNECT)]
    assert unsaved(history, "x = 1", CREATE, CONNECT) == []
    (warning,) = unsaved(history, CONNECT, CREATE, "x = 1")
    assert warning.startswith(f"the cell `{CREATE}` ran before `{CONNECT}` but stands below it")


def test_two_changes_keep_their_order_also_when_the_requests_carry_an_id():
    first, second = (f"%docker service update --image front:{n} front" for n in (2, 3))
    history = [*ran(1, first, first, target="f00"), *ran(2, second, second, target="f00")]
    assert unsaved(history, first, second) == []
    (warning,) = unsaved(history, second, first)
    assert "both use front" in warning


def test_the_order_matters_also_for_a_cell_that_was_edited_after_its_run():
    history = [*ran(1, CREATE, CREATE), *ran(2, f"{CONNECT}\n%docker ps", CONNECT)]
    assert unsaved(history, CREATE, CONNECT) == []
    (warning,) = unsaved(history, CONNECT, CREATE)
    assert "both use front" in warning


def test_the_removal_of_a_first_attempt_must_not_stand_below_the_corrected_cell():
    remove, corrected = "%docker network rm front", f"{CREATE} --internal"
    first = {"01d": ["front"]}
    history = [
        *ran(1, CREATE, CREATE, names=first, created={"01d": "network front"}),
        *ran(2, remove, remove, request="DELETE /networks/front", names=first),
        *ran(3, corrected, corrected, created={"f00": "network front"}),
    ]
    (warning,) = unsaved(history, corrected, remove, "%check")
    assert warning.startswith(f"the cell `{remove}` ran before `{corrected}` but stands below it")
    assert unsaved(history, remove, corrected, "%check") == []
    assert unsaved(history, corrected, "%check", remove) == []
    assert unsaved(history, corrected, "%check") == []


def test_a_command_that_was_commented_out_is_missing():
    assert unsaved(ran(1, CREATE, CREATE), f"# {CREATE}") == [CREATE]
    assert unsaved(ran(1, f"# a note\n{CREATE}", CREATE), CREATE) == []


def test_an_edit_of_a_file_is_lost_while_a_cell_writes_that_file():
    export = "%kubectl get service web -o yaml > web.yaml"
    history = [*ran(1, export, files=["web.yaml"]), *pause(files=["web.yaml"])]
    (warning,) = unsaved(history, export)
    assert warning.startswith("web.yaml was edited after the cell `%kubectl get")
    assert unsaved(history, f"# {export}") == []
    assert unsaved([*history, *ran(2, export, files=["web.yaml"])], export) == []


def test_an_edit_of_an_incidents_file_is_not_lost():
    build, files = "%lab drill incident routine --seed {seed}", ["drill-shop1/compose.yaml"]
    assert unsaved([*ran(1, build, files=files), *pause(files=files)], build) == []
    again = f"{build} --again"
    assert unsaved([*ran(1, again, files=files), *pause(files=files)], build, again) == []


def test_a_later_compose_cell_replaces_a_deleted_one_only_for_the_same_project():
    def run_up(number, project, image):
        source = f"%%compose up -d\nname: {project}\nservices: {{web: {{image: {image}}}}}"
        return source, ran(number, source, "%compose up -d", target=f"{project}-web-1")

    deleted, history = run_up(1, "shop", "busybox")
    corrected, correction = run_up(2, "shop", "nginx")
    other, other_run = run_up(2, "wiki", "nginx")
    assert unsaved([*history, *correction], corrected) == []
    assert unsaved([*history, *other_run], other) == [deleted]


def test_a_manifest_is_not_missing_after_another_was_added_to_its_cell():
    apply = "%kubectl apply -f -"
    first, both = f"%{apply}\nname: front", f"%{apply}\nname: claim\n---\nname: front"
    assert unsaved([*ran(1, first, apply), *ran(2, both, apply, target="claim")], both) == []


def test_an_answer_that_became_markdown_runs_as_code_and_is_named():
    def notebook(kind, source):
        metadata = {"nbgrader": {"grade_id": "level-1", "solution": True}}
        cell = {"cell_type": kind, "source": source, "metadata": metadata}
        return parse_notebook(json.dumps({"cells": [cell]}).encode())

    restored, edits = restore_given_cells(notebook("markdown", CREATE), [notebook("code", "")])
    assert [cell.source for cell in restored.code] == [CREATE]
    assert "'level-1' is no longer a code cell" in edits[0]


def test_cells_that_ran_since_the_notebook_was_saved_count_as_its_cells():
    def run(at, cell_id, deleted=(), name="n.ipynb"):
        detail = {"source": f"run at {at}", "at": at, "deleted": deleted}
        return OwnershipEntry("", str(at), "run", "", cell_id, name, detail)

    history = [run(99, "a"), run(101, "new", deleted=["b"]), run(102, "c", name="other.ipynb")]
    saved = SavedNotebook("n.ipynb", 100, {"a": "saved", "b": "saved"})
    assert current_cells(history, saved) == {"a": "saved", "new": "run at 101"}


def pause(*requests, **effect):
    """Return the entries of the time between two cells."""
    details = [{"command": "", "request": "POST /networks", **request} for request in requests]
    return [
        *(OwnershipEntry("", "", "request", "", "", "front", detail) for detail in details),
        OwnershipEntry("", "pause", "effect", "", "", "", {"names": {"f00": ["front"]}, **effect}),
    ]


@pytest.mark.parametrize(
    ("history", "warning"),
    [
        (pause({"command": CREATE}), CREATE),
        (pause({}), "another notebook or program sent the request POST /networks"),
        (
            pause({"command": "%docker exec -it web sh", "is_interactive": True}),
            "what you typed in this terminal is in no cell (%docker exec -it web sh)",
        ),
        (
            pause(created={"f00": "network front"}),
            "network front was created between two cells, by no cell",
        ),
    ],
    ids=["terminal", "another-program", "container-terminal", "unrecorded"],
)
def test_work_outside_the_notebook_is_named(history, warning):
    assert unsaved(history, "%docker ps") == [warning]


def test_only_the_lasting_command_of_a_deleted_cell_is_offered():
    assert unsaved(ran(1, f"%docker ps\n{CREATE}", CREATE), "x = 1") == [CREATE]


def test_a_command_on_an_object_that_is_gone_counts_only_if_it_could_write_to_a_volume():
    def history(request, *volumes):
        return ran(1, CONNECT, CONNECT, request=request, names={"gone": ["front", *volumes]})

    assert unsaved(history("POST /containers/front/exec")) == []
    assert unsaved(history("POST /containers/front/stop", "data")) == []
    assert unsaved(history("POST /containers/front/exec", "data")) == [CONNECT]


def test_a_deleted_removal_counts_only_if_the_replay_creates_the_object():
    remove, names = "%docker network rm front", {"gone": ["front"]}
    creation = ran(1, CREATE, CREATE, names=names, created={"gone": "network front"})
    removal = ran(2, remove, remove, request="DELETE /networks/front", names=names)
    assert unsaved([*pause(names={}), *creation, *removal], CREATE) == [remove]
    assert unsaved([*pause(names=names), *removal], "%docker ps") == []


def test_a_deleted_cell_counts_if_another_client_in_it_created_an_object():
    source = "client.networks.create('front')"
    assert unsaved(ran(1, source, created={"f00": "network front"}), "x = 1") == [source]


def test_a_deleted_answer_counts_unless_another_cell_gives_it():
    source = "answer('pid', 1)"
    history = ran(1, source, answers=["pid"])
    assert unsaved(history, "x = 1") == [source]
    assert unsaved(history, 'answer("pid", 2 - 1)') == []


@pytest.mark.parametrize("source", ["%check --level 3", "%lab drill incident volumes --again"])
def test_the_removal_of_what_a_button_has_rebuilt_counts(source):
    remove, names = "%docker network rm front", {"gone": ["front"]}
    run, effect = ran(1, source, names=names, created={"gone": "network front"})
    restart = Restart("volumes", "shop7", [], "", {}, run=run.step)
    events = (
        [OwnershipEntry.event("", "restart", KIND, asdict(restart))] if "again" in source else []
    )
    removal = ran(2, remove, remove, request="DELETE /networks/front", names=names)
    assert unsaved([*pause(names={}), run, *events, effect, *removal], "%docker ps") == [remove]

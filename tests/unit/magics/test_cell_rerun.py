"""A chapter's cell can run twice: its own container makes room, every other name stays taken."""

import pytest
from IPython.utils.capture import capture_output

from labkit.base.errors import Conflict
from labkit.notebook.common.cell_rerun import CELL_LABEL, begin_step
from labkit.notebook.magics.session import LabelledClient


class Engine:
    """Containers by name, and the refusal of a name that is taken."""

    def __init__(self):
        self.made = {}

    def request(self, method, path, json=None, query=None):
        name = path.split("/")[2]
        if method == "POST":
            if query["name"] in self.made:
                raise Conflict(f"The container name {query['name']} is already in use")
            self.made[query["name"]] = json
        elif method == "DELETE":
            del self.made[name]
        else:
            self.answer = {"Config": self.made[name]}
            return self
        return None

    def json(self):
        return self.answer


@pytest.fixture
def engine():
    yield Engine()
    begin_step(None)


def run(engine, command):
    client = LabelledClient(engine, lambda: {"labkit.chapter": "02"})
    body = {"Cmd": [command], "Labels": None}
    with capture_output() as captured:
        client.request("POST", "/containers/create", query={"name": "web"}, json=body)
    return captured.stdout + "".join(str(one.data["text/plain"]) for one in captured.outputs)


def test_a_cell_that_runs_again_makes_its_container_anew_and_says_so(engine):
    begin_step("02-a")
    assert run(engine, "first") == ""
    assert engine.made["web"]["Labels"]["labkit.chapter"] == "02"
    begin_step("02-a")
    assert "replaced the container" in run(engine, "second")
    assert engine.made["web"]["Cmd"] == ["second"]


@pytest.mark.parametrize("step", ["02-b", None])
def test_a_name_that_another_cell_took_stays_taken(engine, step):
    begin_step("02-a")
    run(engine, "first")
    begin_step(step)
    with pytest.raises(Conflict):
        run(engine, "second")


def test_a_name_is_given_once_within_one_run(engine):
    begin_step("02-a")
    run(engine, "first")
    with pytest.raises(Conflict):
        run(engine, "second")


def test_restoring_leaves_alone_what_is_there(engine):
    begin_step("02-a")
    run(engine, "first")
    begin_step("02-a", renews=False)
    with pytest.raises(Conflict):
        run(engine, "second")
    del engine.made["web"]
    run(engine, "restored")
    assert engine.made["web"]["Labels"][CELL_LABEL] == "02-a/"
    begin_step("02-a")
    run(engine, "again")
    assert engine.made["web"]["Cmd"] == ["again"]

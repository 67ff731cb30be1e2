"""Views, checks and chapters follow the selected engine and cluster, and never the lab instead."""

import io
import json
import os
import tarfile

import pytest

from labkit.base.errors import Conflict
from labkit.base.lab.paths import LabPaths
from labkit.client import ApiError, Client
from labkit.client.kubeconfig import KubeContext
from labkit.client.ownership import record
from labkit.client.selection import Selection
from labkit.client.targets.selection import NeedsLab
from labkit.client.targets.views import view_source
from labkit.client.targets.workload_history import WorkloadWatcher
from labkit.grading.handin.instant import local_world
from labkit.lessons.checks.state.errors import NotGradableHere
from labkit.views import VIEWS, render_static
from labkit.views.apply.picture import apply_state
from labkit.views.apply.state import steps_of
from labkit.views.objects.state import moments
from tests.support.acting import acting_for
from tests.support.fake_lab import FakeLab, Response
from tests.support.learners.writes import restore_all

OURS = {"labkit.chapter": "07"}


@pytest.fixture
def engine(tmp_path, short_tmp, monkeypatch):
    """Yield an engine outside the lab, selected with DOCKER_HOST."""
    for name in [name for name in os.environ if name.startswith(("DOCKER_", "KUBECONFIG"))]:
        monkeypatch.delenv(name)
    monkeypatch.delenv("LABKIT_CHAPTER", raising=False)
    monkeypatch.setenv("LABKIT_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("LABKIT_RUN", str(short_tmp / "run"))
    fake = FakeLab()
    with fake.serving(short_tmp / "other.sock") as address:
        monkeypatch.setenv("DOCKER_HOST", address)
        yield fake


def no_lab():
    raise AssertionError("the lab was used")


def text_of(name, *args):
    source = view_source(name, args, no_lab, Selection.from_environment())
    return source.note + render_static(name, source.client, source.words)[1]


def test_no_view_reads_the_lab_for_other_targets(engine, tmp_path, monkeypatch):
    config = {
        "current-context": "far",
        "contexts": [{"name": "far", "context": {"cluster": "far"}}],
        "clusters": [{"name": "far", "cluster": {"server": "http://far.test"}}],
    }
    (tmp_path / "config").write_text(json.dumps(config))
    monkeypatch.setenv("KUBECONFIG", str(tmp_path / "config"))
    for name in VIEWS:
        try:
            sentence = view_source(name, [], no_lab, Selection.from_environment()).note
        except NeedsLab as error:
            sentence = error.message
        assert "other.sock (DOCKER_HOST)" in sentence or "far.test (context far)" in sentence


def test_a_lab_node_keeps_the_views_of_the_whole_lab(engine, short_tmp, monkeypatch):
    monkeypatch.setenv("DOCKER_HOST", f"unix://{short_tmp}/run/nodes/alpha/docker.sock")
    assert view_source("cluster", [], lambda: "lab", Selection.from_environment()) == (
        "lab",
        ["alpha"],
        "",
    )
    assert view_source("overlay", [], lambda: "lab", Selection.from_environment()).client == "lab"
    assert "node alpha" in view_source("lifecycle", [], no_lab, Selection.from_environment()).note


def test_the_lifecycle_and_checks_read_the_engines_events(engine):
    listed = {"Id": "c1", "Names": ["/far"], "Image": "x", "State": "paused", "Status": "Up"}
    events = [
        {"Type": "container", "Action": action, "Actor": {"ID": "c1"}, "timeNano": at * 10**9}
        for at, action in enumerate(("create", "start", "exec_die", "pause"), start=1)
    ]
    engine.on("GET", "/containers/json", [listed])
    engine.on("GET", "/info", {"SystemTime": "2020-01-01T00:00:00.123456789Z"})
    engine.on("GET", "/events", Response(lines=events))
    assert "far" in text_of("lifecycle")
    assert engine.requests[-1].params["until"] == ["1577836800.123456"]  # the engine's clock
    data = view_source("lifecycle", [], no_lab, Selection.from_environment()).client.json(
        "GET", "/v1/views/lifecycle"
    )
    states = [change["state"] for change in data["containers"][0]["history"]]
    assert states == ["created", "running", "paused"]
    world = local_world("02-running-containers", selection=Selection.from_environment())
    assert "other.sock" in world.target
    with pytest.raises(NotGradableHere, match="another engine"):
        world.namespaces()


def tar_of(files):
    buffer = io.BytesIO()
    with tarfile.open(fileobj=buffer, mode="w") as archive:
        for name, content in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return buffer.getvalue()


def test_layers_come_from_the_saved_image(engine):
    config = {"rootfs": {"diff_ids": ["sha256:" + digit * 64 for digit in "12"]}}
    saved = {
        "one": tar_of({"data/film": b"x" * 900, "etc/old": b"12", "motd": b"a"}),
        "two": tar_of({"data/.wh.film": b"", "etc/.wh..wh..opq": b"", "etc/new": b"", "motd": b""}),
        "config": json.dumps(config).encode(),
        "manifest.json": json.dumps([{"Config": "config", "Layers": ["one", "two"]}]).encode(),
    }
    engine.on("GET", "/(containers/film|images/(cut|twin))/json", Response(404))
    engine.on("GET", "/images/film/json", {"Id": "i", "Size": 1, "RepoTags": [], "RepoDigests": []})
    engine.on("GET", "/images/i/get", Response(body=tar_of(saved)))
    query = {"of": "film", "path": ["/data", "/etc"]}
    data = view_source("layers", [], no_lab, Selection.from_environment()).client.json(
        "GET", "/v1/views/layers", query=query
    )
    top = data["layers"][1]
    assert (top["added"], top["replaced"], top["deleted"], top["wasted"]) == (1, 2, 1, 903)
    names = {
        entry["name"]: (entry["layer"], entry["deleted_by"])
        for listing in data["folders"].values()
        for entry in listing["entries"]
    }
    assert names == {"film": (0, 2), "old": (0, 2), "new": (2, 0)}
    assert "903B wasted" in text_of("layers", "film")
    engine.on("GET", "/images/i/json", {"Id": "i", "Size": 1, "RepoTags": [], "RepoDigests": []})
    for name in ("cut", "twin"):
        details = {"Id": name, "Name": f"/{name}", "Image": "i", "State": {"Status": "running"}}
        engine.on("GET", f"/containers/{name}/json", details | {"Mounts": [], "HostConfig": {}})
        engine.on("GET", f"/containers/{name}/changes", [])
    assert "A container adds only a writable layer" in text_of("layers", "cut", "twin")


@pytest.fixture
def chapter(engine, monkeypatch):
    """Yield a client in chapter 07; the engine has the objects `ours` and `theirs` of each kind."""
    monkeypatch.setenv("LABKIT_CHAPTER", "07")
    engine.on("GET", "/images/new:latest/json", Response(404))
    for method in ("POST", "PUT", "DELETE"):
        engine.on(method, "/.*", {})
    engine.on("POST", "/containers/create", {"Id": "ours"})
    engine.on("GET", "/info", {"ID": "far"})
    engine.on("GET", "/(images|containers)/json", [])
    for name in ("ours", "theirs"):  # both have the chapter's label, which decides nothing
        details = {"Id": name, "Name": name, "Labels": {**OURS, "labkit.id": name}}
        engine.on("GET", f"/(volumes|networks)/{name}", details)
        engine.on("GET", f"/(containers|images)/{name}(:1|:latest)?/json", details)
    kinds = ("container", "volume", "network", "image")
    record.add(
        *(
            record.OwnershipEntry("chapter:07", "", k, "", "ours", "", {"engine": "far"})
            for k in kinds
        ),
        paths=LabPaths.from_environment(),
    )
    client = Client.selected(Selection.from_environment())
    yield client
    client.close()


@pytest.mark.parametrize(
    "request_text",
    [
        '["DELETE", "/containers/NAME", {}, null]',
        '["DELETE", "/images/NAME:1", {}, null]',
        '["POST", "/containers/NAME/exec", {}, {}]',
        '["PUT", "/containers/NAME/archive", {}, null]',
        '["POST", "/networks/NAME/connect", {}, {"Container": "ours"}]',
        '["POST", "/networks/bridge/disconnect", {}, {"Container": "NAME"}]',
        '["POST", "/images/ours/tag", {"repo": "NAME", "tag": "1"}, null]',
        '["POST", "/images/create", {"fromImage": "NAME", "tag": "1"}, null]',
        '["POST", "/build", {"t": ["new", "NAME"]}, null]',
        '["POST", "/commit", {"container": "ours", "repo": "NAME"}, null]',
        '["POST", "/containers/create", {}, {"Image": "x", "HostConfig": {"Binds": ["NAME:/a"]}}]',
        '["POST", "/containers/create", {}, {"Image": "x", "HostConfig": {"NetworkMode": "NAME"}}]',
    ],
)
def test_a_chapter_changes_only_its_own_objects(engine, chapter, request_text):
    method, path, query, body = json.loads(request_text.replace("NAME", "theirs"))
    with pytest.raises(ApiError, match="chapter 07 did not create it"):
        chapter.json(method, path, body, query=query)
    assert {request.method for request in engine.requests} <= {"GET", "HEAD"}
    method, path, query, body = json.loads(request_text.replace("NAME", "ours"))
    chapter.json(method, path, body, query=query)
    assert method in {request.method for request in engine.requests}


def test_a_chapter_deletes_only_its_own_volume_and_only_after_saving_it(
    engine, chapter, tmp_path, monkeypatch
):
    monkeypatch.chdir(tmp_path)
    with pytest.raises(ApiError, match="chapter 07 did not create it"):
        chapter.json("DELETE", "/volumes/theirs")
    with pytest.raises(Conflict, match="cannot be moved to the trash"):
        chapter.json("DELETE", "/volumes/ours")
    assert {request.method for request in engine.requests} <= {"GET", "HEAD"}
    archive = tar_of({"order": b"bread"})
    engine.on("GET", "/images/json", [{"Id": "any"}])
    engine.on("POST", "/containers/create", {"Id": "reader"})
    engine.on("GET", "/containers/reader/archive", Response(body=archive))
    with acting_for("chapter:07"):
        chapter.json("DELETE", "/volumes/ours")
    deleted = [request.path for request in engine.requests if request.method == "DELETE"]
    assert deleted == ["/containers/reader", "/volumes/ours"]
    restore_all()
    assert (tmp_path / "ours.tar").read_bytes() == archive


def test_a_chapter_prunes_only_what_it_recorded_and_leaves_the_swarm_alone(engine, chapter):
    engine.on("GET", "/containers/json", [{"Id": n, "Labels": OURS} for n in ("ours", "theirs")])
    assert chapter.json("POST", "/containers/prune")["ContainersDeleted"] == ["ours"]
    assert [request.method for request in engine.requests if request.method[0] in "PD"] == [
        "DELETE"
    ]
    with pytest.raises(ApiError, match="may not send POST /swarm/leave"):
        chapter.json("POST", "/swarm/leave")


def deployment(name, version, replicas, manager="kubectl-create"):
    managed = [{"manager": manager, "time": f"2020-01-01T00:00:{version}Z"}]
    metadata = {"name": name, "namespace": "shop", "uid": name, "managedFields": managed}
    return {
        "metadata": {**metadata, "resourceVersion": str(version)},
        "spec": {"replicas": replicas},
    }


class WatchCache:
    """An API server that retains the changes to Deployments after version 20."""

    context = KubeContext("https://far.test", "shop")
    events = (("ADDED", deployment("web", 21, 1)), ("MODIFIED", deployment("web", 22, 3, "helm")))

    def get(self, path):
        is_listed = path == "/apis/apps/v1/namespaces/shop/deployments"
        items = [deployment("old", 10, 1), self.events[-1][1]] if is_listed else []
        return {"metadata": {"resourceVersion": "30"}, "items": items}

    def watch(self, path, query):
        if query["resourceVersion"] < 20:
            yield {"type": "ERROR", "object": {"message": "too old resource version: 1 (20)"}}
        elif path.endswith("/deployments") and query["resourceVersion"] == 20:
            yield from ({"type": kind, "object": value} for kind, value in self.events)


def test_a_workloads_history_is_replayed_from_the_watch_cache():
    watcher = WorkloadWatcher(WatchCache())
    assert [moment.say for moment in moments(watcher({}))] == [
        "kubectl create created Deployment web.",
        "helm scaled Deployment web from 1 to 3.",
    ]
    old = watcher({"word": "old"})
    assert ([record["uid"] for record in old["first"]], old["changes"]) == (["old"], [])


def test_the_apply_view_draws_no_store_for_another_cluster():
    past = WorkloadWatcher(WatchCache())({})
    assert [step.lane for step in steps_of(past)] == ["API server"]
    assert apply_state(past)["frames"]

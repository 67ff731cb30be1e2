"""What `load --disturb` and `--release` decide before they change anything."""

import pytest

from labkit.base.errors import LabkitError
from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.client.targets.disturbances.absence import outage_seconds
from labkit.client.targets.disturbances.container_copy import definition_of, with_image
from labkit.client.targets.disturbances.journal import DisturbanceJournal, Origin, origins_in
from labkit.client.targets.disturbances.kube_objects import inverse_patch
from labkit.client.targets.disturbances.probes import health_tolerance_s, pod_tolerance_s
from labkit.client.targets.disturbances.run import Course
from labkit.commands.lab.release_flag import parse_release
from labkit.commands.surface import BufferSurface

OLD = ["crash", "delete", "scale", "node", "drain", "rollout"]


def test_only_a_dependency_is_taken_away():
    def steps(names, aims):
        return Course(disturbances=names).steps("web", aims)

    assert steps(["all"], ["web"]) == [("web", name) for name in OLD]
    assert steps(["all"], ["db"]) == [("db", name) for name in (*OLD, "outage", "hang")]
    assert steps(["outage", "crash"], ["web", "db"]) == [
        ("web", "crash"),
        ("db", "crash"),
        ("db", "outage"),
    ]
    assert steps(["outage"], ["web"]) == [("web", "outage")]  # it is reported as skipped


def pod(**probes):
    status = {"name": "a", "state": {"running": {"startedAt": "1970-01-01T00:01:40Z"}}}
    return {
        "spec": {"containers": [{"name": "a", **probes}]},
        "status": {"containerStatuses": [status]},
    }


@pytest.mark.parametrize(
    ("probes", "seconds"),
    [
        ({}, 0),
        ({"startupProbe": {"failureThreshold": 60}}, 0),
        ({"livenessProbe": {"exec": {}}, "readinessProbe": {"periodSeconds": 1}}, 31),
        ({"readinessProbe": {"periodSeconds": 1, "timeoutSeconds": 5}}, 20),
        ({"livenessProbe": {"initialDelaySeconds": 60, "failureThreshold": 1}}, 61),
    ],
)
def test_an_outage_outlasts_the_slowest_probe(probes, seconds):
    assert pod_tolerance_s(pod(**probes), now=110) == seconds
    assert outage_seconds(seconds)[0] > seconds


def test_a_health_check_is_read_with_dockers_defaults():
    assert health_tolerance_s({"Test": ["CMD", "true"], "Interval": 0}) == 180
    assert health_tolerance_s({"Interval": 2e9, "Timeout": 1e9, "Retries": 5}) == 15
    assert health_tolerance_s({"Test": ["NONE"]}) == health_tolerance_s(None) == 0


def test_an_outage_says_if_it_is_too_short():
    assert outage_seconds(900) == (300, "too short for the probes, which tolerate 900 s")


def test_undoing_keeps_what_was_changed_since():
    before = {"spec": {"image": "1", "size": 1, "old": "x"}}
    after = {"spec": {"image": "2", "size": 2, "env": {"a": "1"}}}
    assert merge_patched(after, inverse_patch(before, after, after)) == before
    live = merge_patched(after, {"spec": {"size": 5, "env": {"mine": "1"}}})
    assert merge_patched(live, inverse_patch(before, after, live)) == {
        "spec": {"image": "1", "size": 5, "old": "x", "env": {"mine": "1"}}
    }


def test_a_new_image_brings_its_own_defaults_and_keeps_the_services_settings():
    defaults = {"Cmd": ["v1"], "User": "a", "Env": ["VERSION=1"], "Labels": {"version": "1"}}
    body = {
        **defaults,
        "User": "b",
        "Env": ["VERSION=1", "DB=db"],
        "Labels": {"version": "1", "x": "y"},
    }
    new = with_image(body, defaults, "shop:2", "sha256:2")
    assert (new["Env"], new["User"], new["Labels"]) == (["DB=db"], "b", {"x": "y"})
    assert "Cmd" not in new
    assert with_image({**body, "Entrypoint": ["own"]}, defaults, "shop:2", "")["Cmd"] == ["v1"]


@pytest.mark.parametrize(("keeps", "sources"), [(True, ["a" * 64]), (False, [])])
def test_a_release_keeps_an_anonymous_volume_and_a_deletion_does_not(keeps, sources):
    container = {
        "Id": "0" * 64,
        "Config": {"Hostname": "h"},
        "HostConfig": {},
        "Mounts": [{"Destination": "/data", "Name": "a" * 64}],
        "NetworkSettings": {"Networks": {}},
    }
    mounts = definition_of(container, keeps_volumes=keeps)["HostConfig"]["Mounts"]
    assert [mount["Source"] for mount in mounts] == sources


@pytest.fixture
def release(lab_paths, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: migrate}\n"
    for name, text in {
        "old/job.yaml": job,
        "new/job.yml": job,
        "chart/Chart.yaml": "",
        "empty/a.txt": "",
        "bad/a.yaml": "kind: Job",
    }.items():
        (tmp_path / name).parent.mkdir()
        (tmp_path / name).write_text(text, "utf-16" if name.startswith("new") else "utf-8")
    return lambda *values: parse_release(values, lab_paths, BufferSurface())


def test_an_image_replaces_only_those_of_its_repository(release):
    first, second = release("shop:1,registry.test:5000/shop:2")
    assert second.image_for("docker.io/library/shop:1") == "registry.test:5000/shop:2"
    assert first.image_for("registry.test:5000/shop:2") == "shop:1"
    assert first.image_for(f"shop:1@sha256:{'0' * 64}") == second.image_for("postgres:1") == ""


def test_only_the_second_versions_jobs_run(release):
    first, second = release("old,new", "shop:2")
    assert (len(first.objects), len(second.objects), second.label) == (0, 1, "new and shop:2")
    assert release("new")[0] is None


@pytest.mark.parametrize("name", ["kustomization.yaml", "kustomization.yml", "Kustomization"])
def test_a_kustomization_is_built_under_each_of_its_names(release, tmp_path, monkeypatch, name):
    built = b"kind: Deployment\nmetadata: {name: built}"
    monkeypatch.setattr("labkit.commands.lab.release_flag.build", lambda *_, **__: built)
    (tmp_path / "new" / name).write_text("resources: [job.yml]")
    assert [obj["metadata"]["name"] for obj in release("new")[1].objects] == ["built"]


@pytest.mark.parametrize(
    "value",
    ["", "a:1,a:2,a:3", "a:1,", "a:1,a:1", "shop", "old,a:1", "chart", "empty", "bad", "A B:1"],
)
def test_a_wrong_version_is_refused(release, value):
    with pytest.raises(LabkitError):
        release(value)


def test_the_labs_start_finds_only_the_labs_own_journals(lab_paths):
    origin = Origin("deployment/web", "default", "kube-1")
    for cluster in ("kubernetes", "https://elsewhere.test", "damaged"):
        with DisturbanceJournal(cluster, lab_paths) as journal:
            journal.origin = origin if cluster == "kubernetes" else None
            journal.add("field", "the replicas")
    journal.path.write_text("[{")
    assert origins_in(lab_paths) == [origin]

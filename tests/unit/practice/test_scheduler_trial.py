"""The judge of a controller's status, on an API server that only stores objects."""

from copy import deepcopy
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace

import pytest

from labkit.base.kubeapi.merge_patch import merge_patched
from labkit.client.controller.api import collection_path
from labkit.controller import RESOURCE, KubeError
from labkit.practice.scheduler.program import SchedulerMistake
from labkit.practice.scheduler.scenarios import NAMESPACES, PRIORITIES, SCENARIOS
from labkit.practice.scheduler.trial import SchedulerTrial
from labkit.records.course.notebook_file import read_notebook

ROOT = Path(__file__).parents[3]
SOLUTION = read_notebook(ROOT / "exercises/build-scheduler/solution.ipynb")
MODEL = SOLUTION.by_grade_id("file").source.partition("\n")[2]
OTHERS = {
    p.stem: p.read_text() for p in (ROOT / "tests/course/exercises/build_scheduler").glob("*.py")
}
SOLUTIONS = {"model": MODEL, **OTHERS}


class FakeCluster:
    namespaces = NAMESPACES

    def __init__(self):
        self.api, self.objects, self.revision = self, {}, 0

    def load(self, scenario):
        for number, node in enumerate(scenario.nodes, 1):
            named = merge_patched(node, {"metadata": {"name": f"node-{number}"}})
            self.objects[f"/api/v1/nodes/node-{number}"] = named
        for resource, objects in (("pods", scenario.pods), (RESOURCE, scenario.pod_sets)):
            for obj in objects:
                path = collection_path(resource, obj["metadata"]["namespace"])
                priority = PRIORITIES.get(obj["spec"].get("priorityClassName"))
                self.request(
                    "POST", path, body=merge_patched(obj, {"spec": {"priority": priority}})
                )

    def visible(self, _resource, obj):
        return obj

    def get(self, path):
        if path in self.objects:
            return deepcopy(self.objects[path])
        plural = path.rpartition("/")[2]
        return {"items": [deepcopy(o) for key, o in self.objects.items() if f"/{plural}/" in key]}

    def bind(self, namespace, binding):
        path = f"{collection_path('pods', namespace)}/{binding['metadata']['name']}"
        if path not in self.objects:
            raise KubeError({"reason": "NotFound"}, 404)
        if "nodeName" in self.objects[path]["spec"]:
            raise KubeError({"reason": "Conflict"}, 409)
        return self.request("PATCH", path, body={"spec": {"nodeName": binding["target"]["name"]}})

    def request(self, method, path, _query=None, body=None, **_options):
        path = path.removesuffix("/status")
        if "/binding" in path:
            return self.bind(path.split("/")[4], body)
        if method == "DELETE":
            return self.objects.pop(path), 200
        if method == "POST":
            path += f"/{body['metadata']['name']}"
        elif method == "PATCH":
            body = merge_patched(self.objects[path], body)
        elif body["metadata"] != self.objects[path]["metadata"]:
            raise KubeError({"reason": "Conflict"}, 409)
        self.revision += 1
        namespace = path.split("/")[-3]
        metadata = {"uid": path, "namespace": namespace, "resourceVersion": str(self.revision)}
        self.objects[path] = merge_patched(body, {"metadata": metadata})
        return self.objects[path], 200


def run_controller(source):
    module = {"__name__": __name__}
    exec(source, module)
    program = SimpleNamespace(
        reconcile=lambda *args: list(module["reconcile"](*args)), schedule=lambda _handler: None
    )
    trial = SchedulerTrial(FakeCluster(), program, replace(SCENARIOS[8][0], nodes=[]))
    trial.run()
    return [pod_set["status"]["replicas"] for pod_set in trial.objects(RESOURCE)]


@pytest.mark.parametrize("name", sorted(SOLUTIONS))
def test_a_status_with_the_active_pods_is_accepted(name):
    assert run_controller(SOLUTIONS[name]) == [3, 1, 1]


def test_a_status_with_the_wanted_count_is_rejected():
    with pytest.raises(SchedulerMistake, match=r"of web to 2, but .* in the view is 0"):
        run_controller(MODEL.replace('{"replicas": len(active)}', '{"replicas": replicas}'))

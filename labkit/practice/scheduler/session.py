"""A learner's scheduler and controller at work on the lab's cluster, with a record of each step."""

from __future__ import annotations

import re
import time
from typing import Any

from labkit.base.kubeapi.pods import node_of
from labkit.base.types import JsonDict
from labkit.client.controller.api import collection_path, key_of, send_write
from labkit.controller import NEW, RESOURCE, KubeError, View, Write
from labkit.lessons.checks.state.kube_api import LabKubeApi
from labkit.practice.scheduler.program import ENDLESS, LearnerProgram, SchedulerMistake
from labkit.practice.scheduler.rules import Placement, name_of
from labkit.views.scheduler.placement import PlacementStep

_NAME = r"[a-z0-9][a-z0-9.-]*"
_READ = re.compile(rf"/api/v1/(nodes|(?:namespaces/{_NAME}/)?pods)(/{_NAME})?(\?(?!.*watch=).*)?")
_BIND = re.compile(rf"/api/v1/namespaces/({_NAME})/(?:pods/({_NAME})/binding|bindings)")
_WRITABLE = re.compile(rf"(pods|{re.escape(RESOURCE)})/{_NAME}/{_NAME}")
_IDLE_REQUESTS_MAX = 150
_WRITES_MARGIN = 30


class SchedulerRun:
    """A run on the whole cluster that judges no placement. Its methods raise SchedulerMistake."""

    def __init__(self, api: LabKubeApi, program: LearnerProgram) -> None:
        self.api, self._program = api, program
        self.steps: list[PlacementStep] = []
        self.placement = Placement({}, {})
        self.refusal = ""
        """The API server's message for the last request that it refused."""
        self._attempted: set[str] = set()
        self._idle_requests = 0

    def visible(self, _resource: str, obj: JsonDict) -> JsonDict | None:
        """Return an object as the learner's program sees it, or None to hide it."""
        return obj

    def objects(self, resource: str) -> list[JsonDict]:
        return list(self._read(resource, collection_path(resource))["items"])

    def _read(self, resource: str, path: str) -> Any:
        response = self.api.get(path)
        if "items" not in response:
            return self.visible(resource, response) or response
        items = [self.visible(resource, obj) for obj in response["items"]]
        return {**response, "items": [obj for obj in items if obj]}

    def observe(self, caption: str) -> None:
        """Read the nodes and Pods, and record them as a step."""
        nodes = {name_of(node): node for node in self.objects("nodes")}
        pods = {key_of("pods", pod): pod for pod in self.objects("pods")}
        self.placement = Placement(nodes, pods)
        self.record(caption)

    def record(self, caption: str, pod: str = "", *, is_mistake: bool = False) -> None:
        nodes, pods = self.placement.nodes, self.placement.pods
        self.steps.append(PlacementStep(caption, nodes, pods, pod, is_mistake))

    # -- the scheduler -----------------------------------------------------------------------------

    def run_scheduler(self) -> None:
        """Call `schedule` until it tries to bind no further Pod."""
        count = -1
        while count < len(self._attempted):
            count = len(self._attempted)
            self._program.schedule(self._handle_request)

    def _handle_request(self, method: str, path: str, body: Any) -> Any:
        self._idle_requests += 1
        if self._idle_requests > _IDLE_REQUESTS_MAX:
            message = f"`schedule` sent {_IDLE_REQUESTS_MAX} requests without binding a Pod."
            raise SchedulerMistake(message, ENDLESS)
        if method == "GET" and (match := _READ.fullmatch(path)):
            return self._read(match[1].rpartition("/")[2], path)
        if method == "POST" and (match := _BIND.fullmatch(path)):
            return self.bind(f"pods/{match[1]}/{match[2] or _binding_name(body)}", path, body)
        raise SchedulerMistake(
            f"`schedule` sent {method} {path[:200]}, which this scheduler may not.",
            "It may get `/api/v1/nodes` and `/api/v1/pods`, without a watch, and post to "
            "`/api/v1/namespaces/NAMESPACE/pods/NAME/binding`, with the Pod's namespace and name.",
        )

    def bind(self, key: str, path: str, binding: Any) -> Any:
        """Send a Binding, and record where the Pod is afterwards. Raises KubeError."""
        _, namespace, name = key.split("/", 2)
        self._attempted.add(key)
        try:
            response = self.api.request("POST", path, body=binding)[0]
        except KubeError as error:
            self.refusal = error.said
            self.record(f"The Binding is refused ({error.code}): {error.said}", key)
            raise
        self._idle_requests, self.refusal = 0, ""
        pod = self.api.get(f"{collection_path('pods', namespace)}/{name}")
        self.placement = Placement(self.placement.nodes, {**self.placement.pods, key: pod})
        self.record(f"It binds {name} to {node_of(pod)}.", key)
        return response

    # -- the controller ----------------------------------------------------------------------------

    def run_controller(self) -> None:
        """Call `reconcile` for each PodSet until it returns no writes."""
        for pod_set in self.objects(RESOURCE):
            key = key_of(RESOURCE, pod_set)
            # Each Pod may need one write, and one of the status.
            budget = _WRITES_MARGIN + 2 * (pod_set["spec"]["replicas"] + len(self.placement.pods))
            while writes := self._program.reconcile(self._view(), key, time.time()):
                budget -= len(writes)
                if budget < 0:
                    raise self._endless_writes(writes[0])
                self._apply(writes)

    def _view(self) -> View:
        view = View()
        for resource in (RESOURCE, "pods"):
            for obj in self.objects(resource):
                view.put(key_of(resource, obj), obj, int(obj["metadata"]["resourceVersion"]))
        return view

    def _apply(self, writes: list[Write]) -> None:
        """Send writes up to the first that is refused."""
        actions, self.refusal = [], ""
        for write in writes:
            if not _WRITABLE.fullmatch(write.key):
                hint = "The key of a Pod is `pods/NAMESPACE/NAME`; that of the PodSet is `key`."
                raise SchedulerMistake(f"`reconcile` writes the key {write.key[:200]}.", hint)
            name = write.key.rpartition("/")[2]
            try:
                self.write(write)
            except KubeError as error:
                self.refusal = error.said
                actions.append(f"cannot write {name} ({error.reason})")
                break
            verb = "creates" if write.based_on == NEW else "updates"
            actions.append(f"{'deletes' if write.value is None else verb} {name}")
        caption = f"The controller {', '.join(actions)}."
        if caption != self.steps[-1].caption:
            self.observe(caption)

    def write(self, write: Write) -> None:
        """Send one of the controller's writes. Raises KubeError."""
        send_write(self.api, write)

    def _endless_writes(self, write: Write) -> SchedulerMistake:
        message = f"`reconcile` never stops writing, now to {write.key}."
        if self.refusal:
            hint = (
                "A new Pod needs a name that no Pod in its namespace has, whatever its owner. "
                "An update needs the whole object and its current `.revision`."
            )
            return SchedulerMistake(f"{message}\nThe API server refuses: {self.refusal}", hint)
        if write.based_on == NEW:
            return SchedulerMistake(
                message, "Give each new Pod the owner reference by which you count it."
            )
        return SchedulerMistake(
            message, "Write only what differs. If all is as desired, return `[]`."
        )


def _binding_name(binding: Any) -> str:
    match binding:
        case {"metadata": {"name": str(name)}}:
            return name
    return ""

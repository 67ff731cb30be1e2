"""A learner's program in one scenario, judged by what the API server holds after each request."""

from __future__ import annotations

from collections import deque
from typing import Any

from labkit.base.kubeapi.pods import is_active, node_of
from labkit.base.types import JsonDict
from labkit.client.controller.api import MERGE_PATCH, collection_path, key_of, send_write
from labkit.controller import NEW, RESOURCE, Write
from labkit.practice.scheduler.program import LearnerProgram, SchedulerMistake
from labkit.practice.scheduler.rules import name_of
from labkit.practice.scheduler.scenarios import SchedulerScenario
from labkit.practice.scheduler.session import SchedulerRun
from labkit.practice.scheduler.trial_cluster import TrialCluster

_OWNERSHIP = "A Pod belongs to the PodSet whose `uid` is in its `ownerReferences`, and to no other."


class SchedulerTrial(SchedulerRun):
    """A session that sees only a scenario's objects, and ends at the first mistake."""

    def __init__(
        self, cluster: TrialCluster, program: LearnerProgram, scenario: SchedulerScenario
    ) -> None:
        super().__init__(cluster.api, program)
        self._cluster, self._scenario = cluster, scenario
        self._races = deque(scenario.races)
        self._replicas: dict[str, int] = {}
        """What the user has last asked of each PodSet."""

    def run(self) -> None:
        """Play the scenario. Raises SchedulerMistake."""
        self._cluster.load(self._scenario)
        self.observe("The scenario begins.")
        try:
            if self._scenario.pod_sets:
                self._check_controller()
            if not self._scenario.judges_only_pods:
                self.run_scheduler()
                self.placement.check_complete()
        except SchedulerMistake as mistake:
            if mistake.rule == "waiting" and self.refusal:
                mistake.message += f"\nThe API server refused a Binding: {self.refusal}"
                mistake.hint = "Compare your Binding with that of stage 1."
            mistake.hint = self._scenario.hints.get(mistake.rule, mistake.hint)
            raise

    def visible(self, resource: str, obj: JsonDict) -> JsonDict | None:
        return self._cluster.visible(resource, obj)

    def bind(self, key: str, path: str, binding: Any) -> Any:
        before = self.placement
        before.check_pod(key)
        _, namespace, name = key.split("/")
        if self._next_race() == "bind":
            self._races.popleft()
            rival = {"metadata": {"name": name}, "target": {"name": max(before.nodes)}}
            self.api.request("POST", collection_path("bindings", namespace), body=rival)
            self.observe(f"A second copy of the scheduler binds {name}.")
        elif self._next_race() == "delete":
            self._races.popleft()
            send_write(self.api, Write(key, None))
            self.observe(f"A user deletes {name}.")
        response = super().bind(key, path, binding)
        node = node_of(self.placement.pods[key])
        before.check_choice(key, node, is_scored=self._scenario.is_scored)
        return response

    def write(self, write: Write) -> None:
        _, namespace, name = write.key.split("/")
        if namespace not in self._cluster.namespaces:
            hint = "Create each Pod in the `metadata.namespace` of its PodSet."
            raise SchedulerMistake(
                f"`reconcile` writes {write.key}, outside the PodSet's namespace.", hint
            )
        if write.based_on != NEW and write.key in self.steps[0].pods:
            message = f"`reconcile` changes {name}, which no PodSet owns."
            raise SchedulerMistake(message, _OWNERSHIP, pod=write.key)
        match write.value:
            case {"status": {"replicas": int(reported)}} if write.key in self._replicas:
                if not self._scenario.judges_only_pods:
                    self._check_status(write.key, reported)
        if write.key in self._replicas and self._next_race() == "scale":
            self._races.popleft()
            self._replicas[write.key] += 1
            replicas = self._replicas[write.key]
            send_write(self.api, Write(write.key, {"spec": {"replicas": replicas}}))
            self.record(f"A user scales {name} to {replicas}, after the controller has read it.")
        super().write(write)

    def _next_race(self) -> str:
        return self._races[0] if self._races else ""

    def _pod_sets(self) -> dict[str, JsonDict]:
        return {key_of(RESOURCE, pod_set): pod_set for pod_set in self.objects(RESOURCE)}

    def _active_pods(self, pod_set: JsonDict) -> dict[str, JsonDict]:
        owned = {}
        for key, pod in self.placement.pods.items():
            owners = [owner["uid"] for owner in pod["metadata"].get("ownerReferences", [])]
            if is_active(pod) and pod_set["metadata"]["uid"] in owners:
                owned[key] = pod
        return owned

    def _check_status(self, key: str, reported: int) -> None:
        """Check a reported count. During a call's writes, `placement` still matches its view."""
        pod_set = self._pod_sets().get(key)
        if pod_set and reported != (count := len(self._active_pods(pod_set))):
            raise SchedulerMistake(
                f"`reconcile` sets `status.replicas` of {name_of(pod_set)} to {reported}, but the "
                f"number of its active Pods in the view is {count}.",
                f"A status reports what exists, not what is wanted or being created. {_OWNERSHIP}",
            )

    def _check_controller(self) -> None:
        self._replicas = {key: obj["spec"]["replicas"] for key, obj in self._pod_sets().items()}
        self._settle(f"Create the missing Pods, as in stage 6. {_OWNERSHIP}")
        if self._scenario.ends_pod:
            _, namespace, name = min(self.placement.pods).split("/")
            path = f"{collection_path('pods', namespace)}/{name}/status"
            status = {"status": {"phase": "Succeeded"}}
            self.api.request("PATCH", path, body=status, content=MERGE_PATCH)
            self.observe(f"{name} succeeds.")
            self._settle("A Pod in the phase `Succeeded` is not active, and needs a replacement.")

    def _settle(self, count_hint: str) -> None:
        """Run the controller until it rests, and check each PodSet."""
        self.run_controller()
        pod_sets = self._pod_sets()
        for key, replicas in self._replicas.items():
            if key not in pod_sets:
                raise SchedulerMistake(
                    f"`reconcile` deleted {key}.", "Delete a Pod by its own `.key`."
                )
            self._check_pod_set(pod_sets[key], replicas, count_hint)

    def _check_pod_set(self, pod_set: JsonDict, replicas: int, count_hint: str) -> None:
        name, template = name_of(pod_set), pod_set["spec"]["template"]
        if (stored := pod_set["spec"]["replicas"]) != replicas:
            raise SchedulerMistake(
                f"A user asked for {replicas} replicas of {name}, but the controller set {stored}.",
                "It wrote back an old copy. Give the Write the `.revision` that you have read.",
            )
        owned = self._active_pods(pod_set)
        if len(owned) != replicas:
            message = f"The PodSet {name} owns {len(owned)} active Pods instead of {replicas}."
            raise SchedulerMistake(message, count_hint)
        for key, pod in owned.items():
            labels = pod["metadata"].get("labels", {})
            has_labels = labels.items() >= template["metadata"]["labels"].items()
            if not has_labels or pod["spec"]["schedulerName"] != template["spec"]["schedulerName"]:
                hint = "Copy the labels and the whole `spec` from the PodSet's `spec.template`."
                raise SchedulerMistake(f"{name_of(pod)} differs from its template.", hint, pod=key)
        if self._scenario.judges_only_pods:
            return
        if (reported := pod_set.get("status", {}).get("replicas", "missing")) != replicas:
            raise SchedulerMistake(
                f"`status.replicas` of the PodSet {name} is {reported}, but should be {replicas}.",
                "Write the number of active Pods to `status.replicas` whenever it differs.",
            )

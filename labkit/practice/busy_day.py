"""The referee of `labkit control churn`: it runs the days whose scores the objects view shows.

It announces each phase in an annotation of the ReplicaSet, so that the cluster's history holds the
whole game. views/objects/busy_day.py has the rules.
"""

from __future__ import annotations

import itertools
import math
import secrets
import time
from collections.abc import Callable, Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import Conflict
from labkit.base.polling import wait_until
from labkit.client.controller.manual import Moves, annotate, is_manual, read_annotations
from labkit.cluster.kube.manual_control import BUSY_DAY
from labkit.views.objects.busy_day import PATIENCE_S, ROUND_S, days_of
from labkit.views.objects.state import moments

if TYPE_CHECKING:
    from labkit.client.kube_api import KubeApi
    from labkit.commands.grammar.tree import Call


DAYS: Sequence[Sequence[int | None]] = (
    (1, None, 2, None, 0),
    (None, 1, None, 2, 0),
    (1, 2, None, 0, None),
)
"""Each round of a day: a number of replicas relative to the original, or None to delete a Pod.

All days take the same moves in another order, and none repairs itself if it is left alone.
"""
_REFEREE = "labkit.io/referee"
"""The annotation with the ID of the command that was started last. An earlier one then ends."""
_COUNTDOWN_S, _BREAK_S, _CHECK_S, _PREPARATION_S = 3, 1.2, 0.25, 60.0


class _Switched(Exception):
    """The controllers were switched on or off."""


class _Replaced(Exception):
    """Another `churn` has taken over the ReplicaSet."""


class Referee:
    """The busy days of one ReplicaSet: the learner's, and then the controllers'."""

    def __init__(self, call: Call, api: KubeApi, namespace: str) -> None:
        """Take the ReplicaSet that `call` names. Raises LabkitError."""
        self._call, self._api, self._namespace = call, api, namespace
        self._moves = Moves(api, namespace)
        self._replica_set = self._moves.replica_set("".join(call.args))
        self._phase = ""
        """As last read from the ReplicaSet, where the learner asks for another day."""
        self._original = self._replica_set.value["spec"]["replicas"]
        self._id = secrets.token_hex(4)
        self._is_manual = True

    def run(self) -> None:
        """Run the days, and restore the number of replicas.

        Raises Conflict if the Pods do not become ready before a day.
        """
        annotate(self._api, self._replica_set, {_REFEREE: self._id, BUSY_DAY: "preparing"})
        is_replaced = False
        try:
            self._run_days()
        except _Replaced:
            is_replaced = True
            self._call.surface.out("Another busy day has begun.\n")
        finally:
            if not is_replaced:
                annotate(self._api, self._replica_set, {_REFEREE: None, BUSY_DAY: None})
                self._moves.scale(self._replica_set, self._original)

    def _run_days(self) -> None:
        for number, rounds in enumerate(itertools.cycle(DAYS)):
            try:
                if number == 0 and self._call.flags["wait"]:
                    self._wait_for_start()
                self._play(rounds)
                if not self._wait(lambda: self._phase == "again", PATIENCE_S):
                    return
            except _Switched:
                break
        self._is_manual = False
        try:
            self._play(rounds)
        except _Switched:
            self._call.surface.out("The controllers are off again.\n")

    def _wait_for_start(self) -> None:
        """Wait for as long as the learner reads. If they leave, the controllers come on."""
        self._announce("ready")
        self._call.surface.out("Press Start the day in the objects view.\n")
        self._wait(lambda: self._phase == "again", math.inf)

    def _play(self, rounds: Sequence[int | None]) -> None:
        """Run one day from a healthy ReplicaSet, and print the result."""
        self._prepare()
        for seconds in range(_COUNTDOWN_S, 0, -1):
            self._announce(f"countdown {seconds}")
            self._pause(1)
        try:
            for change in rounds:
                self._play_round(change)
        except _Switched:
            self._end_day()
            raise
        self._end_day()

    def _prepare(self) -> None:
        """Make the ReplicaSet healthy, so that no player is scored on what was left undone."""
        self._announce("preparing")
        self._moves.scale(self._replica_set, self._original)

        def is_prepared() -> bool:
            if self._is_healthy():
                return True
            if self._is_manual:
                self._moves.repair(self._replica_set)
            return False

        if not self._wait(is_prepared, _PREPARATION_S):
            raise Conflict(
                f"no busy day can begin: the ReplicaSet's Pods were not ready after "
                f"{_PREPARATION_S:.0f} seconds",
                hint="%kubectl get nodes,pods -o wide",
            )
        self._pause(_BREAK_S)

    def _play_round(self, change: int | None) -> None:
        self._announce(f"clock {ROUND_S}")
        self._read_cluster()
        if change is not None:
            self._moves.scale(self._replica_set, self._original + change, is_disturbance=True)
            self._call.surface.out(f"replicas: {self._original + change}\n")
        elif pod := self._moves.lose_pod(self._replica_set):
            self._call.surface.out(f"deleted {pod}\n")
        deadline = time.monotonic() + ROUND_S
        for left_s in reversed(range(ROUND_S)):
            if self._wait(self._is_healthy, deadline - left_s - time.monotonic()):
                self._pause(_BREAK_S)
                return
            self._announce(f"clock {left_s}")

    def _end_day(self) -> None:
        self._announce("over")
        past = self._call.client.json("GET", "/v1/kube/past", query={"key": self._replica_set.key})
        for day in days_of(moments(past))[-1:]:
            self._call.surface.out(f"{day.result()}\n")

    def _announce(self, phase: str) -> None:
        annotate(self._api, self._replica_set, {BUSY_DAY: phase})

    def _read_cluster(self) -> None:
        self._moves = Moves(self._api, self._namespace)
        self._replica_set = self._moves.replica_set(self._replica_set.key)

    def _is_healthy(self) -> bool:
        self._read_cluster()
        return self._moves.is_healthy(self._replica_set)

    def _pause(self, seconds: float) -> None:
        self._wait(lambda: False, seconds)

    def _wait(self, condition: Callable[[], bool], seconds: float) -> bool:
        """Return whether `condition` holds within `seconds`. Raises _Replaced or _Switched."""

        def check() -> bool:
            annotations = read_annotations(self._api, self._replica_set)
            self._phase = annotations.get(BUSY_DAY, "")
            if annotations.get(_REFEREE) != self._id:
                raise _Replaced
            if is_manual(self._api) != self._is_manual:
                raise _Switched
            return condition()

        return wait_until(check, seconds, every_s=_CHECK_S)

"""An engine that only keeps books: what each step of a plan does to what there is."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Sequence
from dataclasses import replace

from labkit.commands.compose.labels import is_interim
from labkit.commands.compose.planning import plan as steps
from labkit.commands.compose.planning.plan import Container, Plan, ServiceGoal, State


class World:
    """Carries steps out. Each container has one anonymous volume, told by its mounts."""

    def __init__(self, state: State | None = None) -> None:
        state = state or State()
        self.containers = {container.name: container for container in state.containers}
        self.networks = dict(state.networks)
        self.volumes = dict(state.volumes)
        self.numbers = itertools.count(1)

    @property
    def state(self) -> State:
        return State(tuple(self.containers.values()), dict(self.networks), dict(self.volumes))

    def _new_id(self) -> str:
        return f"{next(self.numbers):012x}{'0' * 52}"

    def carry_out(
        self,
        plan: Plan,
        goals: Sequence[ServiceGoal],
        networks: Iterable[steps.Resource] = (),
        only: int | None = None,
    ) -> None:
        """All steps, or the first `only`: what a killed command leaves."""
        desired = {goal.name: goal for goal in goals}
        hashes = {network.name: network.config_hash for network in networks}
        for step in plan.steps[:only]:
            self.act(step.action, desired, hashes)

    def act(
        self, action: steps.Action, goals: dict[str, ServiceGoal], hashes: dict[str, str]
    ) -> None:
        match action:
            case steps.CreateNetwork(name=name):
                assert name not in self.networks
                self.networks[name] = (self._new_id(), hashes.get(name, ""))
            case steps.RemoveNetwork(name=name):
                users = [container for container in self.containers.values() if container.is_up]
                assert all(name not in container.networks for container in users), (
                    "a network in use"
                )
                del self.networks[name]
            case steps.CreateVolume(name=name):
                self.volumes[name] = ""
            case steps.Create():
                self._create(action, goals[action.service])
            case steps.Stop(container=container):
                self._change(container, state="exited")
            case steps.Remove(container=container):
                state = self._find(container)
                assert not state.is_up, "removed while it runs"
                del self.containers[state.name]
            case steps.Rename(old=old, name=name):
                assert name not in self.containers, f"{name} is taken"
                state = self.containers.pop(old)
                self.containers[name] = replace(state, name=name, is_interim=False)
            case steps.Start(name=name):
                self.containers[name] = replace(self.containers[name], state="running")
            case steps.Wait(names=names):
                assert all(self.containers[name].is_up for name in names)

    def _find(self, container: Container) -> Container:
        return next(
            current_container
            for current_container in self.containers.values()
            if current_container.id == container.id
        )

    def _change(self, container: Container, **changes: object) -> None:
        state = self._find(container)
        self.containers[state.name] = replace(state, **changes)  # type: ignore[arg-type]

    def _create(self, action: steps.Create, goal: ServiceGoal) -> None:
        assert action.name not in self.containers, f"{action.name} is taken"
        identifier = self._new_id()
        mode = ""
        if goal.joins_network_of:
            owners = [
                container
                for container in self.containers.values()
                if container.service == goal.joins_network_of
            ]
            owner = max(
                owners, key=lambda container: container.is_interim
            )  # the one that will stay
            mode = f"container:{owner.id}"
        old = action.instead_of
        self.containers[action.name] = Container(
            id=identifier,
            name=action.name,
            service=action.service,
            number=action.number,
            state="created",
            config_hash=goal.config_hash,
            image=goal.image,
            networks={name: self.networks[name][0] for name in goal.networks},
            network_mode=mode,
            is_interim=is_interim(action.name),
            mounts=old.mounts if old else ({"Name": f"data of {identifier}"},),
        )

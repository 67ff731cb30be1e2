"""A breadth-first search through the histories of a world, until the controller fails in one.

After each history comes a convergence check: the controller receives all updates and reconciles
until it has nothing to write. Then exactly the desired pods must exist.
"""

from __future__ import annotations

import pickle
from collections import deque
from collections.abc import Callable, Collection, Hashable, Iterator, Mapping
from typing import Any, NamedTuple, TypeAlias

from labkit.cluster.control import Object, Outcome, View, Write
from labkit.cluster.kube.model_checker.world import (
    HAPPENINGS,
    KEY,
    NAME_TAKEN,
    WANTED,
    InvalidWriteError,
    World,
    first_world,
)

Reconcile: TypeAlias = Callable[[View, str, float], Any]

_NOW = 1_700_000_000.0
_VALID_WRITE = "a new pod needs the key pods/NAMESPACE/NAME, metadata.name, a spec, and NEW"
_ROUNDS = 12
"""The maximum number of reconciliations in a convergence check."""


class Turn(NamedTuple):
    """One step of a history: its description, the store after it, and the controller's cache."""

    say: str
    there: Mapping[str, Object]
    heard: Mapping[str, Object]


class Fault(NamedTuple):
    """A violation and a hint for the student. `error` is the exception that `reconcile` raised."""

    say: str
    hint: str = ""
    error: Exception | None = None


class Verdict(NamedTuple):
    """The result of a search.

    `fault` is None if the controller was correct in all `tried` histories of up to `turns` steps.
    """

    fault: Fault | None
    history: tuple[Turn, ...]
    tried: int
    turns: int

    def story(self) -> str:
        """Return the history and its violation as text, one line per step."""
        lines = [f"{number}. {turn.say}" for number, turn in enumerate(self.history, 1)]
        return "\n".join([*lines, f"✗ {self.fault.say}"] if self.fault else lines)


class _Violation(Exception):
    def __init__(self, fault: Fault, *history: Turn) -> None:
        super().__init__(fault.say)
        self.fault = fault
        self.history = history


class _SearchNode(NamedTuple):
    """A world in the search tree, with the steps that led to it."""

    world: World
    before: _SearchNode | None
    turns: tuple[Turn, ...]
    length: int

    def history(self) -> tuple[Turn, ...]:
        earlier = self.before.history() if self.before is not None else ()
        return (*earlier, *self.turns)


def judge(
    reconcile: Reconcile,
    *,
    waits: bool = True,
    decisions_max: int = 5_000,
    happenings: Collection[str] = HAPPENINGS,
) -> Verdict:
    """Check a PodSet controller in as many histories as `decisions_max` reconciliations allow.

    With `waits`, the controller sees its own last write before it reconciles again, as labkit's
    controllers do; otherwise it may act twice on the same state. The `happenings` are: a scale-down
    (`fewer`), a lost `node`, a failed `pod`, and the deletion of the PodSet (`gone`).
    """
    trial = _Trial(reconcile, waits)
    world = first_world(happenings)
    start = _SearchNode(world, None, (_turn(f"{WANTED} pods of web are wanted.", world),), 0)
    tried, longest = 0, 0
    fingerprints = _Fingerprints()
    queue, visited = deque([start]), {fingerprints.of(world)}
    while queue and trial.decisions < decisions_max:
        node = queue.popleft()
        longest = node.length
        tried += 1
        try:
            trial.check_convergence(node.world)
        except _Violation as violation:
            return Verdict(violation.fault, (*node.history(), *violation.history), tried, longest)
        successors = trial.successors(node.world)
        while True:
            try:
                world, turns = next(successors)
            except StopIteration:
                break
            except _Violation as violation:
                return Verdict(
                    violation.fault, (*node.history(), *violation.history), tried, longest + 1
                )
            fingerprint = fingerprints.of(world)
            if fingerprint not in visited:
                visited.add(fingerprint)
                queue.append(_SearchNode(world, node, turns, node.length + 1))
    return Verdict(None, (), tried, longest)


def _turn(description: str, world: World, cached: World | None = None) -> Turn:
    return Turn(description, world.there, (cached or world).heard)


class _Fingerprints:
    """Fingerprints of worlds, ignoring times and UIDs. Equal fingerprints mean equal futures."""

    def __init__(self) -> None:
        self._cache: dict[int, tuple[Object, Hashable]] = {}

    def of(self, world: World) -> Hashable:
        """Return the fingerprint of a world."""
        return (
            frozenset(map(self._of_object, world.there.values())),
            frozenset(map(self._of_object, world.heard.values())),
            tuple(
                (update.key, update.now and self._of_object(update.now)) for update in world.news
            ),
            (world.coming, world.lost, world.may_crash, world.own),
        )

    def _of_object(self, obj: Object) -> Hashable:
        cached = self._cache.get(id(obj))
        if cached is None:
            metadata = obj.value["metadata"]
            parts = (
                metadata.get("labels"),
                metadata.get("annotations"),
                "deletionTimestamp" in metadata,
                len(metadata.get("ownerReferences") or ()),
                obj.value.get("spec"),
                (obj.value.get("status") or {}).get("phase"),
            )
            cached = self._cache[id(obj)] = obj, hash((obj.key, str(parts)))  # keeps `obj` alive
        return cached[1]


class _Trial:
    """A controller under test, and the number of times it has been called."""

    def __init__(self, reconcile: Reconcile, waits: bool) -> None:
        self._reconcile = reconcile
        self._waits = waits
        self.decisions = 0

    def decide(self, world: World) -> list[Write]:
        """Call the controller on its cache and return its writes. It gets copies of the objects."""
        self.decisions += 1
        view = View()
        for obj in pickle.loads(pickle.dumps(list(world.heard.values()))):  # noqa: S301  ours
            view.put(*obj)
        try:
            returned = self._reconcile(view, KEY, _NOW + world.revision)
            returned = returned.writes if isinstance(returned, Outcome) else returned
            writes = list(returned) if returned is not None else None
        except Exception as error:  # student code can raise anything
            situation = "the PodSet is gone" if KEY not in world.heard else "it decides"
            detail = f"{type(error).__name__}: {error}"
            raise _Violation(
                Fault(f"reconcile fails when {situation}: {detail}", "", error),
                _turn("It fails.", world),
            ) from error
        if writes is None:
            raise _Violation(
                Fault("reconcile returns nothing.", "return a list; [] changes nothing")
            )
        for write in writes:
            if not isinstance(write, Write) or not isinstance(write.key, str):
                raise _Violation(Fault(f"reconcile returns {write!r:.80}, which is not a Write.",
                                   "return [Write(key, value, NEW)]"))  # fmt: skip
        return writes

    # -- convergence -----------------------------------------------------------------------------

    def check_convergence(self, world: World) -> None:
        """Deliver all updates and reconcile until nothing changes. Raises _Violation."""
        turns = []
        for _ in range(_ROUNDS):
            world = world.live()
            world = world.deliver_updates(len(world.news))
            before = world
            world, actions = self._apply_writes(world, self.decide(world))
            if not world.news:
                break
            turns.append(
                _turn(f"Its view is up to date. It {_summarize(actions)}.", world.live(), before)
            )
        else:
            hint = "write only what differs from the current state"
            if world.active() > WANTED:
                hint = "it does not count the pods that it creates: look at their `ownerReferences`"
            raise _Violation(Fault("It never converges: it keeps writing.", hint), *turns[:4])
        end = _turn("Nothing more happens.", world)
        actual, desired = world.active(), world.wanted
        if actual != desired:
            hint = _hint(world, actual, desired)
            if actions and actions[-1].endswith(NAME_TAKEN):
                end = _turn(f"It {_summarize(actions)}, again and again.", world)
                hint = "take a name that no Pod has: a terminating or failed one keeps its name"
            raise _Violation(Fault(f"{_pods(actual)}; wanted "
            f"{'is' if desired == 1 else 'are'} {desired}.",
                               hint), *turns, end)  # fmt: skip

    def _apply_writes(self, world: World, writes: list[Write]) -> tuple[World, list[str]]:
        try:
            after, actions = world.write(writes)
        except InvalidWriteError as error:
            text = str(error)
            fault = Fault(f"{text[0].upper()}{text[1:]}.", _VALID_WRITE)
            raise _Violation(fault, _turn("It decides.", world)) from None
        if not after.is_unrelated_pod_intact():
            hint = "look at ownerReferences, or at the labels that the selector names"
            fault = Fault("It has modified db-0, a pod that it does not own.", hint)
            raise _Violation(fault, _turn(f"It {_summarize(actions)}.", after, world))
        return after, actions

    # -- failures --------------------------------------------------------------------------------

    def successors(self, world: World) -> Iterator[tuple[World, tuple[Turn, ...]]]:
        """Yield every successor of a world. Raises _Violation if a step breaks an invariant."""
        for happening in sorted(world.coming):
            after, description = world.happens(happening)
            if description:
                yield after.live(), (_turn(description, after),)
        for count in _delivery_counts(world, world.own if self._waits else 0):
            yield from self._reconcile_after(world, count)

    def _reconcile_after(
        self, world: World, count: int
    ) -> Iterator[tuple[World, tuple[Turn, ...]]]:
        """Deliver `count` watch events to the controller's cache and reconcile.

        Yield the resulting cluster states, with and without a crash between the writes.
        """
        missing = len(world.news) - count
        before = world.deliver_updates(count)
        writes = self.decide(before)
        after, actions = self._apply_writes(before, writes)
        description = (
            f"It decides{_describe_staleness(before) if missing else ''}, and "
            f"{_summarize(actions)}."
        )
        turn = _turn(description, after, before)
        _check_pod_count(before, after, turn)
        yield after.live(), (turn,)
        if world.may_crash and len(actions) > 1:
            partial, actions = self._apply_writes(before, writes[:1])
            crash_description = (
                f"It {_summarize(actions)}, and crashes. Another one takes its place."
            )
            yield partial.live().crash(), (_turn(crash_description, partial, before),)


def _delivery_counts(world: World, minimum: int) -> list[int]:
    """Return the numbers of pending updates to try delivering: all, the minimum, and two
    between.
    """
    pending = len(world.news)
    return sorted(
        {pending, (minimum + pending) // 2, min(minimum + 1, pending), minimum}, reverse=True
    )


def _describe_staleness(world: World) -> str:
    """Describe the updates that the controller has not received."""
    names = list(dict.fromkeys(update.key.rpartition("/")[2] for update in world.news))
    more = f" and {len(names) - 3} more" if len(names) > 3 else ""
    return f" from an old view (without the changes to {', '.join(names[:3])}{more})"


def _summarize(actions: list[str]) -> str:
    """Group actions by verb: `makes web-0, web-1; ends web-2`."""
    groups: dict[str, list[str]] = {}
    for action in actions:
        verb, _, rest = action.partition(" ")
        groups.setdefault(verb, []).append(rest)
    return "; ".join(f"{verb} {', '.join(names)}" for verb, names in groups.items()) or (
        "changes nothing"
    )


def _pods(count: int) -> str:
    return {0: "There is no pod", 1: "There is one pod"}.get(count, f"There are {count} pods")


def _check_pod_count(before: World, after: World, turn: Turn) -> None:
    """Raise _Violation if the controller overshoots, which a stale cache does not excuse."""
    actual, minimum, maximum = (
        after.active(),
        min(before.desired_counts()),
        max(before.desired_counts()),
    )
    if actual > before.active() and actual > maximum:
        raise _Violation(
            Fault(f"{_pods(actual)} at once; never more than {maximum} were wanted.",
                  "it made them twice. A name that follows from what is there can be taken only "
                  "once: Write(key, pod, NEW) is then refused"),
            turn,
        )  # fmt: skip
    if actual < before.active() and actual + before.count_unseen_failures() < minimum:
        raise _Violation(
            Fault(f"{_pods(actual)} left; never fewer than {minimum} {_was(minimum)} wanted.",
                  "it ended too many: does it count pods that are ending already, and does it "
                  "choose the same ones each time?"),
            turn,
        )  # fmt: skip


def _was(count: int) -> str:
    return "was" if count == 1 else "were"


def _hint(world: World, actual: int, desired: int) -> str:
    if KEY not in world.there:
        return (
            "the pods have no owner: add the PodSet to their ownerReferences, so that they are "
            "deleted with it"
        )
    if actual < desired and any(pod.value["metadata"].get("deletionTimestamp")
                              for pod in world.pods()):  # fmt: skip
        return "a pod with a deletionTimestamp does not count any more"
    if actual < desired and len(world.pods()) > actual:
        return "a pod whose status.phase is Failed does not count any more"
    return ""

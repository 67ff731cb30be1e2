"""Output of containers that say more than anybody can read."""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from typing import Any

from labkit.commands.compose.output.log_follower import LogFollower
from tests.support.fake_lab import FakeLab, Response


class Flood:
    """An engine whose containers never stop talking."""

    def __init__(self) -> None:
        self.said = 0
        self.is_over = False

    @property
    def headers(self) -> dict[str, str]:
        return {"Content-Type": "application/vnd.docker.multiplexed-stream"}

    def json(self, *_: Any) -> dict[str, Any]:
        return {}

    def open(self, *_: Any, **__: Any) -> Flood:
        return self

    def frames(self) -> Iterator[tuple[int, bytes]]:
        while not self.is_over:
            self.said += 1
            yield 1, b"y\n" * 1000

    def abort(self) -> None:
        self.is_over = True

    close = abort


class Printer:
    def __init__(self) -> None:
        self.printed = 0

    def register(self, _: str) -> None: ...

    def feed(self, *_: Any) -> None:
        self.printed += 1

    def end(self, _: str) -> None: ...


def test_log_following_applies_backpressure_and_leaves_no_thread() -> None:
    flood, printer = Flood(), Printer()
    follower = LogFollower(flood, "shop", printer, str)  # type: ignore[arg-type]
    follower.logs("1", "flood-test", {"follow": True})
    time.sleep(0.3)
    assert 0 < flood.said < 1000
    for _ in follower.run(until=lambda: printer.printed >= 2000):
        pass
    assert flood.said < printer.printed + 1000
    follower.close()
    for thread in threading.enumerate():
        if "flood-test" in thread.name:
            thread.join(10)
            assert not thread.is_alive()


def test_a_container_that_exits_before_its_start_event_is_logged_in_full() -> None:
    state = {"StartedAt": "2026-01-01T00:00:05Z", "FinishedAt": "2026-01-01T00:00:05.5Z"}
    engine = FakeLab(
        {"/containers/./json": {"State": state}, "/containers/./logs": Response(frames=[])}
    )
    follower = LogFollower(engine.client(), "shop", Printer(), str)  # type: ignore[arg-type]

    def send_event(action: str, at_ns: int, container: str = "1") -> None:
        follower._handle_event({"Action": action, "Actor": {"ID": container}, "timeNano": at_ns})
        while not follower.is_idle:
            follower._process_next(0.1)

    def since() -> list[str | None]:
        return [request.query.get("since") for request in engine.received("/containers/./logs")]

    send_event("create", 4)
    send_event("start", 5)
    send_event("die", 6_000_000_007)
    send_event("start", 7_000_000_000)
    assert since() == [None, "6.000000007"]
    # One that was there before anybody listened.
    send_event("start", 5, "2")
    assert since()[2:] == ["1767225605.000000000"]
    state["StartedAt"] = "2026-01-01T00:00:09Z"
    send_event("start", 9, "3")
    assert since()[3:] == ["1767225605.500000000"]

"""Foreground sessions: interrupts, detaching, stdin, failing starts."""

from __future__ import annotations

import io
import os
import signal
import socket
import threading
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from labkit.base.errors import CommandError
from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker.container.session import _DetachKeyMatcher, parse_detach_keys
from labkit.commands.docker_cli import main
from labkit.commands.surface import BufferSurface
from tests.support.fake_lab import FakeLab, Request, Response, frame
from tests.unit.commands.fake_engine import WEB, world

pytestmark = pytest.mark.long


@pytest.fixture
def serve(short_tmp: Path) -> Iterator[Callable[..., tuple[int, BufferSurface]]]:
    """Run one command line against an engine; returns its code and what it wrote."""

    def run(engine: FakeLab, *args: str, given: bytes = b"") -> tuple[int, BufferSurface]:
        surface = BufferSurface(stdin=io.BytesIO(given))
        with engine.serving(short_tmp / "docker.sock") as address:
            client = Client(Selection.from_environment(), address)
            usual = signal.getsignal(signal.SIGINT)
            try:
                return main(args, client=client, surface=surface, cwd=short_tmp), surface
            finally:
                # An interrupt that comes late must not end the test run.
                signal.signal(signal.SIGINT, lambda *_: None)
                for thread in [t for t in threading.enumerate() if t.name == "presses"]:
                    thread.join()
                signal.signal(signal.SIGINT, usual)
                client.close()

    yield run
    time.sleep(0)
    assert [t for t in threading.enumerate() if t.name == "labkit-stdin"] == []


def _stubborn(engine: FakeLab, *, yields: bool) -> tuple[threading.Event, threading.Event]:
    """A container that runs until it is killed (`yields`), or until the client goes."""
    attached, ended = threading.Event(), threading.Event()

    def talk(connection: socket.socket) -> None:
        connection.sendall(frame(1, b"before\n"))
        attached.set()
        if yields:
            ended.wait(10)
            connection.sendall(frame(1, b"after\n"))
        else:
            connection.recv(1)

    def kill(request: Request) -> Response:
        ended.set()
        return Response(204)

    engine.on("POST", f"/containers/{WEB}/attach", Response(hijack=talk))
    engine.on("POST", f"/containers/{WEB}/kill", kill)
    engine.on("POST", f"/containers/{WEB}/wait", {"StatusCode": 130})
    return attached, ended


def _interrupt(moments: tuple[threading.Event, threading.Event], times: int) -> None:
    """Ctrl-C once the container talks, and again once the first one has reached it."""

    def press() -> None:
        for moment in moments[:times]:
            moment.wait(10)
            time.sleep(0.3)
            os.kill(os.getpid(), signal.SIGINT)

    threading.Thread(target=press, name="presses").start()


def test_an_interrupt_is_forwarded_and_the_containers_exit_code_returned(
    serve: Callable[..., tuple[int, BufferSurface]],
) -> None:
    engine = world()
    _interrupt(_stubborn(engine, yields=True), 1)
    code, surface = serve(engine, "run", "alpine")
    assert [r.params["signal"] for r in engine.received("POST .*/kill")] == [["INT"]]
    assert (code, surface.stdout) == (130, "before\nafter\n")


def test_a_second_interrupt_leaves_the_container_alone(
    serve: Callable[..., tuple[int, BufferSurface]],
) -> None:
    engine = world()
    _interrupt(_stubborn(engine, yields=False), 2)
    code, surface = serve(engine, "run", "alpine")
    assert code == 130
    assert len(engine.received("POST .*/kill")) == 1
    assert "docker rm -f" in surface.hints[0]


def test_interrupting_another_command_ends_it(
    serve: Callable[..., tuple[int, BufferSurface]],
) -> None:
    engine = world()
    _interrupt(_stubborn(engine, yields=False), 1)
    code, _ = serve(engine, "run", "--sig-proxy=false", "alpine")
    assert code == 130
    assert engine.received("POST .*/kill") == []


@pytest.mark.parametrize(
    ("message", "code"),
    [
        ('exec: "x": executable file not found in $PATH', 127),
        ("stat /x: no such file or directory", 127),
        ('exec: "/x": permission denied', 126),
        ("driver failed programming external connectivity", 125),
    ],
)
def test_the_error_message_of_a_failed_start_decides_the_exit_code(
    serve: Callable[..., tuple[int, BufferSurface]], message: str, code: int
) -> None:
    engine = world()
    engine.on("POST", f"/containers/{WEB}/start", Response(400, {"message": message}))
    engine.on("POST", f"/containers/{WEB}/attach", Response(hijack=lambda c: c.recv(1)))
    status, surface = serve(engine, "run", "alpine", "x")
    assert status == code
    assert surface.stderr == (
        f"docker: Error response from daemon: {message}\n\n"
        "Run 'docker run --help' for more information\n"
    )


def test_stdin_is_forwarded_and_closed(serve: Callable[..., tuple[int, BufferSurface]]) -> None:
    code, surface = serve(world(), "run", "-i", "alpine", given=b"shout")
    assert surface.stdout.startswith("SHOUT")
    assert code == 3


def test_a_tty_request_without_a_terminal_is_refused_with_a_hint(
    serve: Callable[..., tuple[int, BufferSurface]],
) -> None:
    engine = world()
    code, surface = serve(engine, "run", "-it", "alpine")
    assert (code, surface.stderr) == (1, "the input device is not a TTY\n")
    assert "labkit docker" in surface.hints[0]
    assert engine.received("POST .*") == []


def test_a_cidfile_holds_the_id_and_is_never_overwritten(
    serve: Callable[..., tuple[int, BufferSurface]], short_tmp: Path
) -> None:
    code, _ = serve(world(), "run", "--cidfile", "id", "alpine")
    assert (short_tmp / "id").read_text() == WEB
    code, surface = serve(world(), "run", "--cidfile", "id", "alpine")
    assert code == 125
    assert "container ID file found" in surface.stderr


def test_detach_keys_are_found_across_reads() -> None:
    watch = _DetachKeyMatcher(parse_detach_keys(""))
    assert watch.feed(b"ab\x10") == (b"ab", False)
    assert watch.feed(b"c") == (b"\x10c", False)
    assert watch.feed(b"\x10\x10") == (b"\x10", False)
    assert watch.feed(b"\x11rest") == (b"", True)
    assert parse_detach_keys("ctrl-a,x") == b"\x01x"
    with pytest.raises(CommandError, match="Unknown character"):
        parse_detach_keys("xy")


def test_a_reader_that_has_gone_ends_the_command_at_once(
    short_tmp: Path,
) -> None:
    class Deaf(BufferSurface):
        def out_bytes(self, data: bytes) -> None:
            raise BrokenPipeError

    engine = world()
    _stubborn(engine, yields=False)
    with engine.serving(short_tmp / "docker.sock") as address:
        client = Client(Selection.from_environment(), address)
        assert main(["run", "alpine"], client=client, surface=Deaf(), cwd=short_tmp) == 1
        client.close()


def test_outside_a_terminal_the_same_warning_is_shown_once(
    serve: Callable[..., tuple[int, BufferSurface]], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("labkit.commands.docker.container.run._shown_warnings", set())
    warnings = [serve(world(), "create", "warn")[1].stderr for _ in range(2)]
    assert warnings == ["WARNING: Careful.\n", ""]

"""The hello-world stand-in, which prints labkit's own version of the greeting."""

from __future__ import annotations

from labkit.host.offline.host_files.programs import PackageSource
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.busybox import build_busybox
from labkit.host.offline.standins.common import PATH, StandIn, find_native_program

GREETING = """
Hello from Docker!
You can read this, so every part of the road it travelled works.

Four things happened on the way:
 1. The client you typed into sent your request to the daemon.
 2. The daemon had no image called "hello-world" and went to get one.
 3. From that image the daemon made a new container and ran the one program in it,
    which is printing these lines.
 4. The daemon handed the program's output to the client, and the client showed it here.

Something with more in it to try next:
 $ docker run -it ubuntu bash

(This image is a stand-in that labkit built on this machine; it is not the one from Docker Hub.)

"""


def build_hello() -> StandIn:
    """Build hello-world from labkit's native program, or else as a script on busybox."""
    program = find_native_program("labkit-hello")
    if program is not None:
        root = RootBuilder()
        root.copy(program, "hello", 0o755)
        return StandIn(
            root,
            [PackageSource("labkit", "hello.c")],
            "labkit's own program that prints the greeting",
            {"Env": [PATH], "Cmd": ["/hello"], "WorkingDir": "/"},
            ('CMD ["/hello"]',),
        )
    stand_in = build_busybox()
    stand_in.root.text("hello", f"#!/bin/sh\ncat <<'END'\n{GREETING[1:-1]}\nEND\n", 0o755)
    stand_in.summary = f"a shell script on {stand_in.summary}"
    stand_in.defaults = {"Env": [PATH], "Cmd": ["/hello"], "WorkingDir": "/"}
    stand_in.steps = ('CMD ["/hello"]',)
    return stand_in

"""The pause image: a program that only waits, and so holds a pod's shared namespaces."""

from __future__ import annotations

from labkit.host.offline.host_files.programs import PackageSource
from labkit.host.offline.host_files.rootfs import RootBuilder
from labkit.host.offline.standins.busybox import build_busybox
from labkit.host.offline.standins.common import PATH, StandIn, find_native_program


def build_pause() -> StandIn:
    """Build the pause image from labkit's native program, or else from busybox's sleep."""
    program = find_native_program("labkit-pause")
    if program is not None:
        root = RootBuilder()
        root.copy(program, "pause", 0o755)
        return StandIn(
            root,
            [PackageSource("labkit", "pause.c")],
            "labkit's own program that waits",
            {"Env": [PATH], "Entrypoint": ["/pause"], "WorkingDir": "/"},
            ('ENTRYPOINT ["/pause"]',),
        )
    stand_in = build_busybox()
    # The largest signed 32-bit number of seconds: 68 years.
    stand_in.defaults = {"Env": [PATH], "Entrypoint": ["sleep", "2147483647"], "WorkingDir": "/"}
    stand_in.steps = ('ENTRYPOINT ["sleep" "2147483647"]',)
    return stand_in

"""Our compose in a folder, at a private lab, in this process."""

from __future__ import annotations

import io
import os
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.compose import main
from labkit.commands.surface import BufferSurface
from tests.lab.conftest import Lab


class Composer:
    """Call it with a command line; it gives back stdout. `err` is the last command's stderr."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab = lab
        self.folder = folder
        self.client = Client.of_lab(Selection(lab.paths))
        self.err = ""
        self.hints: list[str] = []

    def write(self, text: str, name: str = "compose.yaml") -> None:
        """The file that the next commands read."""
        self.folder.mkdir(exist_ok=True)
        (self.folder / name).write_text(text)

    def run(self, *args: str, stdin: str | None = None) -> tuple[int, str]:
        """Exit code and stdout."""
        given = None if stdin is None else io.BytesIO(stdin.encode())
        surface = BufferSurface(stdin=given)
        with lab_environment(self.lab):
            code = main(args, client=self.client, surface=surface, cwd=self.folder)
        self.err, self.hints = surface.stderr, surface.hints
        return code, surface.stdout

    def __call__(self, *args: str, stdin: str | None = None) -> str:
        code, out = self.run(*args, stdin=stdin)
        assert code == 0, f"compose {' '.join(args)}: {out}{self.err}{self.lab.log()}"
        return out

    def fails(self, *args: str) -> str:
        """What a command says that has to fail."""
        code, out = self.run(*args)
        assert code != 0, out
        return self.err


@contextmanager
def lab_environment(lab: Lab) -> Iterator[None]:
    """The lab's folders in this process's environment."""
    names = ("LABKIT_HOME", "LABKIT_RUN")
    before = {name: os.environ.get(name) for name in names}
    os.environ.update({name: lab.env[name] for name in names})
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                del os.environ[name]
            else:
                os.environ[name] = value

"""Commands of Compose that have no use here are refused by name, with a way on."""

from pathlib import Path

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.compose import main
from labkit.commands.surface import BufferSurface


def test_publish_says_what_to_do_instead(tmp_path: Path) -> None:
    client, surface = (
        Client(Selection.from_environment(), f"unix://{tmp_path}/nobody.sock"),
        BufferSurface(),
    )
    args = ["publish", "--with-env", "-y", "me/shop:1"]
    assert main(args, client=client, surface=surface, cwd=tmp_path) == 1
    assert "compose publish is not supported" in surface.stderr
    assert "docker compose push" in " ".join(surface.hints)

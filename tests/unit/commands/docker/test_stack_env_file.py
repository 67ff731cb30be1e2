"""A stack reads `env_file` as `docker run --env-file` does, not as Compose does."""

import yaml

from labkit.client import Client
from labkit.client.selection import Selection
from labkit.commands.docker.dispatch import main
from labkit.commands.surface import BufferSurface


def test_quotes_and_dollar_signs_are_part_of_the_value(tmp_path):
    (tmp_path / "app.env").write_bytes(b'A="secret"\r\n  # C=1\nB=pa$HOME # no comment\n')
    (tmp_path / "stack.yaml").write_text("services: {app: {image: busybox, env_file: app.env}}")
    surface, client = (
        BufferSurface(),
        Client(Selection.from_environment(), f"unix://{tmp_path}/absent.sock"),
    )
    argv = ["stack", "config", "-c", "stack.yaml"]
    assert main(argv, client=client, surface=surface, cwd=tmp_path) == 0
    environment = yaml.safe_load(surface.stdout)["services"]["app"]["environment"]
    # A stack file writes a literal $ as $$.
    assert environment == {"A": '"secret"', "B": "pa$$HOME # no comment"}

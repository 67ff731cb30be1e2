"""Every `kubectl config` subcommand against the recorded answers of kubectl 1.34."""

import json
from dataclasses import replace

import pytest

from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.kubectl.cmd.config import COMMANDS
from labkit.commands.surface import BufferSurface
from tests.support.differential.kubectl_config import LINES, RECORDED, observe

pytestmark = pytest.mark.long

ANSWERS = json.loads(RECORDED.read_text())
DELIBERATE = {
    # kubectl names the first file, although it changes the second.
    "delete-context other": {"output": "deleted context other from DIR/sub/second\n"},
    "delete-cluster far": {"output": "deleted cluster far from DIR/sub/second\n"},
    # kubectl stores the working directory as the certificate's path.
    "set-cluster far --certificate-authority=": {
        "changes": {"second.clusters.far.cluster.certificate-authority": None}
    },
}


@pytest.mark.parametrize("line", LINES)
def test_output_status_and_files_are_kubectls(line, tmp_path, lab_paths, monkeypatch):
    def client(arguments, kubeconfig, directory):
        monkeypatch.setenv("KUBECONFIG", kubeconfig)
        monkeypatch.chdir(directory)
        surface = BufferSurface()
        status = main(
            arguments,
            surface=surface,
            cwd=directory,
            selection=replace(Selection.from_environment(), paths=lab_paths),
        )
        assert "internal error" not in surface.stderr
        return status, surface.stdout

    assert observe(line, client, tmp_path) == ANSWERS[line] | DELIBERATE.get(line, {})


def test_every_subcommand_is_compared():
    words = {word for line in LINES for word in line.split()}
    assert {command.path.removeprefix("config ") for command in COMMANDS} <= words

"""What kubectl only shows needs no cluster."""

from dataclasses import replace

import pytest

from labkit.base.lab.paths import LabPaths
from labkit.client.selection import Selection
from labkit.commands.kubectl import main
from labkit.commands.surface import BufferSurface


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("create deployment web --image nginx", "deployment.apps/web created (dry run)"),
        ("run web --image nginx", "pod/web created (dry run)"),
        ("create namespace shop -o name", "namespace/shop"),
        ("create configmap c --from-literal a=b -n shop -o yaml", "  namespace: shop"),
    ],
)
def test_a_client_dry_run_sends_no_request(tmp_path, monkeypatch, line, expected):
    monkeypatch.delenv("KUBECONFIG", raising=False)
    monkeypatch.setenv("HOME", str(tmp_path))
    surface, paths = BufferSurface(), LabPaths(tmp_path, tmp_path)
    tokens = [*line.split(), "--dry-run=client"]
    assert (
        main(
            tokens,
            surface=surface,
            cwd=tmp_path,
            selection=replace(Selection.from_environment(), paths=paths),
        )
        == 0
    )
    assert expected in surface.stdout.splitlines()

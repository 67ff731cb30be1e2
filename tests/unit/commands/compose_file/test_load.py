"""A compose file becomes a project."""

from __future__ import annotations

from pathlib import Path

from labkit.commands.compose_file import load
from labkit.commands.compose_file.model import ProjectOptions


def test_short_forms_are_written_out_long(tmp_path: Path) -> None:
    (tmp_path / "compose.yaml").write_text(
        "name: shop\n"
        "services:\n"
        "  web:\n"
        "    image: nginx:${TAG:-alpine}\n"
        "    ports: ['8080:80']\n"
        "    depends_on: [db]\n"
        "  db: {image: redis, volumes: ['data:/data']}\n"
        "volumes: {data: }\n"
    )
    project = load(ProjectOptions(tmp_path, {}))
    assert project.name == "shop"
    web = project.services["web"]
    assert web["image"] == "nginx:alpine"
    assert web["ports"] == [
        {"mode": "ingress", "target": 80, "published": "8080", "protocol": "tcp"}
    ]
    assert web["depends_on"] == {"db": {"condition": "service_started", "required": True}}
    assert project.volumes == {"data": {"name": "shop_data"}}
    assert project.networks == {"default": {"name": "shop_default", "ipam": {}}}

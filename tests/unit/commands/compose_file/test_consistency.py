"""Keys that contradict each other. Follows loader/validate.go of compose-spec/compose-go."""

import pytest

from tests.unit.commands.compose_file.file_kit import project, refusal


def file_with(keys):
    return f"services: {{web: {{image: app, {keys}}}}}"


@pytest.mark.parametrize(
    ("keys", "message"),
    [
        ("scale: 2, deploy: {replicas: 3}", "distinct values on 'scale' and 'deploy.replicas'"),
        ("container_name: web, scale: 2", "can't set container_name and scale"),
        ("container_name: web, deploy: {replicas: 2}", "container_name and deploy.replicas"),
        (
            "mem_limit: 1m, deploy: {resources: {limits: {memory: 2m}}}",
            "distinct values on 'mem_limit' and 'deploy.resources.limits.memory'",
        ),
        ("network_mode: host, networks: [default]", "exclusive `network_mode` and `networks`"),
        (
            "build: {dockerfile: a, dockerfile_inline: FROM b}",
            "exclusive dockerfile and dockerfile_inline",
        ),
        ("volumes: [/a], tmpfs: [/a]", "/a"),
        ("tmpfs: [/a, '/a:size=1m']", "/a"),
        ("build: {secrets: [token]}", "refers to undefined build secret token"),
    ],
)
def test_a_contradiction_is_refused(tmp_path, keys, message):
    assert message in refusal(tmp_path, file_with(keys)).message


@pytest.mark.parametrize(
    "keys",
    [
        "container_name: web, scale: 1, deploy: {replicas: 1}",
        "mem_limit: 1m, deploy: {resources: {limits: {memory: 1m}}}",
    ],
)
def test_a_value_may_be_repeated(tmp_path, keys):
    assert "web" in project(tmp_path, file_with(keys)).services

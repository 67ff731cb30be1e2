"""What loading adds to a file, and what it warns about.

Follows the Compose Specification, loader/normalize.go and paths/resolve.go of
compose-spec/compose-go, and for COMPOSE_DISABLE_ENV_FILE its cli/options.go.
"""

import pytest

from labkit.commands.compose_file import load_uninterpolated, without_unused
from labkit.commands.compose_file.model import ProjectOptions
from tests.unit.commands.compose_file.file_kit import project, service, write


def test_a_pre_start_hook_has_the_services_image_by_default(tmp_path):
    hooks = service(tmp_path, "image: app\npre_start: [{command: a}, {image: tools}]")["pre_start"]
    assert [hook["image"] for hook in hooks] == ["app", "tools"]


def test_labels_override_those_of_a_label_file(tmp_path):
    write(tmp_path, app_labels="tier=back\nteam=shop\n")
    web = service(tmp_path, "label_file: app.labels\nlabels: {tier: front}")
    assert web["labels"] == {"tier": "front", "team": "shop"}


def test_an_env_file_sees_the_variables_of_an_earlier_one(tmp_path):
    write(tmp_path, first_env="HOST=db\n", second_env="URL=http://$HOST\n")
    web = service(tmp_path, "env_file: [first.env, second.env]")
    assert web["environment"]["URL"] == "http://db"


@pytest.mark.parametrize(("value", "image"), [("true", "app:1"), ("false", "app:2")])
def test_the_default_env_file_can_be_disabled(tmp_path, value, image):
    (tmp_path / ".env").write_text("TAG=2")
    web = service(tmp_path, "image: app:${TAG:-1}", environ={"COMPOSE_DISABLE_ENV_FILE": value})
    assert web["image"] == image


def test_a_build_secret_is_in_use_and_has_a_default_target(tmp_path):
    text = "services: {web: {build: {secrets: [token]}}}\nsecrets: {token: {environment: T}}"
    loaded = without_unused(project(tmp_path, text))
    assert list(loaded.secrets) == ["token"]
    assert loaded.services["web"]["build"]["secrets"][0]["target"] == "/run/secrets/token"


@pytest.mark.parametrize(("options", "is_path"), [("bind", True), ("size=1m", False)])
def test_the_device_of_a_local_bind_volume_is_a_path(tmp_path, options, is_path):
    volume = f"{{driver: local, driver_opts: {{o: {options}, device: ./data}}}}"
    loaded = project(tmp_path, f"services: {{web: {{image: app}}}}\nvolumes: {{data: {volume}}}")
    device = loaded.volumes["data"]["driver_opts"]["device"]
    assert device == (str(tmp_path / "data") if is_path else "./data")


def test_a_later_device_replaces_one_with_the_same_target(tmp_path):
    devices = service(tmp_path, "devices: ['/dev/a:/dev/x', '/dev/b:/dev/x', '/dev/c:r']")[
        "devices"
    ]
    assert [(device["source"], device["target"]) for device in devices] == [
        ("/dev/b", "/dev/x"),
        ("/dev/c", "/dev/c"),
    ]


@pytest.mark.parametrize(
    ("keys", "rest", "key_path"),
    [
        ("deploy: {update_config: {parallelism: 2}}", "", "services.web.deploy.update_config"),
        (
            "",
            "configs: {ini: {content: a, template_driver: golang}}",
            "configs.ini.template_driver",
        ),
    ],
)
def test_a_key_that_only_a_swarm_uses_is_reported(tmp_path, keys, rest, key_path):
    [warning] = project(tmp_path, f"services: {{web: {{image: app, {keys}}}}}\n{rest}").warnings
    assert warning.startswith(f"{key_path} has no effect here")


def test_without_interpolation_a_variable_may_stand_for_any_value(tmp_path):
    web = "{image: app, scale: $COUNT, ports: [$PORT, '80']}"
    write(tmp_path, compose_yaml=f"name: blog\nservices: {{web: {web}}}")
    model = load_uninterpolated(ProjectOptions(tmp_path, {}))
    web = model["services"]["web"]
    assert (model["name"], web["scale"]) == ("blog", "$COUNT")
    assert (web["ports"][0], web["ports"][1]["target"]) == ("$PORT", 80)

"""Which files make a project, and what it is called."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.unit.commands.compose_file.file_kit import error_text, project, refusal, write

PLAIN = "services: {web: {image: x}}\n"


@pytest.mark.parametrize(
    "name", ["compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"]
)
def test_the_file_is_found_from_a_folder_below(tmp_path: Path, name: str) -> None:
    (tmp_path / name).write_text(PLAIN)
    below = tmp_path / "a" / "b"
    below.mkdir(parents=True)
    loaded = project(below)
    assert loaded.files == (tmp_path / name,)
    assert loaded.working_dir == tmp_path


def test_the_override_file_is_merged_automatically(tmp_path: Path) -> None:
    write(tmp_path, compose_yaml=PLAIN)
    (tmp_path / "compose.override.yaml").write_text("services: {web: {hostname: h}}")
    loaded = project(tmp_path)
    assert [file.name for file in loaded.files] == ["compose.yaml", "compose.override.yaml"]
    assert loaded.services["web"]["hostname"] == "h"


def test_the_first_of_several_file_names_wins_with_a_warning(tmp_path: Path) -> None:
    (tmp_path / "docker-compose.yml").write_text("services: {old: {image: x}}")
    loaded = project(tmp_path, PLAIN)
    assert list(loaded.services) == ["web"]
    assert loaded.warnings[1] == f"Using {tmp_path}/compose.yaml"


def test_a_missing_compose_file_is_an_error_with_advice(tmp_path: Path) -> None:
    error = refusal(tmp_path)
    assert error.reason == "no configuration file provided: not found"
    assert "compose.yaml" in error_text(error)


def test_named_files_merge_in_order_and_the_first_gives_the_folder(tmp_path: Path) -> None:
    write(tmp_path, app__one_yaml=PLAIN, two_yaml="services: {web: {image: y, build: ctx}}")
    for more in (
        {"files": ["app/one.yaml", "two.yaml"]},
        {"environ": {"COMPOSE_FILE": "app/one.yaml:two.yaml"}},
        {
            "environ": {
                "COMPOSE_FILE": "app/one.yaml;two.yaml",
                "COMPOSE_PATH_SEPARATOR": ";",
            }
        },
    ):
        loaded = project(tmp_path, **more)
        assert loaded.working_dir == tmp_path / "app"
        assert loaded.services["web"]["image"] == "y"
        assert loaded.services["web"]["build"]["context"] == str(tmp_path / "app" / "ctx")


def test_dot_env_may_name_the_file_and_the_project(tmp_path: Path) -> None:
    write(tmp_path, sub__app_yaml=PLAIN)
    (tmp_path / ".env").write_text("COMPOSE_FILE=sub/app.yaml\nCOMPOSE_PROJECT_NAME=fromenv\n")
    loaded = project(tmp_path)
    assert (loaded.name, loaded.files) == ("fromenv", (tmp_path / "sub" / "app.yaml",))


def test_standard_input_is_a_file_too(tmp_path: Path) -> None:
    loaded = project(tmp_path, files=["-"], stdin="name: s\nservices: {a: {image: x, build: .}}")
    assert loaded.files == ()
    assert loaded.services["a"]["build"]["context"] == str(tmp_path)
    error = refusal(tmp_path, files=["-"], stdin="services: {a: {imag: x}}")
    assert "(stdin):1:16" in error_text(error)


def test_project_directory_sets_the_name_relative_paths_and_dot_env(tmp_path: Path) -> None:
    write(tmp_path, conf__c_yaml="services: {web: {image: 'x$T', build: .}}")
    (tmp_path / "home").mkdir()
    (tmp_path / "home" / ".env").write_text("T=1")
    loaded = project(tmp_path, files=["conf/c.yaml"], project_directory="home")
    assert loaded.name == "home"
    assert loaded.services["web"]["image"] == "x1"
    assert loaded.services["web"]["build"]["context"] == str(tmp_path / "home")


@pytest.mark.parametrize(
    ("folder", "name"),
    [("My App", "myapp"), ("_x.y-Z_1", "xy-z_1"), ("été", "t"), ("09", "09")],
)
def test_the_default_project_name_is_the_normalized_directory_name(
    tmp_path: Path, folder: str, name: str
) -> None:
    (tmp_path / folder).mkdir()
    assert project(tmp_path / folder, PLAIN).name == name


def test_the_project_name_comes_from_flag_then_environment_then_file(tmp_path: Path) -> None:
    write(tmp_path, compose_yaml="name: ${N:-file}\n" + PLAIN)
    env = {"COMPOSE_PROJECT_NAME": "env"}
    assert project(tmp_path, project_name="flag", environ=env).name == "flag"
    assert project(tmp_path, environ=env).name == "env"
    assert project(tmp_path).name == "file"
    assert project(tmp_path, environ={"N": "n"}).name == "n"


def test_an_invalid_explicit_project_name_is_refused(tmp_path: Path) -> None:
    write(tmp_path, compose_yaml=PLAIN)
    for more in ({"project_name": "My App"}, {"environ": {"COMPOSE_PROJECT_NAME": "My App"}}):
        error = refusal(tmp_path, **more)
        assert error.reason.startswith('invalid project name "My App": must consist only of')
        assert "myapp" in error_text(error)
    (tmp_path / "---").mkdir()
    assert refusal(tmp_path / "---", PLAIN).reason == "project name must not be empty"


def test_the_name_is_a_variable_in_the_file(tmp_path: Path) -> None:
    loaded = project(tmp_path, "name: shop\nservices: {web: {image: 'x-$COMPOSE_PROJECT_NAME'}}")
    assert loaded.services["web"]["image"] == "x-shop"


@pytest.mark.parametrize(
    ("path", "reason"),
    [
        ("nix.yaml", "no such file or directory"),
        ("folder", "is a directory"),
        ("/dev/zero", "larger than"),
        ("a\0b", "embedded null"),
        ("x" * 300, "file name too long"),
    ],
)
def test_an_unreadable_file_is_refused_with_the_reason(
    tmp_path: Path, path: str, reason: str
) -> None:
    (tmp_path / "folder").mkdir()
    assert reason in refusal(tmp_path, files=[path]).reason


def test_files_written_by_powershell_are_read(tmp_path: Path) -> None:
    (tmp_path / "compose.yaml").write_bytes(PLAIN.encode("utf-16"))
    assert "web" in project(tmp_path).services

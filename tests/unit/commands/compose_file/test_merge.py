"""File over file, service over service, project beside project."""

from __future__ import annotations

from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.commands.compose_file.document import parse
from labkit.commands.compose_file.kinds import FileContext
from labkit.commands.compose_file.nodes import Node, Source, plain
from labkit.commands.compose_file.normalize import without_resets
from labkit.commands.compose_file.schema import FILE
from tests.unit.commands.compose_file.file_kit import error_text, project, refusal, write

pytestmark = pytest.mark.long

BASE = """
services:
  web:
    image: x
    command: [a, b]
    ports: ['80:80', '81:81']
    volumes: ['one:/data', './log:/log']
    environment: {A: '1', B: '1'}
    labels: [l=1]
    dns: 1.1.1.1
    logging: {driver: json-file, options: {max-size: 1m, max-file: '3'}}
    depends_on: {db: {condition: service_healthy}}
    build: {context: ., args: {X: '1'}}
    ulimits: {nofile: {soft: 1, hard: 2}}
  db: {image: y}
volumes: {one: , two: }
"""


def merged(folder: Path, over: str) -> dict[str, object]:
    write(folder, base_yaml=BASE, over_yaml=over)
    return project(folder, files=["base.yaml", "over.yaml"]).services["web"]


@pytest.mark.parametrize(
    ("line", "key", "expected"),
    [
        ("command: c", "command", ["c"]),
        ("environment: [B=2, C=3]", "environment", {"A": "1", "B": "2", "C": "3"}),
        ("labels: {m: 2}", "labels", {"l": "1", "m": "2"}),
        ("dns: [8.8.8.8, 1.1.1.1]", "dns", ["1.1.1.1", "8.8.8.8"]),
        (
            "logging: {options: {max-size: 2m}}",
            "logging",
            {"driver": "json-file", "options": {"max-size": "2m", "max-file": "3"}},
        ),
        ("logging: {driver: none}", "logging", {"driver": "none"}),
        ("environment: !reset null", "environment", None),
        ("environment: {A: !reset null}", "environment", {"B": "1"}),
        ("environment: !override {Z: '1'}", "environment", {"Z": "1"}),
        ("ports: !reset []", "ports", None),
        ("ports:", "ports", 2),
        ("ports: ['80:80', '82:82']", "ports", 3),
        ("ports: !override ['90:90']", "ports", 1),
        ("volumes: ['two:/data']", "volumes", 2),
        (
            "depends_on: {db: {restart: true}}",
            "depends_on",
            {"db": {"condition": "service_healthy", "restart": True, "required": True}},
        ),
        ("ulimits: {nofile: {hard: 9}}", "ulimits", {"nofile": {"soft": 1, "hard": 9}}),
    ],
)
def test_a_second_file_merges_or_replaces_each_service_key(
    tmp_path: Path, line: str, key: str, expected: object
) -> None:
    result = merged(tmp_path, f"services:\n  web:\n    {line}\n").get(key)
    assert (len(result) if isinstance(expected, int) else result) == expected  # type: ignore[arg-type]


def test_a_mount_point_belongs_to_the_later_file(tmp_path: Path) -> None:
    result = merged(tmp_path, "services: {web: {volumes: ['two:/data:ro']}}")
    assert result["volumes"][0] == {  # type: ignore[index]
        "type": "volume",
        "source": "two",
        "target": "/data",
        "read_only": True,
        "volume": {},
    }


def test_yaml_documents_of_one_file_are_merged(tmp_path: Path) -> None:
    loaded = project(tmp_path, "services: {a: {image: x}}\n---\nservices: {a: {image: y}}\n")
    assert loaded.services["a"]["image"] == "y"


# --- merging as algebra

_KEYS = st.sampled_from(["A", "B", "C"])
_VALUES = st.sampled_from(["1", "2", "''"])
_TAG = st.sampled_from(["", "", "", "!override ", "!reset "])
_PAIRS = st.builds(
    lambda tag, pairs: tag + "{" + ", ".join(f"{k}: {v}" for k, v in pairs.items()) + "}",
    _TAG,
    st.dictionaries(_KEYS, _VALUES, max_size=3),
)
_PORTS = st.builds(
    lambda tag, ports: f"{tag}[{', '.join(ports)}]",
    _TAG,
    st.lists(st.sampled_from(["'80:80'", "'81:80'", "82", "'80:80/udp'"]), max_size=3),
)
_BODIES = st.fixed_dictionaries(
    {},
    optional={
        "image": st.sampled_from(["x", "y"]),
        "command": st.sampled_from(["a", "[]", "!reset "]),
        "environment": _PAIRS,
        "labels": _PAIRS,
        "ports": _PORTS,
        "healthcheck": st.sampled_from(["{test: a}", "{retries: 2}", "{interval: 1s}"]),
    },
)
_FILES = st.builds(
    lambda services: (
        "services: {"
        + ", ".join(
            f"{name}: {{{', '.join(f'{k}: {v}' for k, v in body.items())}}}"
            for name, body in services.items()
        )
        + "}"
    ),
    st.dictionaries(st.sampled_from(["web", "db"]), _BODIES, max_size=2),
)


def tree(text: str) -> Node:
    (document,) = parse(Source("f", text))
    return FILE.read(document, "", FileContext("f", Path("/w")))


@given(_FILES, _FILES, _FILES)
def test_merging_is_associative(first: str, two: str, three: str) -> None:
    a, b, c = tree(first), tree(two), tree(three)
    left = FILE.merge(FILE.merge(a, b), c)
    right = FILE.merge(a, FILE.merge(b, c))
    assert plain(without_resets(left)) == plain(without_resets(right))


@given(_FILES)
def test_merging_a_file_with_itself_changes_nothing(text: str) -> None:
    once = tree(text)
    assert plain(without_resets(FILE.merge(once, once))) == plain(without_resets(once))


# --- extends


def test_a_service_inherits_from_the_one_it_extends(tmp_path: Path) -> None:
    write(
        tmp_path,
        common__base_yaml="""
            services:
              root: {image: x, environment: {A: '1'}, volumes: ['./data:/data']}
              app: {extends: root, environment: {B: '1'}, env_file: [app.env]}
            """,
        common__app_env="C=1\n",
    )
    loaded = project(
        tmp_path,
        """
        services:
          web:
            extends: {file: common/base.yaml, service: app}
            environment: {B: '2'}
          api: {extends: web, image: y}
        """,
    )
    web = loaded.services["web"]
    assert web["environment"] == {"A": "1", "B": "2", "C": "1"}
    assert web["volumes"][0]["source"] == str(tmp_path / "common" / "data")
    assert loaded.services["api"]["image"] == "y"
    assert "extends" not in web


@pytest.mark.parametrize(
    ("text", "sentence", "advice"),
    [
        (
            "services:\n  web: {extends: bse}\n  base: {image: x}\n",
            'service "bse" not found',
            "did you mean 'base'?",
        ),
        (
            "services:\n  a: {extends: b}\n  b: {extends: a}\n",
            "Circular reference:\n  a in ",
            "compose.yaml:2:7",
        ),
        (
            "services:\n  a: {extends: {file: nix.yaml, service: b}}\n",
            "nix.yaml: no such file or directory",
            "compose.yaml:2:",
        ),
    ],
)
def test_invalid_extends_is_refused_with_advice(
    tmp_path: Path, text: str, sentence: str, advice: str
) -> None:
    error = refusal(tmp_path, text)
    assert sentence in error.reason
    assert advice in error_text(error)


# --- include


def test_an_included_project_keeps_its_own_folder_and_variables(tmp_path: Path) -> None:
    write(
        tmp_path,
        infra__compose_yaml="""
            services:
              db: {image: 'pg:$TAG', volumes: ['./init:/init', 'data:/data']}
            volumes: {data: }
            """,
        tools__a_yaml="services: {tool: {image: 'a$WHO'}}",
        tools__b_yaml="services: {tool: {hostname: h, build: .}}",
        who_env="WHO=me\n",
    )
    (tmp_path / "infra" / ".env").write_text("TAG=15\n")
    loaded = project(
        tmp_path,
        """
        include:
          - infra/compose.yaml
          - path: [tools/a.yaml, tools/b.yaml]
            project_directory: .
            env_file: who.env
        services:
          web: {image: 'x$TAG', depends_on: [db]}
        """,
    )
    assert loaded.services["db"]["image"] == "pg:15"
    assert loaded.services["db"]["volumes"][0]["source"] == str(tmp_path / "infra" / "init")
    assert loaded.services["tool"]["image"] == "ame"
    assert loaded.services["tool"]["build"]["context"] == str(tmp_path)
    assert loaded.services["web"]["image"] == "x"
    assert loaded.volumes["data"]["name"].endswith("_data")


def test_file_amends_and_extends_an_included_service(tmp_path: Path) -> None:
    """The expected values are those of Docker Compose 5.5."""
    write(tmp_path, inner_yaml="services: {web: {image: x, command: theirs, ports: ['81:80']}}")
    text = "include: [inner.yaml]\nservices:\n  web: {command: mine, ports: ['82:80']}\n"
    text += "  copy: {extends: web}"
    for service in project(tmp_path, text).services.values():
        assert (service["image"], service["command"]) == ("x", ["mine"])
        assert [port["published"] for port in service["ports"]] == ["81", "82"]


def test_first_of_two_included_definitions_wins(tmp_path: Path) -> None:
    write(tmp_path, a_yaml="services: {web: {image: x}}", b_yaml="services: {web: {image: y}}")
    assert project(tmp_path, "include: [a.yaml, b.yaml]").services["web"]["image"] == "x"


def test_an_override_file_changes_what_was_included(tmp_path: Path) -> None:
    write(tmp_path, inner_yaml="services: {web: {image: x}}")
    (tmp_path / "compose.override.yaml").write_text("services: {web: {image: y}}")
    assert project(tmp_path, "include: [inner.yaml]").services["web"]["image"] == "y"


def test_an_include_cycle_is_drawn(tmp_path: Path) -> None:
    write(tmp_path, inner_yaml="include: [compose.yaml]\nservices: {a: {image: x}}")
    error = refusal(tmp_path, "include: [inner.yaml]")
    assert error.reason == (
        f"include cycle detected:\n{tmp_path}/compose.yaml\n"
        f" include {tmp_path}/inner.yaml\n include {tmp_path}/compose.yaml"
    )

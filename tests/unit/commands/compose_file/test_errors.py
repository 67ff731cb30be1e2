"""Mistakes people make in compose files: Compose's sentence, the place, and the remedy."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from labkit.commands.compose_file import ComposeFileError, load, render
from labkit.commands.compose_file.model import ProjectOptions
from labkit.commands.compose_file.schema import SERVICE
from tests.unit.commands.compose_file.file_kit import project, refusal

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("text", "sentence", "location", "advice"),
    [
        (
            "services:\n  web:\n    imge: nginx\n",
            "services.web additional properties 'imge' not allowed",
            "3:5",
            "did you mean 'image'?",
        ),
        (
            "services:\n  web:\n    image: x\n    depend-on: [a]\n",
            "services.web additional properties 'depend-on' not allowed",
            "4:5",
            "did you mean 'depends_on'?",
        ),
        (
            "service:\n  web: {image: x}\n",
            "(root) additional properties 'service' not allowed",
            "1:1",
            "did you mean 'services'?",
        ),
        (
            "web:\n  image: x\n",
            "(root) additional properties 'web' not allowed",
            "1:1",
            "belongs under 'services:'",
        ),
        (
            "services:\n  web:\n  image: x\n",
            "services.web must be a mapping",
            "2:3",
            "'image' is at the same level as 'web'",
        ),
        (
            "services:\n  web:\n    image: x\nports: ['80:80']\n",
            "(root) additional properties 'ports' not allowed",
            "4:1",
            "'ports' describes a service",
        ),
        ("services:\n  - web\n", "services must be a mapping", "1:1", ""),
        (
            "services:\n  web:\n    image: x\n    ports: '80:80'\n",
            "services.web.ports must be a list",
            "4:5",
            "write it as a list: ['80:80']",
        ),
        (
            "services:\n  web:\n    image: x\n    environment:\n      - A: b\n",
            "services.web.environment.0 must be a string",
            "5:9",
            "write '- A=…'",
        ),
        (
            "services:\n  web:\n    image: 5\n",
            "services.web.image must be a string",
            "3:5",
            'write it in quotes: "5"',
        ),
        (
            "services:\n  web:\n    image: x\n    healthcheck: {interval: 10}\n",
            "services.web.healthcheck.interval must be a string",
            "4:19",
            "10s",
        ),
        (
            "services:\n  web:\n    image: x\n    tty: maybe\n",
            "services.web.tty must be a boolean",
            "4:5",
            "true or false",
        ),
        (
            "services:\n  web:\n    image: x\n    mem_limit: 5 apples\n",
            "services.web.mem_limit invalid size: '5 apples'",
            "4:5",
            "512m",
        ),
        (
            "services:\n  my web:\n    image: x\n",
            "services additional properties 'my web' not allowed",
            "2:3",
            "names may contain only",
        ),
        (
            "services:\n  w:\n    image: x\n    depends_on: {w: {condition: service_helthy}}\n",
            "services.w.depends_on.w.condition must be one of",
            "4:22",
            "did you mean 'service_healthy'?",
        ),
        (
            "services:\n  w:\n    image: x\n    healthcheck: {test: [curl, x]}\n",
            'must start either by "CMD", "CMD-SHELL" or "NONE"',
            "4:19",
            "['CMD', 'curl', …]",
        ),
        (
            "services:\n  w:\n    image: x\n    command: echo 'a\n",
            "services.w.command invalid command line string",
            "4:5",
            "a quote is opened",
        ),
        (
            "services:\n  w: {image: x, depends_on: {db: {restart: true}}}\n  db: {image: x}\n",
            "services.w.depends_on.db missing property 'condition'",
            "2:30",
            "",
        ),
        (
            "services:\n  w: {image: x, ulimits: {nofile: {soft: 1}}}\n",
            "services.w.ulimits.nofile missing property 'hard'",
            "2:27",
            "",
        ),
        (
            "services:\n  w:\n    image: x\n    ports:\n      - 8080: 80\n",
            "services.w.ports.0 additional properties '8080' not allowed",
            "5:9",
            "write '- 8080:80', without a space",
        ),
        (
            "services:\n  w:\n    image: x\n    environment: A=b\n",
            "services.w.environment must be a mapping",
            "4:5",
            "write it as a list: ['A=b']",
        ),
        (
            "services:\n  w:\n    image: x\n    environment:\n      - A = b\n",
            "services.w.environment.0 A is declared with a trailing space",
            "5:9",
            "write '- A=b'",
        ),
        (
            "services:\n  w:\n    image x\n",
            "services.w must be a mapping",
            "2:3",
            "a ':' is missing after 'image'",
        ),
        (
            "services:\n  w:\n    - image: x\n",
            "services.w must be a mapping",
            "2:3",
            "leave out the '-'",
        ),
        (
            "services:\n  w:\n    image:x\n    ports: [80]\n",
            "yaml: line 4: mapping values are not allowed in this context",
            "4:10",
            "'image:x' on line 3 needs a space after its ':'",
        ),
        ("networks: {n: {driver: 1}}\n", "networks.n.driver must be a string", "1:16", ""),
    ],
)
def test_a_schema_violation_is_reported_with_position_and_advice(
    tmp_path: Path, text: str, sentence: str, location: str, advice: str
) -> None:
    error = refusal(tmp_path, text)
    assert error.reason == f"validating {tmp_path}/compose.yaml: {sentence}" or (
        sentence in error.reason
    )
    assert str(error.mark) == f"compose.yaml:{location}"
    assert advice in error.advice


@pytest.mark.parametrize(
    ("text", "sentence", "location", "advice"),
    [
        (
            "services:\n  web:\n    ports: [80]\n",
            'service "web" has neither an image nor a build context specified',
            "2:3",
            "add 'image: NAME'",
        ),
        (
            "services:\n  web: {image: x, networks: [frnt]}\nnetworks: {front: }\n",
            'service "web" refers to undefined network frnt',
            "2:30",
            "did you mean 'front'?",
        ),
        (
            "services:\n  web:\n    image: x\n    volumes:\n      - data:/d\n",
            'service "web" refers to undefined volume data',
            "5:9",
            "add 'data:', indented, under a top-level 'volumes:'",
        ),
        (
            "services:\n  web: {image: x, secrets: [pw]}\n",
            'service "web" refers to undefined secret pw',
            "2:29",
            "secrets",
        ),
        (
            "services:\n  web: {image: x, configs: [c]}\n",
            'service "web" refers to undefined config c',
            "2:29",
            "configs",
        ),
        (
            "services:\n  web: {image: x, depends_on: [bd]}\n  db: {image: x}\n",
            'service "web" depends on undefined service "bd"',
            "2:32",
            "services here: web, db",
        ),
        (
            "services:\n  web: {image: x, depends_on: [db]}\n  db: {image: x, profiles: [p]}\n",
            'service "web" depends on undefined service "db"',
            "2:32",
            "add --profile p",
        ),
        (
            "services:\n  web: {image: x, network_mode: host, networks: [a]}\nnetworks: {a: }\n",
            'service "web" declares mutually exclusive `network_mode` and `networks`',
            "2:19",
            "keep one of the two",
        ),
        (
            "services:\n  web: {image: x, scale: 2, deploy: {replicas: 3}}\n",
            "can't set distinct values on 'scale' and 'deploy.replicas'",
            "2:19",
            "",
        ),
        (
            "services:\n  web: {image: x, scale: 2, container_name: cc}\n",
            "services.web: can't set container_name and scale as container name must be unique",
            "2:29",
            "remove container_name",
        ),
    ],
)
def test_an_inconsistent_project_is_reported_with_position_and_advice(
    tmp_path: Path, text: str, sentence: str, location: str, advice: str
) -> None:
    error = refusal(tmp_path, text)
    assert error.reason.endswith(f"{sentence}: invalid compose project")
    assert str(error.mark) == f"compose.yaml:{location}"
    assert advice in error.advice


@pytest.mark.parametrize(
    ("section", "sentence", "location"),
    [
        (
            "networks: {a: {external: true, driver: bridge}}",
            'networks.a: conflicting parameters "external" and "driver" specified',
            "2:32",
        ),
        ("secrets: {a: {}}", "secrets.a: one of file|environment must be set", "2:11"),
        (
            "configs: {a: {file: x, content: y}}",
            "configs.a: file|environment|content attributes are mutually exclusive",
            "2:24",
        ),
        (
            "services: {b: {image: x, container_name: cc}}",
            'services.b: container name "cc" is already in use by service web',
            "2:26",
        ),
        (
            "services: {b: {provider: {type: x}}}",
            'service "b" uses a provider, which is not supported: invalid compose project',
            "2:16",
        ),
        (
            "include: [https://example.com/compose.yaml]",
            "example.com/compose.yaml: remote compose files are not supported",
            "2:11",
        ),
    ],
)
def test_impossible_settings_are_refused(
    tmp_path: Path, section: str, sentence: str, location: str
) -> None:
    first = "services: {web: {image: x, container_name: cc}}\n"
    (tmp_path / "first.yaml").write_text(first, encoding="utf-8")
    (tmp_path / "second.yaml").write_text(f"# second\n{section}\n", encoding="utf-8")
    error = refusal(tmp_path, files=["first.yaml", "second.yaml"])
    assert error.reason.endswith(sentence)
    assert str(error.mark) == f"second.yaml:{location}"


def test_unsupported_keys_are_reported(tmp_path: Path) -> None:
    loaded = project(tmp_path, "services: {w: {image: x, cpu_rt_runtime: 400ms, cpu_count: 0}}")
    assert loaded.warnings == (
        "services.w.cpu_rt_runtime has no effect: real-time scheduling is not supported",
    )


def test_a_mistyped_mount_option_is_reported(tmp_path: Path) -> None:
    loaded = project(tmp_path, "services: {w: {image: x, volumes: ['./a:/b:r0']}}")
    (warning,) = loaded.warnings
    assert warning.endswith("'./a:/b:r0' has an unknown option 'r0', which is ignored")


def test_the_legacy_external_network_name_is_warned_about(tmp_path: Path) -> None:
    loaded = project(
        tmp_path, "services: {w: {image: x}}\nnetworks: {a: {external: {name: other}}}"
    )
    assert loaded.networks["a"] == {"name": "other", "ipam": {}, "external": True}
    assert loaded.warnings == (
        "networks.a: external.name is deprecated. Please set name and external: true",
    )


def test_a_cycle_is_named_with_its_path(tmp_path: Path) -> None:
    error = refusal(
        tmp_path,
        """\
        services:
          top: {image: x, depends_on: [a]}
          a: {image: x, depends_on: [b]}
          b: {image: x, links: [c]}
          c: {image: x, depends_on: {a: {condition: service_healthy}}}
        """,
    )
    assert error.reason == "dependency cycle detected: a -> b -> c -> a"
    assert str(error.mark) == "compose.yaml:3:30"


def test_a_long_chain_is_no_cycle(tmp_path: Path) -> None:
    lines = [f"  s{n}: {{image: x, depends_on: [s{n + 1}]}}" for n in range(3000)]
    loaded = project(tmp_path, "services:\n" + "\n".join(lines) + "\n  s3000: {image: x}\n")
    assert len(loaded.services) == 3001


def test_extends_and_include_chains_are_limited_to_50(tmp_path: Path) -> None:
    lines = [f"  s{n}: {{extends: s{n + 1}}}" for n in range(3000)]
    text = "services:\n" + "\n".join(lines) + "\n  s3000: {image: x}\n"
    assert "extends a chain of more than 50 services" in refusal(tmp_path, text).reason
    for n in range(199):
        (tmp_path / f"i{n}.yaml").write_text(f"include: [i{n + 1}.yaml]\n")
    (tmp_path / "i199.yaml").write_text("services: {a: {image: x}}\n")
    error = refusal(tmp_path, files=["i0.yaml"])
    assert error.reason == "more than 50 files include one another"


def test_excessive_total_interpolation_size_is_refused(tmp_path: Path) -> None:
    (tmp_path / ".env").write_text("BIG=" + "x" * 500_000)
    lines = "\n".join(f"  k{n}: $BIG" for n in range(5000))
    assert "too long in total" in refusal(tmp_path, f"x-a:\n{lines}\n").reason


def test_a_file_cannot_move_the_cursor(tmp_path: Path) -> None:
    error = refusal(tmp_path, 'services: {web: {"\\e[2J": 1, image: x}}')
    assert "'·[2J'" in error.message
    (tmp_path / "compose.yaml").write_bytes(b"a: \x1b[2J\n")
    assert "\x1b" not in refusal(tmp_path).message


def test_the_obsolete_version_key_draws_a_warning(tmp_path: Path) -> None:
    loaded = project(tmp_path, "version: 3.8\nservices: {web: {image: x}}")
    (warning,) = loaded.warnings
    assert warning == (
        f"{tmp_path}/compose.yaml: the attribute `version` is obsolete, it will be ignored, "
        "please remove it to avoid potential confusion"
    )


# --- whatever is thrown at it

_VOCABULARY = (
    "services web image build ports volumes networks environment command depends_on extends "
    "include x-a secrets configs deploy healthcheck test file name external $A ${B:-c} ${ << "
    "!reset !override * & &a *a 80:80 ./x true null 5 1.5 '' [ ] { } - : , | > # ~ default"
)
_WORDS = st.sampled_from(_VOCABULARY.split())
_GLUE = st.sampled_from(["\n", "\n  ", "\n    ", " ", ": ", ": {", "}", "- ", ", "])
_YAMLISH = st.lists(st.one_of(_WORDS, _GLUE), max_size=40).map("".join)
_LEAVES = st.one_of(st.none(), st.booleans(), st.integers(), st.floats(), _WORDS, st.text())
_TREES = st.recursive(
    _LEAVES,
    lambda inner: st.one_of(
        st.lists(inner, max_size=3),
        st.dictionaries(st.one_of(_WORDS, st.text()), inner, max_size=4),
    ),
    max_leaves=12,
)


def attempt(folder: Path, content: bytes) -> None:
    """Either a project that prints and reads again as itself, or an error of our own."""
    (folder / "compose.yaml").write_bytes(content)
    try:
        loaded = load(ProjectOptions(folder, {"A": "1"}))
    except ComposeFileError:
        return
    (folder / "compose.yaml").write_text(render(loaded), encoding="utf-8")
    reloaded = load(ProjectOptions(folder, {}))
    assert reloaded.services == loaded.services


def test_a_name_that_equals_an_omitted_field_is_rendered(tmp_path: Path) -> None:
    service = {"image": "x", "networks": ["resources"], "environment": ["command"]}
    text = yaml.safe_dump({"services": {"web": service}, "networks": {"resources": None}})
    (tmp_path / "compose.yaml").write_text(text)
    rendered = yaml.safe_load(render(load(ProjectOptions(tmp_path, {}))))
    assert rendered["services"]["web"] == {
        "image": "x",
        "networks": {"resources": None},
        "environment": {"command": None},
    }


@given(st.binary(max_size=200))
def test_arbitrary_bytes_load_or_are_refused_cleanly(
    tmp_path_factory: pytest.TempPathFactory, content: bytes
) -> None:
    attempt(_folder(tmp_path_factory), content)


@given(_YAMLISH)
def test_yaml_like_text_loads_or_is_refused_cleanly(
    tmp_path_factory: pytest.TempPathFactory, text: str
) -> None:
    attempt(_folder(tmp_path_factory), text.encode())


@given(st.sampled_from(list(SERVICE.fields)), _TREES)
def test_any_value_of_a_service_key_loads_or_is_refused_cleanly(
    tmp_path_factory: pytest.TempPathFactory, name: str, value: object
) -> None:
    tree = {"services": {"web": {"image": "x", name: value}}}
    attempt(_folder(tmp_path_factory), yaml.safe_dump(tree, allow_unicode=True).encode())


_FOLDERS: dict[int, Path] = {}


def _folder(factory: pytest.TempPathFactory) -> Path:
    if id(factory) not in _FOLDERS:
        _FOLDERS[id(factory)] = factory.mktemp("any")
    return _FOLDERS[id(factory)]

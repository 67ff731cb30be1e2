"""daemon.json: what is honoured, and the sentence for everything else."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from labkit.base.errors import InvalidParameter
from labkit.host.engine.core.settings import AddressPool, Settings, read_settings, with_log_defaults
from labkit.host.engine.model.host_config import LogConfig


def written(folder: Path, content: Any) -> Path:
    file = folder / "daemon.json"
    file.write_text(content if isinstance(content, str) else json.dumps(content))
    return file


def test_no_file_means_dockers_defaults(tmp_path: Path) -> None:
    assert read_settings(tmp_path / "daemon.json") == Settings()


def test_the_settings_file_takes_effect(tmp_path: Path) -> None:
    settings = read_settings(written(tmp_path, {
        "log-driver": "local", "log-opts": {"max-size": "2m"}, "labels": ["a=b"],
        "default-address-pools": [{"base": "10.0.0.0/8", "size": 16}], "userns-remap": "ann",
    }))  # fmt: skip
    assert settings.log == LogConfig("local", {"max-size": "2m"})
    assert settings.pools == (AddressPool("10.0.0.0/8", 16),)
    assert settings.labels == ("a=b",)
    assert settings.userns_remap == "ann"


@pytest.mark.parametrize(
    ("content", "message"),
    [
        ({"frob": 1}, "the following directives don't match any configuration option: frob"),
        ("{", "Expecting property name"),
        ([], "must contain a JSON object"),
        ({"log-driver": "gelf"}, "no log driver named 'gelf' is registered"),
        ({"log-opts": {"frob": "1"}}, "unknown log opt 'frob' for json-file log driver"),
        ({"log-opts": {"max-size": 1}}, "log-opts must be an object of strings"),
        ({"labels": ["x"]}, "bad attribute format: x"),
        ({"userns-remap": 1}, "userns-remap must be a string"),
        ({"labels": "x"}, "labels must be a list of strings"),
        ({"default-address-pools": [{"base": "10.0.0.0/16", "size": 8}]}, "does not fit"),
        ({"default-address-pools": [{"base": "x"}]}, "invalid default address pool"),
    ],
)
def test_a_file_that_cannot_be_used_is_refused_by_name(
    tmp_path: Path, content: Any, message: str
) -> None:
    with pytest.raises(InvalidParameter, match="unable to configure the Docker daemon") as caught:
        read_settings(written(tmp_path, content))
    assert message in caught.value.message
    assert "daemon.json" in caught.value.message


def test_default_log_options_apply_only_to_the_default_driver() -> None:
    settings = Settings(log=LogConfig("json-file", {"max-size": "1m", "max-file": "2"}))
    assert with_log_defaults(settings, LogConfig("", None)) == settings.log
    explicit = with_log_defaults(settings, LogConfig("json-file", {"max-size": "9m"}))
    assert explicit.config == {"max-size": "9m", "max-file": "2"}
    assert with_log_defaults(settings, LogConfig("none", None)) == LogConfig("none", {})

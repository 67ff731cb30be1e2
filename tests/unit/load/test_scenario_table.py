"""Scenarios as plain data: what is refused and how, and that no table ends in a traceback."""

import json
import random
import tomllib
from dataclasses import asdict

import pytest
import tomli_w

from labkit.base.errors import InvalidParameter
from labkit.commands.lab.scenario_variables import with_variables
from labkit.load.options import parse_options
from labkit.load.scenario import Scenario
from labkit.load.scenario_table import parse_scenario
from tests.unit.load.test_session import FORM_SCENARIO, TOKEN_SCENARIO

WRITE = "POST / a={{id}}"
WORKER_SCENARIO = {"write": WRITE, "read": {"request": "/", "until": 'json $.a == "b"'}, "rate": 2}
SCENARIOS = (TOKEN_SCENARIO, FORM_SCENARIO, WORKER_SCENARIO)


@pytest.mark.parametrize(
    ("table", "message"),
    [
        ({"write": "POST / {'a': '{{id}}', 'b': 's3cr3t'}"}, "not valid JSON"),
        ({"write": 'POST / {"a": {{id}}}'}, "not valid JSON"),
        ({"write": 'POST / {“a”: "{{id}}"}'}, "straight double quotes"),
        ({"headers": ["A: {{token}}"]}, "no placeholder {{token}}"),
        ({"headers": ["Bearer s3cr3t"]}, "`headers` is not valid"),
        ({"setup": "POST / a={{pasword}}"}, "did you mean {{password}}"),
        ({"setup": "POST / a={{id}}"}, "`setup` is not valid: there is no placeholder {{id}}"),
        ({"setup": {"request": "/", "until": "x"}}, "may have headers, capture, once"),
        ({"setup": {"request": "/", "capture": {"a": "xpath /a"}}}, "json, header, form"),
        ({"setup": {"request": "/", "capture": {"a": "json $.["}}}, "not valid after `json`"),
        ({"setup": {"request": "/", "capture": {"id": "json $.id"}}}, "another name"),
        ({"setup": "GET http://elsewhere/"}, "must begin with /"),
        ({"setup": ["/"] * 51}, "at most 50"),
        ({"read": {"request": "/", "until": "json $.done"}}, "== or !="),
    ],
)
def test_a_wrong_scenario_is_refused_without_quoting_a_secret(table, message):
    with pytest.raises(InvalidParameter) as refusal:
        parse_scenario({"write": WRITE, **table})
    text = f"{refusal.value.message} {refusal.value.hint}"
    assert (message in text, "s3cr3t" in text) == (True, False)


@pytest.mark.parametrize("table", SCENARIOS)
def test_a_scenario_passes_through_a_file_and_to_another_process(table):
    scenario = parse_scenario(tomllib.loads(tomli_w.dumps(table)))
    assert Scenario.from_json(json.loads(json.dumps(asdict(scenario)))) == scenario


def test_the_flag_overrides_the_files_rate():
    assert parse_options({"scenario": WORKER_SCENARIO}).rate == 2
    assert parse_options({"scenario": WORKER_SCENARIO, "rate": 7}).scenario.rate == 7


def test_only_the_named_variables_are_taken_and_the_environment_comes_first(tmp_path):
    scenario = parse_scenario({"write": "POST / {{id}}={{env.A}}{{env.B}}"})
    with pytest.raises(InvalidParameter, match=r"no value for \{\{env.B\}\}"):
        with_variables(scenario, tmp_path, {"A": "1"})
    (tmp_path / ".env").write_text('A=2\r\nB="s3cr3t"\r\nC=4\r\n', "utf-8-sig")
    scenario = with_variables(scenario, tmp_path, {"A": "1", "D": "5"})
    assert scenario.environment == {"A": "1", "B": "s3cr3t"}
    assert "s3cr3t" not in repr(scenario)


PIECES = (*"{}[]()\"'\\ \n\0$?@*.:;/é", "{{", "}}", "{{id}}", "{{env.}}", " == ", "9" * 5000)
OTHERS = (None, True, -1, float("nan"), "", [], {}, [[]], {"request": {}}, "[" * 5000)


def mutated(value, rng):
    if rng.random() < 0.1:
        return rng.choice(OTHERS)
    if isinstance(value, dict):
        key = rng.choice(list(value))
        return {**value, key: mutated(value[key], rng)}
    if isinstance(value, list):
        index = rng.randrange(len(value))
        return [*value[:index], mutated(value[index], rng), *value[index + 1 :]]
    text, start = str(value), rng.randrange(len(str(value)))
    return text[:start] + "".join(rng.choices(PIECES, k=2)) + text[start + rng.randrange(4) :]


def test_a_damaged_scenario_is_read_or_refused():
    rng, refused = random.Random(183), 0
    for _ in range(600):
        try:
            parse_options({"scenario": mutated(rng.choice(SCENARIOS), rng)})
        except InvalidParameter:
            refused += 1
    assert 100 < refused < 600

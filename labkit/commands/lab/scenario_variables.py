"""The values for a scenario's `{{env.NAME}}`: from the environment, or else from `.env`."""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path

from labkit.commands.compose_file.dotenv import read_variables
from labkit.commands.compose_file.locate import read_source
from labkit.load.scenario import Scenario


def with_variables(scenario: Scenario, directory: Path, environment: Mapping[str, str]) -> Scenario:
    """Return a scenario with the variables that it names, and no others. Raises LabkitError."""
    variables, path = dict(environment), directory / ".env"
    if not set(scenario.environment_names) <= variables.keys() and path.is_file():
        in_file = read_variables(read_source(str(path)), environment, lambda _: None)
        variables = {name: value for name, value in in_file.items() if value} | variables
    return scenario.with_environment(variables)

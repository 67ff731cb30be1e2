"""The share of the machine that a learner's lessons may use, and which labs stop beyond it."""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from contextlib import suppress
from typing import NamedTuple

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import InvalidParameter
from labkit.base.lab.paths import LabPaths
from labkit.base.lab.start_options import start_option
from labkit.base.linux.available_memory import total_bytes, total_cores
from labkit.base.variables import ENVIRONMENT

MEMORY_SETTING = "LABKIT_LESSON_MEMORY"
CPU_SETTING = "LABKIT_LESSON_CPU"


class Budget(NamedTuple):
    """The memory of all lessons' labs, and the CPU of those that are not needed."""

    memory_bytes: float
    cores: float


class Demand(NamedTuple):
    """What one running lab uses. `used_at` is a Unix time."""

    name: str
    memory_bytes: float
    cores: float
    used_at: float
    is_needed: bool


def read_budget(paths: LabPaths) -> Budget:
    """Return the budget that the settings give. Raises InvalidParameter."""
    # JupyterHub announces a user's limits, also where it does not enforce them.
    memory = min(total_bytes(), _hub_limit("MEM_LIMIT"))
    cores = min(total_cores(), _hub_limit("CPU_LIMIT"))
    return Budget(
        _amount(MEMORY_SETTING, start_option(paths, MEMORY_SETTING) or "50%", memory, parse_bytes),
        _amount(CPU_SETTING, start_option(paths, CPU_SETTING) or "25%", cores, float),
    )


def has_default_share(paths: LabPaths) -> bool:
    """Return whether neither a setting nor a hub says how much memory the lessons may use."""
    return not start_option(paths, MEMORY_SETTING) and _hub_limit("MEM_LIMIT") == math.inf


def shared_budget(
    budget: Budget, demands: Iterable[Demand], available_bytes: int, foreign_labs: int
) -> Budget:
    """Return the default budget on a machine where other users run `foreign_labs` labs.

    A learner gets an equal part of what is free or already theirs. With 29 other labs, 5.7 GB free
    and 300 MB in their own, that is 200 MB, so their unused labs stop. What stays free is then
    enough for the whole class to open the next lesson at the same moment.
    """
    own_bytes = sum(lab.memory_bytes for lab in demands)
    part_bytes = (available_bytes + own_bytes) / (foreign_labs + 1)
    return Budget(min(budget.memory_bytes, part_bytes), budget.cores)


def _hub_limit(variable: str) -> float:
    with suppress(KeyError, ValueError):
        if (limit := float(ENVIRONMENT[variable])) > 0:
            return limit
    return math.inf


def _amount(setting: str, text: str, whole: float, parse: Callable[[str], float]) -> float:
    with suppress(ValueError, ArithmeticError, InvalidParameter):
        amount = whole * float(text[:-1]) / 100 if text.endswith("%") else parse(text)
        if 0 <= amount < math.inf:
            return amount
    example = "a size such as 2g" if setting == MEMORY_SETTING else "a number of cores such as 0.5"
    raise InvalidParameter(
        f"invalid {setting}: {text!r}", hint=f"set it to a share such as 25%, or to {example}"
    )


def labs_to_stop(demands: Iterable[Demand], budget: Budget, missing_bytes: int = 0) -> list[str]:
    """Return the labs that must stop, the one unused longest first.

    `missing_bytes` is what the machine lacks: the shares of many users can exceed its memory.
    """
    labs = list(demands)
    candidates = [lab for lab in labs if not lab.is_needed]
    # A lab that exceeds the CPU's share alone has to stop anyway, so no other stops for it.
    candidates.sort(key=lambda lab: (lab.cores <= budget.cores, lab.used_at, lab.name))
    excess_bytes = max(sum(lab.memory_bytes for lab in labs) - budget.memory_bytes, missing_bytes)
    names = []
    while candidates and (excess_bytes > 0 or sum(lab.cores for lab in candidates) > budget.cores):
        lab = candidates.pop(0)
        excess_bytes -= lab.memory_bytes
        names.append(lab.name)
    return names

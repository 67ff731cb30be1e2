"""The replay that proves a scenario: its writes are acknowledged, and read back under controls."""

from __future__ import annotations

import time
from itertools import islice
from typing import NamedTuple

from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.reader import ReadJob, read_back
from labkit.load.request import ids, new_id_prefix
from labkit.load.scenario_table import parse_scenario
from labkit.load.session import Session
from labkit.load.writes import write_of
from labkit.practice.project.start.derivation import Proposal

WRITES = 4
"""One write would not show a value that must be unique, or a read that shows only the latest."""
_STORE_S = 5.0


class Failure(NamedTuple):
    """Why a proposal is wrong."""

    reason: str
    is_of_read: bool = False


async def replay(proposal: Proposal, target: Target) -> Failure | None:
    """Play a proposal as `load` and the checks do, and return what has failed."""
    scenario = parse_scenario(proposal.table).with_environment(proposal.variables)
    session, prefix, writes = Session(scenario), new_id_prefix(), []
    for number, identifier in enumerate(islice(ids(prefix, 1), WRITES), 1):
        sent = await session.write(target, Connections(), identifier)
        if sent.exchange.failure:
            reason = sent.exchange.describe()[1]
            if 400 <= sent.exchange.status < 500 and not sent.exchange.body.startswith(b"<"):
                reason += f" ({sent.exchange.first_line()})" * ("(" not in reason)
            return Failure(f"write {number}, {scenario.write.request}: {reason}")
        writes.append(write_of(scenario, identifier, time.time(), sent.values))
    job = ReadJob(
        target=target,
        scenario=scenario,
        id_prefix=prefix,
        timeout_s=_STORE_S,
        session=session.state,
        writes=writes,
    )
    result = await read_back(job)
    if result.is_controlled and not result.absent:
        return None
    reason = (
        result.problem or f"{scenario.read} shows {WRITES - len(result.absent)} of {WRITES} writes"
    )
    return Failure(reason, is_of_read=True)

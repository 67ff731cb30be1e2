"""`%lab elections`: measure how long simulated Raft clusters take to replace a crashed leader."""

from __future__ import annotations

import statistics
from collections.abc import Sequence
from typing import TYPE_CHECKING

from labkit.base.errors import InvalidParameter
from labkit.commands.grammar.tree import Command
from labkit.commands.surface import Table

if TYPE_CHECKING:
    from labkit.client import LabClient


_COLUMNS = ("TIMEOUT", "ELECTIONS", "MEDIAN", "SLOWEST", "SPLIT VOTES")
_TIMEOUTS_MAX = 4

TABLE = Command(
    "",
    "[OPTIONS] [TIMEOUT_MS...]",
    """Crash the leader of a simulated Raft cluster repeatedly, and time the elections

Each server draws its election timeout between TIMEOUT_MS (default 150) and twice that.
SPLIT VOTES is the share of elections that needed more than one term.
Assign the result and call its plot() method for a histogram.""",
    "",
    operands=(0, _TIMEOUTS_MAX),
    flags="""\
--latency int | Time that a message takes, in ms (default 15)
--runs int | Number of elections for each timeout (default 200)
--servers int | Number of servers, 3 to 9 (default 5)
--sliders | Show the histogram with sliders for these settings
""",
)


def measure_elections(
    client: LabClient, timeouts_ms: Sequence[str | int], *, servers: int, latency_ms: int, runs: int
) -> Table:
    """Return a row for each timeout, whose record has every duration. Raises LabkitError."""
    rows, records = [], []
    for timeout in map(str, timeouts_ms):
        if not timeout.isdecimal():
            raise InvalidParameter(
                f"cannot measure elections: the timeout {timeout!r} is not a whole number of ms",
                hint="%lab elections 50 150",
            )
        settings = {
            "timeout_ms": timeout,
            "servers": servers,
            "latency_ms": latency_ms,
            "runs": runs,
        }
        query = {name: str(value) for name, value in settings.items()}
        elections = client.json("GET", "/v1/raft/elections", query=query)
        durations_ms = [election["duration_ms"] for election in elections]
        split_share = sum(election["terms"] > 1 for election in elections) / len(elections)
        rows.append(
            (
                f"{timeout}-{2 * int(timeout)} ms",
                str(len(elections)),
                f"{statistics.median(durations_ms):.0f} ms",
                f"{max(durations_ms):.0f} ms",
                f"{split_share:.0%}",
            )
        )
        records.append({**settings, "timeout_ms": int(timeout), "durations_ms": durations_ms})
    return Table.aligned(_COLUMNS, rows, records)

"""The TCP connections of containers, read from /proc/net/tcp with caching and rate limiting.

Each read walks the machine's whole connection table, across all namespaces, and takes 15 ms or
more. A namespace is therefore read again only after packets have passed through it, and all reads
together use at most a thirtieth of a CPU.
"""

from __future__ import annotations

import contextlib
import time
from collections import deque
from collections.abc import Collection
from dataclasses import dataclass

from labkit.base.network.socket_probe import parse_proc_address, read_table
from labkit.base.types import JsonDict

MACHINE_KEY = ("", 0)
"""The key of the daemon's own namespace, which is the machine's."""
_LISTENING = "0A"
_CONNECTED_STATES = frozenset({"01", "04", "05", "06", "08", "09", "0B"})
"""ESTABLISHED and the closing states (include/net/tcp_states.h). TIME_WAIT keeps a short connection
visible for a minute.
"""
_MIN_AGE_S, _MAX_AGE_S, _CPU_SHARE_DIVISOR = 2.0, 60.0, 30


@dataclass(frozen=True, slots=True)
class _CacheEntry:
    at_s: float
    traffic: int
    found: JsonDict


class Connections:
    """A cache of each namespace's TCP connections. Its methods may block: call them in a thread."""

    def __init__(self) -> None:
        self._cache: dict[tuple[str, int], _CacheEntry] = {}
        self._cost_s = 0.0
        self.probes: deque[tuple[int, int]] = deque(maxlen=128)
        """The source and destination ports of labkit's own connections, which are left out."""

    def of(self, key: tuple[str, int], pid: int, traffic: int) -> JsonDict:
        """Return the `sockets` of the process's network namespace, from the cache if possible.

        `traffic` is any number that changes when packets pass. `key` is the container's ID and PID.
        """
        cached, now = self._cache.get(key), time.monotonic()
        if cached is not None:
            age_s = now - cached.at_s
            is_quiet = traffic == cached.traffic and age_s < _MAX_AGE_S
            if is_quiet or age_s < max(
                _MIN_AGE_S, _CPU_SHARE_DIVISOR * self._cost_s * len(self._cache)
            ):
                return cached.found
        connections = _read(pid, tuple(self.probes))
        self._cost_s = time.monotonic() - now
        self._cache[key] = _CacheEntry(now, traffic, connections)
        return connections

    def retain(self, containers: set[str]) -> None:
        """Evict the entries of all containers except these."""
        for key in tuple(self._cache):
            if key != MACHINE_KEY and key[0] not in containers:
                self._cache.pop(key, None)


def _read(pid: int, probes: Collection[tuple[int, int]]) -> JsonDict:
    tables = []
    for name in ("tcp", "tcp6"):
        with contextlib.suppress(OSError):
            tables.append(read_table(pid, name, needs_time_wait=True))
    return sockets(*tables, probes=probes)


def sockets(*tables: str, probes: Collection[tuple[int, int]] = ()) -> JsonDict:
    """Summarize tables in the format of /proc/net/tcp (proc(5)).

    The keys are `listens` (listening ports), `talks` (remote address and port of outgoing
    connections), `heard` (remote address and local port of incoming connections) and `here` (ports
    connected to over the loopback).
    """
    lines = (line.split() for table in tables for line in table.splitlines()[1:])
    rows = [columns[1:4] for columns in lines if len(columns) >= 10]
    listens = {int(local.rpartition(":")[2], 16) for local, _, state in rows if state == _LISTENING}
    outgoing, incoming, loopback_ports = set(), set(), set()
    for local, remote, state in rows:
        if state not in _CONNECTED_STATES:
            continue
        address, port = parse_proc_address(remote)
        local_port = int(local.rpartition(":")[2], 16)
        if (local_port, port) in probes or (port, local_port) in probes:
            continue
        if address.is_loopback:
            loopback_ports.add(port)
            continue
        if local_port in listens:
            incoming.add((str(address), local_port))
        else:
            outgoing.add((str(address), port))
    return {
        "listens": listens,
        "talks": sorted(outgoing),
        "heard": sorted(incoming),
        "here": loopback_ports,
    }

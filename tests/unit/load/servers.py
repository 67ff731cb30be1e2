"""A small application on loopback, whose habits a test changes, and a run's requests to it."""

import asyncio
import json
from contextlib import asynccontextmanager
from typing import NamedTuple

from labkit.load.connections import Connections
from labkit.load.exchange import Target
from labkit.load.reader import ReadJob, read_back
from labkit.load.request import ids
from labkit.load.scenario_table import parse_scenario
from labkit.load.session import Session
from labkit.load.writes import write_of

PREFIX = "w0123abcd"


class Call(NamedTuple):
    method: str
    path: str
    headers: dict[str, str]
    body: str

    @property
    def key(self):
        return self.path.rpartition("/")[2]


@asynccontextmanager
async def serving(respond):
    """Serve `respond`, which turns a `Call` into a status, a body and perhaps header lines."""

    async def serve(incoming, outgoing):
        first, *lines = (await incoming.readuntil(b"\r\n\r\n")).decode().strip().split("\r\n")
        headers = {name.lower(): value for name, value in (item.split(": ", 1) for item in lines)}
        body = await incoming.readexactly(int(headers.get("content-length", 0)))
        status, content, *extra = respond(Call(*first.split()[:2], headers, body.decode()))
        if not isinstance(content, bytes):
            content = (content if isinstance(content, str) else json.dumps(content)).encode()
        outgoing.write("\r\n".join([f"HTTP/1.0 {status} X", *extra, "", ""]).encode() + content)
        outgoing.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as server:
        yield Target(*server.sockets[0].getsockname(), timeout_s=60)


class Visitor:
    """The writes and read-backs of one run."""

    def __init__(self, target, **table):
        self.target, self.session = target, Session(parse_scenario(table))
        self.ids, self.writes, self.read_backs = ids(PREFIX, 1), [], 0

    async def write(self, count=1):
        """Return the reasons for which writes have failed."""
        failures = []
        for _ in range(count):
            identifier = next(self.ids)
            sent = await self.session.write(self.target, Connections(), identifier)
            if sent.exchange.failure:
                failures.append(sent.exchange.describe()[1])
            elif self.session.scenario.read:
                self.writes.append(write_of(self.session.scenario, identifier, 0, sent.values))
        return failures

    async def read(self, timeout_s=0.03, **fields):
        job = ReadJob(
            target=self.target,
            scenario=self.session.scenario,
            session=self.session.state,
            id_prefix=PREFIX,
            timeout_s=timeout_s,
            writes=self.writes,
            number=self.read_backs,
            **{"rate": 10_000, **fields},
        )
        result = await read_back(job)
        self.session.state, self.read_backs = result.session, self.read_backs + 1
        return result

    def states(self, result):
        """Return the first letter of each write's state, such as "ppl"."""
        return "".join(result.absent.get(write.id, "present")[0] for write in self.writes)

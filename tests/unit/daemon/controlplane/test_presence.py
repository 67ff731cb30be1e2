"""labkitd speaks for its nodes; while it is held up their silence says nothing about them."""

import asyncio
import time
from types import SimpleNamespace

import pytest

from labkit.daemon.controlplane import context as module
from labkit.daemon.controlplane.context import Context
from tests.unit.daemon.controlplane.member_group import until


@pytest.fixture
async def context(tmp_path):
    folder = SimpleNamespace(name="toy", presence=tmp_path / "presence")
    actual_context = Context(folder, {}, lambda: None)
    await actual_context.open()
    yield actual_context
    await actual_context.close()


async def test_a_stalled_process_reports_no_presence(context, monkeypatch):
    monkeypatch.setattr(module, "_LATE_S", 0.3)
    assert context.here_s() == 0.0
    _, writer = await asyncio.open_unix_connection(context._folder.presence)

    async def pulse():
        while True:
            writer.write(b".")
            await asyncio.sleep(0.02)

    quick = asyncio.create_task(pulse())
    await until(lambda: context.here_s() > 0.5)
    quick.cancel()
    await until(lambda: context.here_s() == 0.0)
    again_at = time.monotonic()
    quick = asyncio.create_task(pulse())
    await until(lambda: context.here_s() > 0.0)
    assert context.here_s() <= time.monotonic() - again_at
    quick.cancel()
    writer.close()
    await until(context.away_s)

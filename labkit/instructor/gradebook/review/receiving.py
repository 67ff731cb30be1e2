"""Streaming dropped files to the inbox, within its limits."""

from __future__ import annotations

import asyncio
import os
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path, PureWindowsPath

from aiohttp import BodyPartReader, web
from aiohttp.http import HttpProcessingError

from labkit.base.errors import InvalidParameter
from labkit.instructor.gradebook.review.inbox import LIMITS, MAX_BYTES, Batch, Inbox, kind_of

_CHUNK_BYTES = 1 << 20


@asynccontextmanager
async def received_files(request: web.Request, inbox: Inbox) -> AsyncIterator[Batch]:
    """Provide a form's files as a new batch, which an error removes. Raises InvalidParameter.

    A field `modified` before the files has their times in milliseconds, in the same order. They
    tell which of two sheets is older.
    """
    if request.content_type != "multipart/form-data":
        raise InvalidParameter("no file was sent")
    batch = inbox.create()
    try:
        try:
            await _read_parts(request, batch)
        except (ValueError, HttpProcessingError):
            raise InvalidParameter(
                "the files did not arrive whole", hint="drop them again"
            ) from None
        if not (batch.download or batch.sheet):
            raise InvalidParameter("no file was chosen")
        yield batch
    except BaseException:
        batch.remove()
        raise


async def _read_parts(request: web.Request, batch: Batch) -> None:
    kinds, times = set(), []
    async for part in await request.multipart():
        if not isinstance(part, BodyPartReader):
            continue
        if part.name == "modified":
            times = (await part.read_chunk()).split()
        elif part.filename:
            name = PureWindowsPath(part.filename).name  # it splits at both kinds of slash
            if (kind := kind_of(name)) in kinds:
                raise InvalidParameter(
                    f"cannot take {name}: another {kind} came with it",
                    hint="drop one exercise's zip file and its sheet at a time",
                )
            kinds.add(kind)
            path = batch.path / name
            await _save(part, path, MAX_BYTES[kind])
            with suppress(IndexError, ValueError, OverflowError):
                os.utime(path, ns=(int(times.pop(0)) * 10**6,) * 2)
            batch.put(path)


async def _save(part: BodyPartReader, path: Path, limit: int) -> None:
    size = 0
    with await asyncio.to_thread(path.open, "wb") as file:
        while chunk := await part.read_chunk(_CHUNK_BYTES):
            size += len(chunk)
            if size > limit:
                raise InvalidParameter(
                    f"cannot take {path.name}: it is too large",
                    hint=f"{LIMITS}. labkit grade takes a larger download",
                )
            await asyncio.to_thread(file.write, chunk)

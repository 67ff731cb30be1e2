"""TLS inside a stream to a pod, for `https:NAME:` in a proxy path."""

from __future__ import annotations

import ssl
from typing import Any

from labkit.base.errors import LabkitError, Unavailable
from labkit.cluster.control.executor import Stream

_CHUNK = 1 << 16


class _TlsStream:
    """A TLS client on top of another Stream."""

    def __init__(self, stream: Stream) -> None:
        self._stream = stream
        # Like kube-apiserver, do not verify: no trusted CA signs the certificates of pods.
        context = ssl.create_default_context()
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        self._incoming, self._outgoing = ssl.MemoryBIO(), ssl.MemoryBIO()
        self._tls = context.wrap_bio(self._incoming, self._outgoing)

    async def _drive(self, operation: Any, *arguments: Any) -> Any:
        """Run a TLS operation, exchanging as many records as it needs."""
        while True:
            try:
                result = operation(*arguments)
                await self._send()
                return result
            except ssl.SSLWantReadError:
                await self._send()
                chunk = await self._stream.read()
                if chunk is None:
                    self._incoming.write_eof()
                else:
                    self._incoming.write(chunk[1])

    async def _send(self) -> None:
        if data := self._outgoing.read():
            await self._stream.write(data)

    async def begin(self) -> None:
        await self._drive(self._tls.do_handshake)

    async def read(self) -> tuple[int, bytes] | None:
        """Return the next decrypted chunk, or None at the end of the stream."""
        try:
            data = await self._drive(self._tls.read, _CHUNK)
        except ssl.SSLError:  # closed without close_notify, as many servers do
            return None
        return (1, data) if data else None

    async def write(self, data: bytes) -> None:
        """Encrypt and send data."""
        await self._drive(self._tls.write, data)

    async def close(self) -> None:
        """Close the underlying stream."""
        await self._stream.close()


async def wrap_tls(stream: Stream) -> Stream:
    """Wrap a stream in TLS. Raises Unavailable if the handshake fails."""
    tls_stream = _TlsStream(stream)
    try:
        await tls_stream.begin()
    except (ssl.SSLError, LabkitError) as error:
        raise Unavailable(f"TLS handshake failed: {error}") from None
    return tls_stream

"""Reading of the control data in a Debian package (deb(5)), an ar archive of tar files."""

from __future__ import annotations

import io
import re
import tarfile
from pathlib import Path

from labkit.base.errors import InvalidParameter

# A package may come from an untrusted bundle, so the reads are bounded.
_CONTROL_MAX = 16 << 20
_TEXT_MAX = 1 << 20
_LINES = re.MULTILINE | re.IGNORECASE


def read_control(path: Path) -> str:
    """Return a package's control paragraph. Raises InvalidParameter if it is not a package."""
    try:
        with open(path, "rb") as file:
            if file.read(8) != b"!<arch>\n":
                raise ValueError("it is not an ar archive")
            # An ar header has the name in its first 16 bytes, and a decimal size at 48.
            while header := file.read(60):
                if len(header) < 60 or header[58:] != b"`\n":
                    raise ValueError("a member's header is broken")
                name, size = header[:16].decode("ascii").strip().rstrip("/"), int(header[48:58])
                if name.startswith("control.tar"):
                    if not 0 <= size <= _CONTROL_MAX:
                        raise ValueError("its control archive is too large")
                    return _control(name, file.read(size))
                # ar pads each member to an even length.
                file.seek(size + size % 2, io.SEEK_CUR)
        raise ValueError("it has no control archive")
    except (OSError, EOFError, ValueError, KeyError, tarfile.TarError) as error:
        raise InvalidParameter(f"{path.name} is not a Debian package: {error}") from error


def _control(name: str, data: bytes) -> str:
    if name.endswith(".zst"):
        import zstandard

        with zstandard.ZstdDecompressor().stream_reader(data) as reader:
            data = reader.read(_CONTROL_MAX)
    with tarfile.open(fileobj=io.BytesIO(data)) as archive:
        for member in archive:
            if member.name in ("control", "./control") and member.isfile():
                file = archive.extractfile(member)
                assert file is not None
                return file.read(_TEXT_MAX).decode(errors="replace").partition("\n\n")[0].strip()
    raise ValueError("it has no control file")


def without_fields(paragraph: str, names: str) -> str:
    """Remove the fields `names` (a regex alternation) and their continuation lines."""
    return re.sub(rf"^(?:{names}):.*\n(?:[ \t].*\n)*", "", f"{paragraph}\n", flags=_LINES)

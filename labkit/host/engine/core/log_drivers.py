"""Log drivers: their names, options and log file paths.

For every driver except `none`, the shim writes files in the json-file format. For `json-file` and
`local` these are the log. For `syslog` and `journald` they let `docker logs` work (Docker's dual
logging) while LogForwarder sends the lines. Option names and messages follow moby's daemon/logger.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from labkit.base.dockerapi.quantities import parse_bytes
from labkit.base.errors import InvalidParameter
from labkit.host.engine.model.host_config import LogConfig

DEFAULT_LOG_LIMITS = (200 << 20, 2)
"""The default size and number of log files. Docker has no limit, but a forgotten `yes` would fill a
student's disk within minutes. `--log-opt max-size=-1` restores Docker's default.
"""

# The defaults of Docker's `local` driver.
_LOCAL_LIMITS = (20 << 20, 5)
_FILES_MAX = 10_000
_FILE_OPTIONS = frozenset({"max-file", "max-size", "compress"})
_ATTRIBUTE_OPTIONS = frozenset({"labels", "labels-regex", "env", "env-regex", "tag"})
_CACHE_OPTIONS = frozenset({"cache-disabled", "cache-max-size", "cache-max-file", "cache-compress"})
_MODE_OPTIONS = frozenset({"mode", "max-buffer-size"})
DRIVERS: Mapping[str, frozenset[str]] = {
    "json-file": _FILE_OPTIONS | _ATTRIBUTE_OPTIONS,
    "local": _FILE_OPTIONS,
    "none": frozenset(),
    "syslog": _ATTRIBUTE_OPTIONS | {"syslog-address", "syslog-facility", "syslog-format"},
    "journald": _ATTRIBUTE_OPTIONS | {"journald-address"},
}
"""The options of each driver, in addition to those that Docker handles for all drivers."""

TAG_FIELDS = ("ID", "FullID", "Name", "ImageID", "ImageFullID", "ImageName", "DaemonName")
_FIELD = re.compile(r"\{\{\s*(?:\.(\w+)|[^}]*)\s*\}\}")


@dataclass(frozen=True, slots=True)
class LogSource:
    """The container metadata from which log tags and extra attributes are built."""

    id: str
    name: str
    image: str
    image_id: str
    labels: Mapping[str, str]
    env: tuple[str, ...]


def is_forwarded(log: LogConfig) -> bool:
    """Return whether the driver also sends lines to a socket."""
    return log.type in ("syslog", "journald")


def can_be_read(log: LogConfig) -> bool:
    """Return whether `docker logs` works with this configuration."""
    is_cached = (log.config or {}).get("cache-disabled", "false").lower() not in ("1", "t", "true")
    return log.type != "none" and (is_cached or not is_forwarded(log))


def log_file(folder: Path, identifier: str, log: LogConfig) -> Path | None:
    """Return the path of the current log file. Rotated files have the suffixes `.1`, `.2`, …"""
    if log.type == "none":
        return None
    if log.type in ("", "json-file"):
        return folder / f"{identifier}-json.log"
    return folder / ("container.log" if log.type == "local" else "container-cached.log")


def _parse_count(options: Mapping[str, str], key: str, default: int) -> int:
    text = options.get(key)
    if text is None:
        return default
    if not text.removeprefix("-").isdecimal():
        raise InvalidParameter(f'strconv.Atoi: parsing "{text}": invalid syntax')
    if int(text) < 1:
        raise InvalidParameter(f"{key} cannot be less than 1")
    if len(text) > 5 or int(text) > _FILES_MAX:
        # Each rotation renames every log file.
        raise InvalidParameter(f"{key} cannot be greater than {_FILES_MAX}")
    return int(text)


def _check_names(log: LogConfig, driver: str) -> None:
    supported = DRIVERS[driver]
    for name in log.config or {}:
        if name in _MODE_OPTIONS or (name in _CACHE_OPTIONS and driver in ("syslog", "journald")):
            continue
        if name not in supported:
            message = f"unknown log opt '{name}' for {driver} log driver"
            if driver == "local":
                message = f"unknown log opt '{name}' for log driver local"
            raise InvalidParameter(message)


def _check_mode(options: Mapping[str, str]) -> None:
    mode = options.get("mode", "")
    if mode not in ("", "blocking", "non-blocking"):
        raise InvalidParameter(f"logger: logging mode not supported: {mode}")
    if "max-buffer-size" in options:
        if mode != "non-blocking":
            raise InvalidParameter(
                "logger: max-buffer-size option is only supported with 'mode=non-blocking'"
            )
        parse_bytes(options["max-buffer-size"])


def log_limits(log: LogConfig) -> tuple[int, int]:
    """Return the maximum size of a log file in bytes (-1 for no limit) and the number of files.

    Raises InvalidParameter with Docker's message for an unknown driver or option.
    """
    driver = log.type or "json-file"
    if driver not in DRIVERS:
        raise InvalidParameter(
            f"logger: no log driver named '{log.type}' is registered",
            hint=f"{', '.join(DRIVERS)} are available",
        )
    options = dict(log.config or {})
    if driver == "none":
        return -1, 1
    _check_names(log, driver)
    _check_mode(options)
    for name in ("labels-regex", "env-regex"):
        _pattern(options, name)
    log_tag(options.get("tag", ""), None)
    if is_forwarded(log):
        check_address(log)
        cached = {key.removeprefix("cache-"): value for key, value in options.items()}
        return _limits(cached, _LOCAL_LIMITS)
    return _limits(options, _LOCAL_LIMITS if driver == "local" else None)


def _limits(options: Mapping[str, str], default: tuple[int, int] | None) -> tuple[int, int]:
    size = default[0] if default else -1
    if options.get("max-size", "-1") != "-1":
        size = parse_bytes(options["max-size"])
        if size <= 0:
            raise InvalidParameter("max-size must be a positive number")
    files = _parse_count(options, "max-file", default[1] if default else 1)
    compress = options.get("compress", "")
    if compress and compress.lower() not in ("true", "false", "1", "0", "t", "f"):
        raise InvalidParameter(f'strconv.ParseBool: parsing "{compress}": invalid syntax')
    if compress.lower() in ("true", "1", "t") and (size == -1 or files < 2):
        raise InvalidParameter(
            "compress cannot be true when max-file is less than 2 or max-size is not set"
        )
    if default is None and "max-size" not in options:
        return DEFAULT_LOG_LIMITS
    return size, files


def _pattern(options: Mapping[str, str], name: str) -> re.Pattern[str] | None:
    text = options.get(name)
    if not text:
        return None
    try:
        return re.compile(text)
    except re.error as error:
        raise InvalidParameter(f"error parsing regexp: {error}: `{text}`") from None


def log_attributes(log: LogConfig, source: LogSource) -> dict[str, str]:
    """Return the attributes that the `labels`, `env`, regex and `tag` options add to each line."""
    options = log.config or {}
    variables = dict(entry.partition("=")[::2] for entry in source.env)
    attributes: dict[str, str] = {}
    for key, values in (("labels", source.labels), ("env", variables)):
        names = [name for name in options.get(key, "").split(",") if name]
        pattern = _pattern(options, f"{key}-regex")
        if pattern is not None:
            names += [name for name in values if pattern.search(name)]
        attributes |= {name: values[name] for name in names if name in values}
    if options.get("tag"):
        attributes["tag"] = log_tag(options["tag"], source)
    return attributes


def log_tag(template: str, source: LogSource | None) -> str:
    """Expand fields such as `{{.Name}}` in a tag template, or only validate if `source` is None.

    Raises InvalidParameter for any other template expression.
    """

    def field(match: re.Match[str]) -> str:
        name = match[1]
        if name not in TAG_FIELDS:
            raise InvalidParameter(
                f"log tag: cannot evaluate {match[0]}",
                hint=f"fields are {', '.join('.' + name for name in TAG_FIELDS)}",
            )
        if source is None:
            return ""
        image_id = source.image_id.removeprefix("sha256:")
        return {
            "ID": source.id[:12],
            "FullID": source.id,
            "Name": source.name,
            "ImageID": image_id[:12],
            "ImageFullID": source.image_id,
            "ImageName": source.image,
            "DaemonName": "labkit",
        }[name]

    return _FIELD.sub(field, template)


# -- forwarding drivers -----------------------------------------------------------------------

# The order matters: a name's position is its facility code, 0 to 23 (RFC 5424, 6.2.1).
_FACILITIES_TEXT = (
    "kern user mail daemon auth syslog lpr news uucp cron authpriv ftp ntp audit alert clock "
    "local0 local1 local2 local3 local4 local5 local6 local7"
)


FACILITIES = tuple(_FACILITIES_TEXT.split())


_SCHEMES = ("unix", "unixgram", "tcp", "udp")


_FORMATS = ("", "rfc3164", "rfc5424", "rfc5424micro")


ADDRESS_OPTION = {"syslog": "syslog-address", "journald": "journald-address"}


def check_address(log: LogConfig) -> None:
    """Validate the address, facility and format of a forwarding driver, as Docker does."""
    options = log.config or {}
    key = ADDRESS_OPTION[log.type]
    address = options.get(key)
    if not address:
        raise InvalidParameter(
            f"failed to initialize logging driver: {log.type} needs --log-opt {key}=… here",
            hint="the lab host runs no log service; specify a socket, such as "
            "unixgram:///tmp/log.sock",
        )
    try:
        url = urlsplit(address)
    except ValueError:
        url = urlsplit("")
    if url.scheme not in _SCHEMES or (log.type == "journald" and url.scheme != "unixgram"):
        raise InvalidParameter(f"{key} should be in form proto://address, got {address}")
    if url.scheme.startswith("unix") and not url.path.startswith("/"):
        raise InvalidParameter(f"{key} should be in form proto://address, got {address}")
    if not url.scheme.startswith("unix"):
        try:
            has_host_and_port = url.hostname and url.port is not None
        except ValueError:
            has_host_and_port = False
        if not has_host_and_port and url.hostname is None:
            raise InvalidParameter(f"{key} should be in form proto://address, got {address}")
    facility = options.get("syslog-facility", "daemon")
    if facility not in FACILITIES and not (facility.isdecimal() and int(facility) <= 23):
        raise InvalidParameter("invalid syslog facility")
    if options.get("syslog-format", "") not in _FORMATS:
        raise InvalidParameter("Invalid syslog format")

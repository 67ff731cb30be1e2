"""The ways in which an application says no, also with a status that means success.

What is recognized here gets a name. Any other way is caught by the controls of a read-back.
"""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from labkit.load.captures import as_text, json_of
from labkit.load.request import path_of

if TYPE_CHECKING:
    from labkit.load.exchange import Exchange

RATE_LIMIT = "a rate limit"
LOGIN = "the login is not accepted"
ERROR = "an error with status"
_LOGIN_STATUSES = (401, 403, 419)
"""Laravel answers 419 if a form's session has ended."""
_LOGIN_PATH = re.compile(r"(?i)\b(log|sign)[-_]?(in|on)\b|/sessions?/new\b")
_ERROR_URL = re.compile(r"(?i)/error\b|[?&]err(or)?\b(?!=(0|false)?(&|$))")
_ERROR_KEY = re.compile(rb'"(errors?|success|ok|status)"')
_ERROR_TEXT = re.compile(
    rb"(?i)\s*(?:(?:database|db|connection|query) (?:error|failed)|error:)[^\n<]*"
)
_PHP_ERRORS = (b"Fatal error:", b"<b>Fatal error</b>:", b"SQLSTATE[")
_NO_ERROR = ("0", "false", "none", "ok")


def redirect_of(exchange: Exchange) -> str:
    """Return the path to which a response redirects, or ""."""
    if not 300 <= exchange.status < 400:
        return ""
    return path_of(exchange.header("location"), exchange.request.path)


def record_in_redirect(exchange: Exchange) -> bytes:
    """Return the address and the body of a redirect, or b"" for a refusal or another response.

    A URL shortener has no other way to show what it has stored.
    """
    if not 300 <= exchange.status < 400 or asks_for_login(exchange) or error_in(exchange):
        return b""
    return f"{exchange.header('location')}\n".encode(errors="replace") + exchange.body


def asks_for_login(exchange: Exchange) -> bool:
    """Return whether a response wants a login, or a new one."""
    page = redirect_of(exchange).partition("?")[0]
    return exchange.status in _LOGIN_STATUSES or bool(page and _LOGIN_PATH.search(page))


def error_in(exchange: Exchange) -> str:
    """Return the error that a response reports although its status is below 400, or ""."""
    if page := redirect_of(exchange):
        return "a redirect to an error" if _ERROR_URL.search(page) else ""
    body = exchange.body
    if _ERROR_KEY.search(body) and isinstance(fields := json_of(body), dict):
        flags = fields.get("success"), fields.get("ok")
        error = fields.get("error") or fields.get("errors")
        if any(flag is True for flag in flags):
            return ""
        if error and as_text(error).lower() not in _NO_ERROR:
            return as_text(error)
        if any(flag is False for flag in flags) or fields.get("status") in ("error", "fail"):
            return as_text(fields.get("message") or "no success")
        return ""
    for start in _PHP_ERRORS:
        if start in body:
            return body[body.index(start) :][:1000].decode(errors="replace")
    match = _ERROR_TEXT.match(body)
    return match[0].decode(errors="replace").strip() if match else ""


def describe(exchange: Exchange) -> str:
    """Return what a complete response is, for one that should have been something else."""
    answered = str(exchange.rejection())
    if exchange.status == 429:
        return f"{answered}, which is {RATE_LIMIT}"
    if page := redirect_of(exchange).partition("?")[0]:
        answered += f", a redirect to {exchange.shown(page)}"
    if asks_for_login(exchange):
        return answered if exchange.status == 403 else f"{answered}: {LOGIN}"
    if exchange.status < 300 and (error := error_in(exchange)):
        return f"{ERROR} {exchange.status}: {exchange.shown(' '.join(error.split()))}"
    return answered


def hint_for(reason: str) -> str:
    """Return what to try if `describe` has named a known refusal in a text, and else ""."""
    if RATE_LIMIT in reason:
        return "stay below the application's limit with --rate, or `rate` in labkit.toml"
    if LOGIN in reason:
        return "log in with `setup` in labkit.toml, or send the credentials with -H"
    if ERROR in reason:
        return "read the application's log, and let it report errors with status 500"
    if "a redirect to" in reason:
        return "load follows no redirect, so name the path to which it leads"
    return ""

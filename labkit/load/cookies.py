"""The cookies of a session, as data that processes can share. `http.cookiejar` applies them."""

from __future__ import annotations

from functools import lru_cache
from typing import TYPE_CHECKING, NamedTuple, cast

from labkit.load.exchange import Exchange

if TYPE_CHECKING:
    from http.client import HTTPResponse
    from http.cookiejar import CookieJar

_COOKIES_MAX = 180
"""A browser's limit for one site."""


class SetCookie(NamedTuple):
    """A `Set-Cookie` header, and the path of the request that it has answered."""

    path: str
    line: str


Cookies = tuple[SetCookie, ...]


def with_cookies_of(exchange: Exchange, cookies: Cookies) -> Cookies:
    """Add the cookies that a response has set."""
    path = exchange.request.path.partition("?")[0]
    new = tuple(SetCookie(path, line) for line in exchange.headers("set-cookie"))
    names = {(path, item.line.partition("=")[0]) for item in new}
    kept = [item for item in cookies if (item.path, item.line.partition("=")[0]) not in names]
    return (*kept, *new)[-_COOKIES_MAX:]


def cookie_header(cookies: Cookies, host: str, path: str) -> str:
    """Return the value of the `Cookie` header for a request, or ""."""
    from urllib.request import Request

    request = Request(f"http://{host}{path}")
    _jar(cookies, host).add_cookie_header(request)
    return request.get_header("Cookie", "")


@lru_cache(maxsize=4)
def _jar(cookies: Cookies, host: str) -> CookieJar:
    # These imports would slow the start of a run that has no cookies.
    from email.message import Message
    from http.cookiejar import CookieJar, DefaultCookiePolicy
    from types import SimpleNamespace
    from urllib.request import Request

    # The requests go past whatever ends TLS in production, so Secure cookies are sent too.
    jar = CookieJar(DefaultCookiePolicy(secure_protocols=("http",)))
    for path, line in cookies:
        headers = Message()
        headers["Set-Cookie"] = line
        response = SimpleNamespace(info=lambda headers=headers: headers)
        jar.extract_cookies(cast("HTTPResponse", response), Request(f"http://{host}{path}"))
    return jar

"""An API that responds from a table, in place of a lab's sockets."""

import json
from typing import Any, NamedTuple

from labkit.base.errors import NotFound
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient


class Request(NamedTuple):
    route: str
    query: dict[str, str]
    body: Any


class FakeApi(BoundedHttpClient):
    """`routes` has the responses by path for GET, and by "METHOD path" for other methods.

    A response is JSON data, bytes, an error to raise, a function of the request, or the FakeApi
    behind a tunnel.
    """

    def __init__(self, routes=()):
        self.routes = dict(routes)
        self.requests = []

    def read(self, method, path, *, query=None, body=None):
        request = Request(path if method == "GET" else f"{method} {path}", dict(query or {}), body)
        self.requests.append(request)
        response = self.routes.get(request.route, NotFound(f"no such object: {path}"))
        response = response(request) if callable(response) else response
        if isinstance(response, Exception):
            raise response
        return response if isinstance(response, bytes) else json.dumps(response).encode()

    def behind(self, path):
        return self.routes.get(path) or FakeApi()

    def last(self, route):
        """Return the latest request for a route."""
        return [request for request in self.requests if request.route == route][-1]

    def filters(self, route):
        """Return the Docker filters of the latest request for a route."""
        return json.loads(self.last(route).query["filters"])

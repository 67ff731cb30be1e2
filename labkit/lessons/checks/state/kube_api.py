"""The Kubernetes API through the lab's socket, which is all that the grader can reach."""

from __future__ import annotations

from typing import Any
from urllib.parse import urlencode

from labkit.base.errors import Conflict, NotFound
from labkit.client.kube_api import KubeError, Query
from labkit.lessons.checks.state.bounded_http import BoundedHttpClient
from labkit.lessons.checks.state.errors import CannotJudge


class LabKubeApi:
    """A client of the lab's built-in API server, as its administrator."""

    def __init__(self, lab: BoundedHttpClient) -> None:
        self._lab = lab

    def get(self, path: str) -> Any:
        return self.request("GET", path)[0]

    def request(
        self,
        method: str,
        path: str,
        query: Query = None,
        body: Any = None,
        *,
        content: str = "application/json",
    ) -> tuple[Any, int]:
        """Return the decoded response and its status code. Raises KubeError or CannotJudge."""
        target = f"{path}?{urlencode(query)}" if query else path
        request = {"method": method, "path": target, "body": body, "content_type": content}
        try:
            response = self._lab.post("/v1/kube/request", request)
        except (Conflict, NotFound) as error:
            raise CannotJudge(error.message, hint="%lab kube start") from None
        if response["code"] >= 400:
            raise KubeError(response["body"], response["code"])
        return response["body"], response["code"]

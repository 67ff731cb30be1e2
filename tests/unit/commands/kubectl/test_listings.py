"""Describing many objects takes a bounded number of requests, and selects as the server does."""

import pytest

from labkit.commands.kubectl.listings import Listings

ITEMS = [
    {"metadata": {"name": "a", "labels": {"app": "a", "tier": "web"}}, "spec": {"nodeName": "n"}},
    {"metadata": {"name": "b (old)", "labels": {"app": "b", "tier": "web"}}, "spec": {}},
    {"metadata": {"name": "c"}, "spec": {"nodeName": "n"}, "status": {"phase": "Failed"}},
]


@pytest.mark.parametrize(
    ("selectors", "expected"),
    [
        ({"labelSelector": "app=b,tier=web"}, [1]),
        ({"labelSelector": "app in (a,b),tier"}, [0, 1]),
        ({"labelSelector": "app notin (a)"}, [1, 2]),
        ({"labelSelector": "app=missing"}, []),
        ({"labelSelector": ""}, [0, 1, 2]),
        ({"fieldSelector": "metadata.name=b (old)"}, [1]),
        ({"fieldSelector": "spec.nodeName=n,status.phase!=Failed"}, [0]),
        ({"fieldSelector": "spec.nodeName="}, [1]),
        ({}, [0, 1, 2]),
    ],
)
def test_a_collection_that_is_requested_often_is_fetched_once(selectors, expected):
    requests, selected = [], [ITEMS[index] for index in expected]

    def ask(_path, **query):
        requests.append(query)
        return {"items": selected if query else ITEMS}

    listings = Listings(ask)
    assert all(listings("/pods", **selectors)["items"] == selected for _ in range(100))
    assert requests[0] == selectors
    assert requests.count({}) == 1
    assert len(requests) <= 11

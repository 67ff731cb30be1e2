"""A requirement's title claims no more than its check observes."""

import pytest

from labkit.load.application import parse_application
from labkit.practice.project.requirement import words
from labkit.practice.project.service_checks import publishes

KEYS = {"image": "shop", "service": "api", "port": 80, "health": "/ready"}


@pytest.mark.parametrize(("entry", "subject"), [("api", "/ready"), ("proxy", "proxy")])
def test_behind_a_proxy_the_health_path_is_not_said_to_answer(tmp_path, entry, subject):
    application = parse_application({**KEYS, "entry": entry}, tmp_path)
    assert f"and {subject} answers" in publishes.title.format_map(words(application))

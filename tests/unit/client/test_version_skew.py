"""The refusal of a daemon that runs other code."""

import json

import pytest

from labkit.base.source_identity import lab_identity
from labkit.base.version import __version__
from labkit.client import ensure_daemon, spawn, version_skew
from labkit.client.version_skew import VersionSkew


@pytest.fixture
def running(lab_paths, monkeypatch):
    monkeypatch.setattr(spawn, "is_daemon_running", lambda paths: True)
    return lambda record: lab_paths.pid_file.write_text(json.dumps(record))


@pytest.mark.parametrize(
    ("record", "reason", "is_newer"),
    [
        ({"pid": 1}, "code has changed", False),
        ({"version": "0.9.0", "source": lab_identity()}, "labkit 0.9.0 started it", False),
        ({"version": "10.0.0"}, "labkit 10.0.0 started it", True),
        ({"version": __version__, "source": "other"}, "code has changed", False),
    ],
)
def test_other_code_is_refused_each_time(running, lab_paths, record, reason, is_newer):
    running(record)
    for _ in range(2):
        with pytest.raises(VersionSkew, match=reason) as refusal:
            ensure_daemon(lab_paths)
        assert " down` and try again" in refusal.value.hint
        assert ("restart this notebook's kernel" in refusal.value.hint) == is_newer


def test_the_source_is_read_once_for_a_matching_daemon(running, lab_paths, monkeypatch):
    running({"version": __version__, "source": lab_identity()})
    assert ensure_daemon(lab_paths) == lab_paths
    monkeypatch.setattr(version_skew, "lab_identity", lambda: pytest.fail("read again"))
    assert ensure_daemon(lab_paths) == lab_paths

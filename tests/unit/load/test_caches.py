"""A cache in a workload of its own, which outlives the store's data and the servers."""

import pytest

from labkit.load.caches import doubt_about_reads, possible_caches
from tests.unit.load.records import A, record_of
from tests.unit.load.test_write_causes import CLAIM, application, is_replaced, stays

CACHE = A._replace(name="cache-1", address="10.0.0.8")
FILES = {"/data/wal": "4"}


def with_cache(record, history):
    record.others["cache"] = cache = record_of(history)
    cache.name = "cache"
    return record


def test_reads_prove_nothing_once_the_files_are_gone_and_a_cache_is_not():
    doubt = doubt_about_reads(with_cache(application(is_replaced, (), FILES), {1: [CACHE]}))
    assert (doubt.until, doubt.hint) == (10, "use --aim db,cache")
    assert "db has lost /data/wal" in doubt.problem


@pytest.mark.parametrize(
    ("event", "mounts", "cache"),
    [
        pytest.param(is_replaced, CLAIM, {1: [CACHE]}, id="the files were kept"),
        pytest.param(stays, (), {1: [CACHE]}, id="the store was left alone"),
        pytest.param(is_replaced, (), {1: [CACHE._replace(mounts=CLAIM)]}, id="a second store"),
        pytest.param(
            is_replaced, (), {1: [CACHE], 15: [CACHE._replace(name="cache-2")]}, id="emptied since"
        ),
    ],
)
def test_other_reads_are_trusted(event, mounts, cache):
    assert doubt_about_reads(with_cache(application(event, mounts, FILES), cache)) is None


def test_only_an_undisturbed_workload_without_a_volume_is_an_untested_cache():
    assert possible_caches(with_cache(application(stays, CLAIM), {1: [CACHE]})) == ["cache"]
    assert possible_caches(application(is_replaced)) == []

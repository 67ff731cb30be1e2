"""The store as a replicated state machine: the same log makes the same keys and answers."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labkit.base.errors import Conflict, InvalidParameter
from labkit.cluster.blobs import dumps, loads
from labkit.cluster.store import (
    Batch,
    Group,
    Machine,
    Op,
    SessionExpired,
    Written,
    pack_group,
    unpack_group,
)
from labkit.cluster.store.sessions import Sessions

pytestmark = pytest.mark.release


def write(machine, key, value=b"", based_on=None, client="", number=0):
    group = Group((Batch((Op(key, value, based_on),)),), client, number)
    return machine.apply(pack_group(group))


def copy_of(machine):
    copy = Machine()
    copy.restore(b"".join(machine.capture().pieces()))
    return copy


keys = st.sampled_from(["a", "b", "nodes/x", "nodes/y", "/old"])
wishes = st.builds(Op, keys, st.none() | st.binary(max_size=9), st.none() | st.integers(0, 9))
batches = st.builds(Batch, st.lists(wishes, max_size=3, unique_by=lambda w: w.key).map(tuple))
groups = st.builds(
    Group,
    st.lists(batches, max_size=3).map(tuple),
    st.sampled_from(["", "", "me", "you"]),
    st.integers(1, 5),
)


@given(st.lists(groups, max_size=25), st.integers(0, 25))
def test_a_machine_restored_from_a_snapshot_behaves_like_the_original(operations, cut):
    reference = Machine()
    for group in operations[:cut]:
        reference.apply(pack_group(group))
    copy = copy_of(reference)
    for group in operations[cut:]:
        ours, theirs = reference.apply(pack_group(group)), copy.apply(pack_group(group))
        assert repr(ours) == repr(theirs)
    assert reference.keyspace.read("") == copy.keyspace.read("")
    assert list(reference.capture().pieces()) == list(copy.capture().pieces())


@given(st.lists(groups, max_size=25))
def test_the_reported_changes_rebuild_the_state(operations):
    machine, state = Machine(), {}
    for group in operations:
        _, changes = machine.apply(pack_group(group))
        for change in changes:
            assert state.get(change.key) == change.before
            state[change.key] = change.now
        present = {key: stored for key, stored in state.items() if stored is not None}
        assert {item.key: item for item in machine.keyspace.read("").items} == present


def test_a_large_snapshot_is_split_into_bounded_pieces():
    machine = Machine()
    for number in range(20):
        write(machine, f"k{number}", bytes(200_000))
    sizes = [len(piece) for piece in machine.capture().pieces()]
    assert sum(sizes) > 4_000_000
    assert max(sizes) < 800_000


# -- bytes ----------------------------------------------------------------------------------------


@given(groups)
def test_a_group_round_trips_through_encoding(group):
    assert unpack_group(pack_group(group)) == group


plain = st.recursive(
    st.none() | st.integers(-9, 9) | st.text(max_size=3) | st.binary(max_size=9),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text("ab", min_size=1), inner),
)


@given(st.lists(plain) | st.dictionaries(st.text("ab", min_size=1), plain))
def test_values_that_contain_bytes_round_trip_through_encoding(value):
    assert loads(dumps(value)) == value


@given(st.binary(max_size=40), st.integers(0, 60))
def test_damaged_records_are_refused_and_nothing_else_happens(noise, at):
    record = dumps([["key", b"some bytes", 1], b"more"])
    for damaged in (noise, record[:at], record[:at] + noise, record[:at] + noise + record[at:]):
        try:
            loads(damaged)
        except InvalidParameter:
            continue


@pytest.mark.parametrize(
    "nonsense",
    [
        None,
        "text",
        b"",
        b"[]",
        b"[" * 100_000,
        dumps(["", 0]),
        dumps(["", 0, [[["", b"v", None]]]]),
        dumps(["", 0, [[["k", "text", None]]]]),
        dumps(["", 0, [[["k", b"v", -1]]]]),
        dumps(["", 0, [[["k", b"v", "1"]]]]),
        dumps([7, 0, []]),
        dumps(["me", "1", []]),
        dumps(["", 0, []])[:-1],
        dumps(["", 0, []]) + b"more",
    ],
)
def test_a_malformed_group_is_refused_and_changes_nothing(nonsense):
    with pytest.raises(InvalidParameter):
        unpack_group(nonsense)
    machine = Machine()
    answer, changes = machine.apply(nonsense)
    assert isinstance(answer, InvalidParameter)
    assert not changes


# -- what was sent twice (dissertation 6.3) -------------------------------------------------------


def test_a_duplicate_request_is_applied_once_and_gets_the_same_response():
    machine = Machine()
    first, changes = write(machine, "k", b"a", client="me", number=1)
    assert len(changes) == 1
    assert write(machine, "k", b"a", client="me", number=1) == (first, [])
    assert write(machine, "k", b"b", client="me", number=2)[0] == (Written(2),)


def test_a_duplicate_of_a_refused_request_is_refused_also_after_a_snapshot():
    machine = Machine()
    write(machine, "k")
    refused, _ = write(machine, "k", b"a", 0, client="me", number=1)
    assert refused == (Written(1, "k"),)
    write(machine, "k", None)
    for replica in (machine, copy_of(machine)):
        assert write(replica, "k", b"a", 0, client="me", number=1) == (refused, [])


def test_a_late_duplicate_and_an_expired_session_get_distinct_errors():
    machine = Machine()
    for number in (1, 2, 3):
        write(machine, "k", client="me", number=number)
    late, _ = write(machine, "k", client="me", number=1)
    assert isinstance(late, Conflict)
    assert "answered long ago" in late.message
    stranger, _ = write(machine, "k", client="you", number=5)
    assert isinstance(stranger, SessionExpired)
    assert machine.keyspace.revision == 3


def test_the_client_that_was_silent_longest_is_forgotten_first():
    sessions = Sessions(most=2)
    for client, number in (("a", 1), ("b", 1), ("a", 2), ("c", 1)):
        sessions.keep(Group((), client, number), (Written(number),))
    assert sessions.cached_response(Group((), "a", 2)) == (Written(2),)
    assert isinstance(sessions.cached_response(Group((), "b", 2)), SessionExpired)


def test_a_member_keeps_at_most_16_mb_of_overwritten_values():
    machine, value = Machine(), bytes(10_000)
    for _ in range(2000):
        write(machine, "tasks/a", value)
    keyspace = machine.keyspace
    changes = keyspace.changes("", keyspace.forgotten)
    assert 15_000_000 < sum(len(change.before.value) for change in changes) <= 16_000_000

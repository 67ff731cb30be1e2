"""DNS on the wire: our answers, other people's messages, and noise (RFC 1035)."""

from __future__ import annotations

import ipaddress

import pytest
from hypothesis import example, given
from hypothesis import strategies as st

from labkit.host.network.dns import wire

pytestmark = pytest.mark.long

QUERY = wire.query(0x1234, "web.example.com")


def test_a_query_is_read_as_it_was_written() -> None:
    query = wire.read_question(QUERY)
    assert (query.id, query.name, query.kind) == (0x1234, "web.example.com", wire.A)
    assert query.udp_bytes == 512


def test_an_answer_repeats_the_question_and_points_at_its_name() -> None:
    question = wire.read_question(wire.query(7, "WEB"))
    record = wire.address_record(ipaddress.ip_address("172.18.0.2"))
    message = wire.decode(wire.answer(question, wire.NOERROR, [record]))
    assert (message.id, message.is_response, message.rcode) == (7, True, 0)
    assert message.questions == (("WEB", wire.A),)
    assert [(row.name, row.text, row.ttl_s) for row in message.answers] == [
        ("WEB", "172.18.0.2", 600)
    ]


def test_a_name_without_aaaa_is_no_error_and_no_data() -> None:
    question = wire.read_question(wire.query(7, "web", wire.AAAA))
    message = wire.decode(wire.answer(question, wire.NOERROR))
    assert (message.rcode, message.answers) == (wire.NOERROR, ())


def test_an_answer_too_long_for_udp_is_truncated_with_the_tc_flag() -> None:
    question = wire.read_question(QUERY)
    many = [
        wire.address_record(ipaddress.ip_address(f"10.0.{n // 250}.{n % 250 + 1}"))
        for n in range(200)
    ]
    cut = wire.answer(question, wire.NOERROR, many, limit=512)
    assert len(cut) <= 512
    assert cut[2] & 0x02
    assert 0 < len(wire.decode(cut).answers) < 200
    assert len(wire.decode(wire.answer(question, wire.NOERROR, many)).answers) == 200


def test_the_udp_size_comes_from_the_edns_record() -> None:
    edns = QUERY[:10] + b"\0\1" + QUERY[12:] + b"\0\0\x29\x04\xd0\0\0\0\0\0\0"
    query = wire.read_question(edns)
    assert (query.udp_bytes, query.has_edns) == (1232, True)


@pytest.mark.parametrize("text", ["172.18.0.2", "fd00::2"])
def test_reverse_names_round_trip_to_addresses(text: str) -> None:
    address = ipaddress.ip_address(text)
    assert wire.reverse_address(address.reverse_pointer) == address


def test_an_invalid_reverse_name_gives_no_address() -> None:
    for name in ("web", "1.2.in-addr.arpa", "x.0.18.172.in-addr.arpa", "a.ip6.arpa"):
        assert wire.reverse_address(name) is None


LOOP = QUERY[:12] + b"\xc0\x0c\0\1\0\1"


@given(st.binary(max_size=200))
@example(LOOP)
@example(QUERY[:-3])
@example(QUERY[:12] + b"\x3f" + b"a" * 20)
def test_arbitrary_bytes_raise_only_dns_error(data: bytes) -> None:
    for read in (wire.read_question, wire.decode):
        try:
            read(data)
        except wire.DnsError:
            continue
    wire.error_response(data, wire.FORMERR)


@given(
    st.lists(
        st.text("abcdefghijklmnopqrstuvwxyz0123456789-_", min_size=1, max_size=63),
        min_size=1,
        max_size=3,
    )
)
def test_dnspython_reads_what_we_write(labels: list[str]) -> None:
    message = pytest.importorskip("dns.message", reason="dnspython is not installed")
    name = ".".join(labels)
    if len(name) > 250:
        return
    parsed = message.from_wire(wire.query(9, name))
    assert parsed.question[0].name.to_text() == f"{name}."
    question = wire.read_question(wire.query(9, name))
    record = wire.address_record(ipaddress.ip_address("10.0.0.1"))
    answered = message.from_wire(wire.answer(question, wire.NOERROR, [record]))
    assert answered.answer[0][0].to_text() == "10.0.0.1"

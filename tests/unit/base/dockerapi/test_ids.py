"""Identifiers look like Docker's and never like a number."""

from __future__ import annotations

from labkit.base.dockerapi.ids import is_id_prefix, new_id, short_id


def test_an_id_has_64_hex_digits_and_its_short_form_is_never_decimal() -> None:
    for _ in range(500):
        identifier = new_id()
        assert len(identifier) == 64
        assert is_id_prefix(identifier)
        assert not short_id(identifier).isdecimal()


def test_a_short_id_drops_the_algorithm_prefix() -> None:
    assert short_id("sha256:" + "ab" * 32) == "abababababab"


def test_a_name_is_not_an_id_prefix() -> None:
    assert not is_id_prefix("web")
    assert not is_id_prefix("")

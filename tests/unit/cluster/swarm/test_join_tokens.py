"""Join tokens, and what people paste instead of them."""

import hashlib

import pytest

from labkit.base.errors import InvalidParameter
from labkit.cluster.swarm.join_tokens import JoinToken, is_same, read_token

ROOT = hashlib.sha256(b"root").hexdigest()


def test_a_join_token_round_trips_through_its_text_form():
    token = JoinToken.make(ROOT, bytes(range(16)))
    text = str(token)
    assert text.startswith("SWMTKN-1-")
    assert len(text) == 85
    assert read_token(f" {text}\n") == token
    assert is_same(text, f"{text}\n")
    assert not is_same(text, str(JoinToken.make(ROOT, bytes(16))))


def test_the_digest_is_written_as_docker_writes_it():
    # Published in a bug report together with the fingerprint that the client expected.
    token = read_token(
        "SWMTKN-1-3hdplcks4ydxkw7gyh0fc035x72j3e81ejaexukt1i5w8son25-5kca0qkgdf6ly2i74o577eabg"
    )
    assert token.root == "8bbcbfcbd3888526676eb5605902e9ac7ab43d8691cb5d025b1a43964f7386bd"


@pytest.mark.parametrize(
    "text",
    [
        "",
        "SWMTKN-1-abc",
        "SWMTKN-2-" + "0" * 50 + "-" + "0" * 25,
        "SWMTKN-1-" + "z" * 50 + "-" + "0" * 25,
        "SWMTKN-1-" + "0" * 50 + "-" + "A" * 25,
        "SWMTKN-1-" + "0" * 50 + "-" + "0" * 24 + "٣",
    ],
)
def test_an_invalid_token_is_refused(text):
    with pytest.raises(InvalidParameter, match="invalid join token"):
        read_token(text)

"""Compose files with mistakes get the recorded answers of Compose 5 and the client 29."""

from __future__ import annotations

import pytest

from tests.support.differential import compose_files, recording
from tests.unit.commands.compose_file.file_corpus import CORPUS

pytestmark = pytest.mark.long


def test_every_difference_from_the_recording_has_a_reason() -> None:
    expected = recording.read(compose_files.RECORDED)
    actual = compose_files.answers(compose_files.labkit, CORPUS, compose_files.all_cases())
    assert actual.keys() == expected.keys()
    differences = recording.differences(expected, actual).items()
    assert {n: pairs for n, pairs in differences if not compose_files.reason_of(n, pairs)} == {}

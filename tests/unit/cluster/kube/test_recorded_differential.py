"""The answers to mutated manifests and kubectl lines, against those of Kubernetes 1.34.

tests/support/differential/kubernetes shows what differs, and records the answers again. A row that
begins with `=` was equal when it was recorded, and must stay so; of the others only the verdict
counts. Among those are the errors that list output formats: kubectl 1.34 hides `kyaml` (KEP-5295).
"""

from pathlib import Path

import pytest

from tests.support.differential.kubernetes import cases, lines
from tests.support.differential.kubernetes.answers import (
    answer_of,
    digest_of,
    is_accepted,
    lab_session,
)
from tests.unit.commands.kubectl.kubectl_kit import api_server

pytestmark = pytest.mark.long


def recorded(file_name):
    """Return the mark, status and digest of each recorded answer, by the name of its case."""
    text = Path(cases.__file__).with_name(file_name).read_text()
    rows = (row.split(" ", 3) for row in text.splitlines())
    return {name: (mark, int(status), digest) for mark, status, digest, name in rows}


def compare(expected, answers):
    """Assert that equal answers still are, and return the cases with another verdict."""
    assert not {
        name: answers[name]
        for name, (mark, status, digest) in expected.items()
        if mark == "=" and digest_of(answers[name]) != f"{status} {digest}"
    }
    return [
        name
        for name, (_, status, _) in expected.items()
        if is_accepted(answers[name]) != is_accepted({"status": status})
    ]


async def test_api_responses_match_the_recorded_ones():
    manifests, expected = cases.own_cases(), recorded("recorded.txt")
    async with lab_session() as session:
        answers = {name: await answer_of(session, name, manifests[name]) for name in expected}
    # The lab refuses a rule that it would not enforce.
    refused = [name for name in expected if "would have no effect" in str(answers[name])]
    assert all(name.startswith("Service/balanced") for name in refused)
    assert not compare({name: expected[name] for name in expected.keys() - refused}, answers)
    assert sum(mark == "=" for mark, _, _ in expected.values()) >= 0.95 * len(expected)


def test_kubectl_results_match_the_recorded_ones(tmp_path):
    expected = recorded("recorded_lines.txt")
    with api_server(tmp_path) as kubeconfig:
        client = lines.lab_client(kubeconfig, tmp_path)
        lines.create_objects(client)
        answers = {line: lines.answer_to_line(client, line) for line in expected}
    other_verdicts = compare(expected, answers)
    assert len(other_verdicts) <= 0.005 * len(expected), other_verdicts

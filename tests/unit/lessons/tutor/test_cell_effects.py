"""Which cells a later step can depend on, and which would stall."""

import pytest

from labkit.lessons.outline.lesson import Step
from labkit.lessons.tutor.cell_effects import only_looks, waits_for_lab


@pytest.mark.parametrize(
    ("source", "looks", "waits"),
    [
        (
            "# a comment\n%docker ps -a \\\n    --format {{.Names}}\n\n%lab raft --short",
            True,
            False,
        ),
        ("%lab view objects --dock", True, False),
        ("!ls app\n%host cat /etc/hosts | grep web\n%docker exec web ps", True, False),
        ("%kubectl exec web -- rm /tmp/x", False, False),
        ("!cat a.yaml | kubectl apply -f -", False, False),
        ("!ls; rm a", False, False),
        ("%lab control off", False, False),
        ("%kubectl get pods -o yaml > pods.yaml", False, False),
        ("%kubectl get pods -w &", False, False),
        ("pod = %kubectl get pods -o name", False, False),
        ("%docker ps\n%docker rm web", False, False),
        ("%docker ps 'unclosed", False, False),
        ("box.ps()", False, False),
        ("%kubectl -n shop rollout status deployment/web", False, True),
        ("%lab until ready -- docker logs till", False, True),
    ],
)
def test_a_cell_is_classified_by_its_commands(source, looks, waits):
    step = Step("step", 1, source)
    assert (only_looks(step), waits_for_lab(step)) == (looks, waits)

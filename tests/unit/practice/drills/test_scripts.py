"""A script's line is run or refused, and a declaration states what its scripts need."""

import re

import pytest

from labkit.base.errors import InvalidParameter
from labkit.practice.drills.catalog import FAULTS, INCIDENT_OF
from labkit.practice.drills.drill import DEPLOY_SCRIPT, Drill
from labkit.practice.drills.scripts import command_lines


def test_a_script_may_be_indented_and_have_comments_and_here_documents():
    script = """
        # the manifest
        kubectl apply -f - <<EOF
        data:
          key: a && b

        EOF

          docker run busybox \\
        sh -c 'a && b; c | d > e'
        docker logs web | grep ERROR > errors.txt
    """
    assert command_lines(script) == [
        ("kubectl apply -f -", "data:\n  key: a && b\n\n"),
        ("docker run busybox sh -c 'a && b; c | d > e'", ""),
        ("docker logs web | grep ERROR > errors.txt", ""),
    ]


@pytest.mark.parametrize(
    ("line", "reason"),
    [
        ("sleep 5", "only docker, kubectl"),
        ("dokcer ps", "only docker, kubectl"),
        ("%docker ps", "only docker, kubectl"),
        ("sh -c 'docker ps'", "only docker, kubectl"),
        ("docker stop a && docker rm a", "&& has no meaning"),
        ("docker stop a; docker rm a", "; has no meaning"),
        ("docker logs a | tail -1", "| has no meaning"),
        ("docker logs a 2>&1", "2>&1 has no meaning"),
        ("docker rm a >/dev/null", ">/dev/null has no meaning"),
        ("docker rm $(docker ps -q)", "$( has no meaning"),
        ("docker ps # a remark", "# has no meaning"),
        ("docker exec a sh -c 'echo", "no closing quotation"),
        ("docker build - <<EOF", "does not end"),
    ],
)
def test_a_line_that_cannot_run_is_refused(line, reason):
    with pytest.raises(InvalidParameter, match=re.escape(reason)) as error:
        command_lines(f"docker ps\n{line}\ndocker ps")
    assert line in error.value.message


def test_each_declaration_has_valid_scripts_and_states_their_needs(lab_paths):
    signs = {"gateway": "gateway.networking", "nodes": "labkit nodes add", "freezer": "unpause"}
    for name in (*FAULTS, *INCIDENT_OF):
        drill = Drill(1, (name,)).in_lab(lab_paths)
        [fault], scene = drill.faults, drill.scene
        scripts = [drill.prepare, scene.deploy, scene.history, fault.repair]
        scripts += [drill.files(broken=True).get(DEPLOY_SCRIPT, "")]
        scripts += [text for each in drill.faults for text in (each.after, each.diagnose)]
        for script in scripts:
            command_lines(drill.fill(script))
        text = "\n".join([*scripts, fault.extra])
        assert {need for need, sign in signs.items() if sign in text} <= drill.needs, name

"""The parser and the build checks, against the recorded answers of Docker Engine."""

from __future__ import annotations

import pytest

from labkit.host.image.builder.dockerfile.checks import (
    CheckOptions,
    StageScope,
    check_stage,
    check_text,
)
from labkit.host.image.builder.dockerfile.lexer import DockerfileError
from labkit.host.image.builder.dockerfile.parser import parse
from tests.support.differential import dockerfiles

RECORDED = dockerfiles.recorded()
CASES = [case for case in dockerfiles.all_cases() if case.name not in dockerfiles.INTENDED]


def test_every_case_has_a_recorded_answer() -> None:
    assert RECORDED.keys() == {case.name for case in dockerfiles.all_cases()}


def test_what_docker_cannot_parse_is_a_parse_error() -> None:
    refused = [case for case in CASES if "parse error" in RECORDED[case.name].get("error", "")]
    assert len(refused) > 5
    for case in refused:
        with pytest.raises(DockerfileError):
            parse(case.text)


def test_dockerfiles_that_docker_builds_parse_with_the_same_warnings() -> None:
    compared = 0
    for case in (case for case in CASES if RECORDED[case.name]["built"]):
        dockerfile = parse(case.text)
        if case.flags or dockerfile.arguments or len(dockerfile.stages) > 1:
            continue  # their warnings depend on the build's plan
        stage_findings = check_stage(dockerfile.stages[0], StageScope({"PATH"}), dockerfile.escape)
        findings = [*check_text(dockerfile, {}), *stage_findings]
        selected = CheckOptions.parse(dockerfile.check).select(findings)
        warnings = sorted(f"{f.rule}: {f.message} (line {f.line})" for f in selected)
        assert warnings == RECORDED[case.name]["checks"], case.name
        compared += len(warnings)
    assert compared > 15

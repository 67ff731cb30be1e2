"""The rules of a CRD's schema that jsonschema does not judge as Kubernetes does."""

import pytest

from labkit.cluster.kube.apiserver.custom_schema import SchemaValidator
from labkit.cluster.kube.apiserver.validation.crd import check_crd
from labkit.cluster.kube.apiserver.validation.field_errors import FieldErrors


@pytest.mark.parametrize(
    ("factor", "multiples", "others"),
    [(0.1, [0.3, 7, -1.1, 1e20], [0.35, 1e-7]), (2.5, [0, 5, 7.5], [2, 6]), (2, [4, 4.0], [3])],
)
def test_multiples_are_judged_as_decimal_numbers(factor, multiples, others):
    validator = SchemaValidator({"type": "number", "multipleOf": factor})
    assert [value for value in multiples + others if validator.errors(value)] == others
    assert validator.errors(others[0])[0].message.endswith(f"a multiple of {factor}")


@pytest.mark.parametrize(
    ("rule", "valid", "invalid"),
    [
        ({"pattern": r"^[[:alpha:]]+$"}, ["abc"], ["a1", "abc\n"]),
        ({"pattern": r"\p{Greek}\z"}, ["xλ"], ["λx"]),
        ({"pattern": r"^(a+)+$"}, ["aa"], ["a" * 99 + "!"]),
        ({"format": "byte"}, ["", "aGk="], ["aGk", "é", "a b="]),
        ({"format": "cidr"}, ["10.0.0.1/8", "::/0"], ["10.0.0.1", "10.0.0.0/33"]),
        ({"format": "date-time"}, ["2027-01-05t10:00:00.5z"], ["2027-01-05"]),
        ({"format": "duration"}, ["0", "1h30m", "1.5s", "3 days", "2w"], ["", "5", "5 years"]),
        ({"format": "hostname"}, ["a", "Bücher.example"], ["", "a..b", "-a", "a_b", "a" * 64]),
        ({"format": "k8s-long-name"}, ["a.b-c"], ["A", "a."]),
        ({"format": "k8s-short-name"}, ["b-c"], ["a.b"]),
        (
            {"format": "mac"},
            ["00:1A:2b:3c:4d:5e", "001a.2b3c.4d5e"],
            ["00:1a", "00:1a-2b:3c:4d:5e"],
        ),
        ({"format": "uri"}, ["https://a.test/b c", "/b", "urn:a"], ["", "a.test/b"]),
        ({"format": "uuid"}, ["A" * 32], ["a" * 31]),
        ({"format": "uuid4"}, ["12345678-1234-4234-a234-123456789012"], ["1" * 32]),
        ({"format": "password"}, [""], []),
    ],
)
def test_patterns_and_formats_are_judged_as_in_go(rule, valid, invalid):
    validator = SchemaValidator({"type": "string", "nullable": True, **rule})
    assert [text for text in [None, *valid, *invalid] if validator.errors(text)] == invalid


def test_a_pattern_that_go_cannot_read_is_refused_and_admits_nothing():
    schema = {"type": "string", "pattern": "(?=a)"}
    version = {"schema": {"openAPIV3Schema": {"type": "object", "properties": {"a": schema}}}}
    faults = FieldErrors()
    check_crd(faults, {"metadata": {}, "spec": {"versions": [version]}}, None)
    [cause] = [cause for cause in faults.found if cause.field.endswith("[a].pattern")]
    assert "must be a valid regular expression" in cause.message
    assert "but pattern is invalid" in SchemaValidator(schema).errors("a")[0].message

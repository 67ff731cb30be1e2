"""The rules of a CRD's schema that jsonschema does not judge as Kubernetes does."""

import pytest

from labkit.cluster.kube.apiserver.custom_schema import SchemaValidator


@pytest.mark.parametrize(
    ("factor", "multiples", "others"),
    [(0.1, [0.3, 7, -1.1, 1e20], [0.35, 1e-7]), (2.5, [0, 5, 7.5], [2, 6]), (2, [4, 4.0], [3])],
)
def test_multiples_are_judged_as_decimal_numbers(factor, multiples, others):
    validator = SchemaValidator({"type": "number", "multipleOf": factor})
    assert [value for value in multiples + others if validator.errors(value)] == others
    assert validator.errors(others[0])[0].message.endswith(f"a multiple of {factor}")

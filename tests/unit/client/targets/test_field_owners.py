"""A disturbance gives each field back to the managers that had it."""

import pytest

from labkit.client.targets.disturbances.field_owners import FIELD_MANAGER, owners_of, with_owners

FIELD = ("spec", "replicas")


def entry(manager, *names):
    fields = {"f:spec": {f"f:{name}": {} for name in names}}
    return {"manager": manager, "operation": "Apply", "fieldsV1": fields}


BEFORE = [entry("helm", "paused", "replicas"), entry("other", "replicas"), entry("third", "a")]
OWNERS = owners_of({"metadata": {"managedFields": BEFORE}}, FIELD)


def test_a_shared_field_goes_back_to_each_owner_even_one_that_had_no_other():
    during = [entry("helm", "paused"), entry("third", "a"), entry(FIELD_MANAGER, "replicas")]
    restored = with_owners(during, FIELD, OWNERS)
    assert sorted(restored, key=lambda item: item["manager"]) == BEFORE


@pytest.mark.parametrize("entries", [BEFORE, [entry("helm", "paused"), entry("hpa", "replicas")]])
def test_a_field_that_the_disturbance_does_not_hold_stays_where_it_is(entries):
    assert with_owners(entries, FIELD, OWNERS) == entries

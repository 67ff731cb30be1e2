"""Tables of cases whose rows have names."""

import pytest


def table(columns, rows):
    """Parametrize a test with `rows`, which maps each case's name to its values."""
    return pytest.mark.parametrize(columns, list(rows.values()), ids=list(rows))

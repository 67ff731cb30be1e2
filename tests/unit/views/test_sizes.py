"""Numbers of bytes in the views' labels."""

from labkit.views.common.sizes import size_text


def test_a_size_has_three_digits_and_no_exponent():
    assert [size_text(count) for count in (0, 999, 2_512_000)] == ["0 B", "999 B", "2.51 MB"]
    assert size_text(999_700) == "1000 kB"
    assert size_text(1000 << 20, binary=True) == "1000 MiB"

"""The disk view: shared layers count once, and what nobody uses is told with its command."""

from xml.etree import ElementTree

from labkit.views.disk.picture import describe, draw, usage_categories

USAGE = {
    "LayersSize": 130_000_000,
    "Images": [
        {"Id": "sha256:1", "RepoTags": ["app:1"], "Size": 110_000_000, "SharedSize": 100_000_000,
         "Containers": 1},
        {"Id": "sha256:" + "2" * 64, "RepoTags": [], "Size": 120_000_000, "SharedSize": 100_000_000,
         "Containers": 0},
    ],
    "Containers": [{"Names": ["/web"], "SizeRw": 5_000_000, "State": "running"}],
    "Volumes": [{"Name": f"v{n}", "UsageData": {"Size": n, "RefCount": 0}} for n in range(8)],
    "BuildCache": None,
}  # fmt: skip


def test_each_byte_counts_once_and_unused_objects_show_their_removal_command():
    images, containers, _, cache = usage_categories(USAGE)
    assert [row[:2] for row in images.rows] == [
        ("layers that several images share", 100_000_000),
        ("222222222222", 20_000_000),
        ("app:1", 10_000_000),
    ]
    assert (images.total, images.idle) == (130_000_000, 20_000_000)
    assert (containers.idle, cache.total) == (0, 0)
    text = describe(usage_categories(USAGE), 3_000_000_000)
    assert "this lab takes 135MB; 3GB are free" in text
    assert "Images: 130MB; 20MB reclaimable: docker image prune -a" in text
    assert "222222222222  (not in use)" in text
    assert "and 2 more" in text


def test_the_drawing_is_a_document_also_of_an_empty_lab():
    nothing = {key: 0 if key == "LayersSize" else [] for key in USAGE}
    for usage in (USAGE, nothing):
        ElementTree.fromstring(draw(usage_categories(usage), 1))

"""The functions that a view offers below its picture, as panel.js needs them."""

from __future__ import annotations

from collections.abc import Iterable

from labkit.base.errors import NotFound
from labkit.base.types import JsonDict
from labkit.records.help_policy import Help, HelpPolicy
from labkit.views.source.listing import as_html, read_listing, upstream_text
from labkit.views.source.steps import STEPS, spoiler_warning


def panel_listings(
    names: Iterable[str],
    policy: HelpPolicy,
) -> dict[str, JsonDict]:
    """Return the listings of these steps by name, or none during an exam.

    They travel with the view, so that they open while the kernel is busy or gone.
    """
    if not policy.allows(Help.GENERAL):
        return {}
    listings = {}
    for name in dict.fromkeys(names):
        step = STEPS[name]
        try:
            listing = read_listing(step.file, step.function)
            place, html = listing.place, as_html(listing)
        except NotFound as error:  # the picture is still of use
            place, html = error.message, ""
        listings[name] = {
            "summary": step.summary,
            "place": place,
            "html": html,
            "upstream": upstream_text(step),
            "warning": spoiler_warning(step),
        }
    return listings

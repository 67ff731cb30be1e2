"""The report of `project check` in Chromium."""

import pytest

from labkit.practice.project.assessment.report import html_of
from tests.support.browser.audit import audit
from tests.unit.practice.project.assessment.samples import BROKEN, MARKUP

pytestmark = pytest.mark.release


@pytest.mark.parametrize(("scheme", "width"), [("light", 1366), ("dark", 375)])
def test_the_report_is_accessible_and_shows_markup_as_text(browser, tmp_path, scheme, width):
    (tmp_path / "report.html").write_text(html_of(BROKEN), encoding="utf-8")
    with browser.new_page(color_scheme=scheme, viewport={"width": width, "height": 700}) as page:
        page.goto((tmp_path / "report.html").as_uri())
        page.evaluate("document.querySelectorAll('details').forEach(item => item.open = true)")
        assert MARKUP in page.locator("main").inner_text()
        assert page.evaluate("document.documentElement.scrollWidth") <= width
        assert audit(page.locator("main")) == []

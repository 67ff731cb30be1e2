"""The accessibility audit of a part of a page: axe-core's rules, and the contrast of every text."""

from importlib.resources import files
from pathlib import Path

SCRIPTS = [files("axe_playwright_python") / "axe.min.js", Path(__file__).with_name("contrast.js")]
# JupyterLab's body has no height, so axe-core would take nearly all of the page to be clipped.
RUN_AXE = """async root => {
    const frames = [document.documentElement, document.body];
    for (const {style} of frames) style.minHeight = '100vh';
    const rules = {'label-content-name-mismatch': {enabled: true}};
    const {violations} = await axe.run(root, {rules, resultTypes: ['violations']});
    for (const {style} of frames) style.minHeight = '';
    return violations.flatMap(
        ({id, nodes}) => nodes.map(({html}) => `${id}: ${html.slice(0, 200)}`));
}"""

SMALLEST_TEXT = """root => {
    const walker = document.createTreeWalker(root, NodeFilter.SHOW_TEXT);
    let smallest = [Infinity, ''];
    while (walker.nextNode()) {
        const {data, parentElement: element} = walker.currentNode;
        const {width, height} = element.getBoundingClientRect();
        if (!data.trim() || !element.checkVisibility() || width <= 1 || height <= 1) continue;
        const matrix = element.getScreenCTM?.();
        const scale = matrix ? Math.hypot(matrix.a, matrix.b) : 1;
        const px = Math.round(parseFloat(getComputedStyle(element).fontSize) * scale * 10) / 10;
        if (px < smallest[0]) smallest = [px, data.trim()];
    }
    return smallest;
}"""


def smallest_text(locator):
    """Return the size on the screen, in pixels, of the smallest text in an element, and that text.

    Compare it with `>= (12,)`, so that a failure names the text.
    """
    size, text = locator.evaluate(SMALLEST_TEXT)
    assert text, f"{locator} shows no text"
    return size, text


def load_scripts(page):
    if not page.evaluate("'lowContrast' in window"):
        for script in SCRIPTS:
            page.evaluate(script.read_text())


def low_contrast(locator):
    """Return the texts within an element whose contrast is below level AA."""
    load_scripts(locator.page)
    result = locator.evaluate("root => lowContrast(root)")
    assert result["count"], f"{locator} shows no text"
    return result["faults"]


def audit(locator):
    """Return the faults within an element."""
    return low_contrast(locator) + locator.evaluate(RUN_AXE)

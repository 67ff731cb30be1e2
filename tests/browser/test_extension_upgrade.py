"""A browser must not keep labkit's JupyterLab extension after an upgrade."""

LOADED = "performance.getEntriesByType('resource').map((entry) => entry.name)"


def test_every_file_of_the_extension_is_revalidated(notebook):
    page = notebook("upgrade.ipynb", ["pass"]).page
    urls = [url for url in page.evaluate(LOADED) if "/extensions/labkit/" in url]
    assert {"entry.js", "terminal.js", "style.js"} <= {url.rpartition("/")[2] for url in urls}
    assert {page.request.get(url).headers["cache-control"] for url in urls} == {"no-cache"}

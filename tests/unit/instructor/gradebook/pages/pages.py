"""An HTML page as its reader sees it."""

from html.parser import HTMLParser
from xml.etree.ElementTree import TreeBuilder

VOID = {"br", "img", "input", "link", "meta"}


class Parser(HTMLParser):
    def __init__(self):
        super().__init__()
        self.tree, self.open_tags = TreeBuilder(), []

    def handle_starttag(self, tag, attrs):
        self.tree.start(tag, dict(attrs))
        if tag in VOID:
            self.tree.end(tag)
        else:
            self.open_tags.append(tag)

    def handle_endtag(self, tag):
        assert self.open_tags.pop() == tag
        self.tree.end(tag)

    def handle_data(self, data):
        self.tree.data(data)


def parse(html):
    """Return the root element, and assert that every element is closed."""
    parser = Parser()
    parser.feed(html)
    assert parser.open_tags == []
    return parser.tree.close()


def text(element):
    return " ".join(" ".join(element.itertext()).split())


def texts(element, path):
    return [text(match) for match in element.iterfind(path)]


def table(element):
    """Return the cells of each row in the body of a table."""
    return [texts(row, "td") for row in element.iterfind("tbody/tr")]

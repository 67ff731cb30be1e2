"""An instructor on the review page, without a browser: they open pages and press buttons."""

import http.client
from contextlib import closing, contextmanager
from pathlib import Path
from urllib.parse import urlencode, urljoin, urlsplit

from labkit.client.selection import Selection
from labkit.instructor.gradebook.review.server import ReviewServer
from labkit.instructor.gradebook.review.visit import student_path
from tests.unit.instructor.gradebook.pages.pages import parse, text, texts


@contextmanager
def opened(path=Path("grades")):
    """Serve a directory of grades, or with None the term, and open the first page."""
    with ReviewServer(path, Selection.from_environment()) as server:
        yield Instructor(server)


def student_page(path, student):
    """Return the HTML of one student's page."""
    with opened(path) as instructor:
        return instructor.student(student).html


class Instructor:
    """`status`, `headers`, `body` and `address` are those of the last response."""

    def __init__(self, server):
        self.server, self.address = server, server.root
        self.get("")
        self.home = self.address

    def send(self, address, body=None, **headers):
        """Send a request, and follow redirections."""
        while True:
            address = urljoin(self.address, address)
            host = urlsplit(self.server.url).netloc
            with closing(http.client.HTTPConnection(host, timeout=60)) as connection:
                connection.request("GET" if body is None else "POST", address, body, headers)
                response = connection.getresponse()
                self.status, self.headers, self.body = (
                    response.status,
                    response.headers,
                    response.read(),
                )
            if self.status != 303:
                self.address = address
                return self
            address, body = self.headers["Location"], None

    def get(self, page):
        """Open a page below the first one."""
        return self.send(getattr(self, "home", self.address) + page)

    def student(self, name, tab="checks"):
        return self.get(f"{student_path(name)}?show={tab}")

    @property
    def html(self):
        return self.body.decode()

    @property
    def page(self):
        return parse(self.html)

    @property
    def text(self):
        return text(self.page.find(".//main"))

    @property
    def notice(self):
        return " ".join(texts(self.page, ".//main/div[@role]/div"))

    def follow(self, label):
        link = next(a for a in self.page.iter("a") if label in text(a))
        return self.send(link.get("href"))

    def form(self, label, **typed):
        """Return the address and the fields that pressing the button with this label sends."""
        form, button = next(
            (form, button)
            for form in self.page.iter("form")
            for button in form.iter("button")
            if label in text(button)
        )
        fields = {}
        for field in (*form.iter("input"), *form.iter("select"), button):
            options = [o for o in field.iter("option") if "selected" in o.attrib] or list(field)
            value = (options[0] if field.tag == "select" else field).get("value", "")
            if field.get("name") and (field.get("type") != "checkbox" or "checked" in field.attrib):
                fields.setdefault(field.get("name"), []).append(value)
        return form.get("action") or self.address, urlencode(fields | typed, doseq=True)

    def press(self, label, **typed):
        return self.send(*self.form(label, **typed))

    def drop(self, *files):
        """Drop files, each a path or a name with its bytes, on the open page."""
        body = b""
        for file in files:
            name, data = (file.name, file.read_bytes()) if isinstance(file, Path) else file
            head = f'--cut\r\nContent-Disposition: form-data; name="files"; filename="{name}"\r\n'
            body += head.encode() + b"\r\n" + data + b"\r\n"
        action = self.page.find(".//form[@class='drop']").get("action")
        kind = {"Content-Type": "multipart/form-data; boundary=cut"}
        return self.send(action, body + b"--cut--\r\n", **kind)

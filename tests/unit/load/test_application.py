"""labkit.toml: what it means, and how a wrong one is refused."""

import pytest

from labkit.base.errors import InvalidParameter
from labkit.load.application import Build, described_directory, read_application
from labkit.load.options import parse_options

SHORTEST = 'image = "orders"\nservice = "api"\nport = 3000\nhealth = "/ready"\n'
REQUESTS = """write = 'POST /orders {"item": "{{id}}"}'\nread = "/orders/{{response.id}}"\n"""


def read(directory, text, encoding="utf-8"):
    (directory / "labkit.toml").write_bytes(text.encode(encoding))
    return read_application(directory)


def test_a_project_without_the_file_is_refused(tmp_path):
    with pytest.raises(InvalidParameter, match=r"there is no labkit\.toml"):
        read_application(tmp_path)


def test_a_compose_service_may_have_capitals(tmp_path):
    application = read(tmp_path, SHORTEST.replace("api", "WebApp") + 'compose = "deploy/c.yaml"')
    assert (application.entry, application.compose) == ("WebApp", ("deploy/c.yaml",))


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_the_requests_are_those_of_a_load(tmp_path, encoding):
    (tmp_path / "token").write_text("Authorization: Bearer secret\r\n")
    text = f'{SHORTEST}{REQUESTS}headers = "@token"\n'.replace("\n", "\r\n")
    options = parse_options(read(tmp_path, text, encoding).load_options())
    assert (options.request.method, options.request.path) == ("POST", "/orders")
    assert dict(options.request.headers)["Content-Type"] == "application/json"
    assert options.read.headers == (("Authorization", "Bearer secret"),)


def test_only_an_application_with_a_write_needs_no_health_path(tmp_path):
    text = SHORTEST.partition("health")[0]
    assert read(tmp_path, text + REQUESTS).health == ""
    with pytest.raises(InvalidParameter, match="`health` is missing"):
        read(tmp_path, text)


def test_a_body_that_is_not_json_is_a_form(tmp_path):
    application = read(tmp_path, f'{SHORTEST}write = "POST / {{{{id}}}}=1"\nread = "GET /"')
    assert "form" in application.scenario.write.request.header("content-type")


def test_stores_builds_and_the_names_of_images(tmp_path):
    text = SHORTEST.replace('"orders"', '"registry.example:5000/shop/orders:1.2"') + REQUESTS
    application = read(tmp_path, f'{text}store = ["db", "/files"]\nbuilds = {{proxy = "nginx/"}}')
    assert (application.stores, application.data_directory) == (("db",), "/files")
    assert application.builds == {"orders": Build(), "proxy": Build("nginx", "nginx/Dockerfile")}


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("helth = 1", "did you mean health"),
        ("entry = proxy", "quotation marks"),
        ('standalone = "no"', "true or false"),
        ('requirements = "requirements.txt"', "the course's poll"),
        ('write = "POST /"\nread = "/"', "must contain {{id}}"),
        ('write = "/orders {{id}}"\nread = "/"', "a method, a path"),
        ('write = "PUT /{{id}}"', "`read` is missing"),
        ('write = "PUT /{{id}}"\nread = "{{id}}"', "the path must begin with /"),
        ('manifests = "../k8s"', "inside the project"),
        ('manifests = "--kubeconfig=x"', "inside the project"),
        ('namespace = "a; b"', "lowercase letters"),
        ('secrets = "db"', "must be a table"),
        ('builds = {a = {ssh = "x"}}', "only context"),
        ('builds = {a = {args = "x"}}', "a table of texts"),
        ('write = "POST / {"a": "{{id}}"}"', "single quotes around"),
        ("write = “POST /”", "straight quotation marks"),
        ("setup = [{request = '/',\nonce = true}]", "on one line"),
        ("setup = '/'", "`write` is missing"),
        ("rate = 0", "between 0 and 500"),
        (f'{REQUESTS}headers = "@gone"', "cannot read gone"),
        ("#" * (5 << 20), "larger than 4 MiB"),
    ],
    ids=lambda value: value[:20],
)
def test_a_wrong_file_is_refused_with_its_cause(tmp_path, line, message):
    with pytest.raises(InvalidParameter) as refusal:
        read(tmp_path, SHORTEST + line)
    assert message in f"{refusal.value.message} {refusal.value.hint}"


def test_the_file_is_not_sought_outside_a_repository(tmp_path):
    read(tmp_path, SHORTEST)
    (tmp_path / "other/.git").mkdir(parents=True)
    assert described_directory(tmp_path / "src") == tmp_path
    assert described_directory(tmp_path / "other/src") is None

"""Rewrites that lose the path, and paths that are read from a log whole or not at all."""

import pytest

from labkit.client.diagnosis.kube_slips import ingress_rewrites, route_rewrites
from labkit.client.diagnosis.mounts import path_errors
from labkit.client.diagnosis.processes import Process, explain_failure
from labkit.commands.explain.slips import paths_in


@pytest.mark.parametrize(
    ("path", "kind", "target", "expected"),
    [
        ("/api", "Prefix", "/", "every request below /api arrives as /. To keep the rest, capture"),
        ("/", "Prefix", "/", "without that annotation"),
        ("/api/(.*)", "ImplementationSpecific", "/", "add the path’s group, `$1`"),
        ("/api/(.*)", "ImplementationSpecific", "/$2", "$2 is empty"),
        ("/api(/|$)(.*)", "ImplementationSpecific", "/$2", None),
        ("/health", "Exact", "/healthz", None),
    ],
)
def test_an_ingress_rewrite_that_drops_the_path_is_named(path, kind, target, expected):
    annotations = {"nginx.ingress.kubernetes.io/rewrite-target": target}
    ingress = {"kind": "Ingress", "metadata": {"name": "web", "annotations": annotations}}
    ingress["spec"] = {"rules": [{"http": {"paths": [{"path": path, "pathType": kind}]}}]}
    text = "".join(finding.text for finding in ingress_rewrites(ingress))
    assert expected in text if expected else not text


@pytest.mark.parametrize(("field", "count"), [("replaceFullPath", 1), ("replacePrefixMatch", 0)])
def test_a_route_that_replaces_all_of_a_prefixed_path_is_named(field, count):
    rule = {"matches": [{"path": {"type": "PathPrefix", "value": "/api"}}]}
    rule["filters"] = [{"urlRewrite": {"path": {field: "/"}}}]
    route = {"kind": "HTTPRoute", "metadata": {"name": "web"}, "spec": {"rules": [rule]}}
    assert len(list(route_rewrites(route))) == count


def test_a_logs_paths_are_whole():
    log = "running /init.d/seed.sql, then '/my data/a+b' and dir=/x@2. See http://web/help"
    assert paths_in(log) == ["/init.d/seed.sql", "/my data/a+b", "/x@2"]


@pytest.mark.parametrize(
    ("line", "paths"),
    [
        ("cat: can't open '/my data/a.txt': No such file or directory", ["/my data/a.txt"]),
        ("cat: /my data/a.txt: No such file or directory", []),
        ("cat: /data/a~1.txt: No such file or directory", []),
        ("/bin/sh: can't create logs/a.txt: Permission denied", ["/app/logs/a.txt"]),
        ('open() "/srv/a,b.html" failed (2: No such file or directory)', ["/srv/a,b.html"]),
    ],
)
def test_a_part_of_a_path_is_not_taken_for_the_path(line, paths):
    assert [error.path for error in path_errors(line, "/app")] == paths


@pytest.mark.parametrize("path", ["/my data/a.txt", "logs/a.txt", "'/a b/c'"])
def test_advice_quotes_the_whole_path(path):
    advice = explain_failure(Process((), f"touch: {path}: Read-only file system"))
    assert advice.startswith(path.strip("'") + " is on a read-only")

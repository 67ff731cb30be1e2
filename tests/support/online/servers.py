"""Docker Hub, its token server and CDN, the package servers and a resolver.

As on Docker Hub, a pull is a GET of one platform's manifest: a HEAD request or an index is free.
Once the limit is reached, every GET of a manifest or an index is refused.
"""

import http.server
import json
import re
import socketserver
import time
from dataclasses import dataclass, field
from urllib.parse import parse_qs, urlsplit

import dns.message
import dns.rcode
import dns.rrset

from tests.support.online import packages

REGISTRY, AUTH, CDN = "registry-1.docker.io", "auth.docker.io", "production.cloudflare.docker.com"
HOSTS = (REGISTRY, AUTH, CDN, *packages.HOSTS)
SERVER_ADDRESS = "203.0.113.10"
CHUNK = 1 << 16


@dataclass
class Hub:
    """What the servers offer, how they behave, and what they have served."""

    tags: dict[str, str] = field(default_factory=dict)
    """Index digests by name, such as `redis:7`."""
    files: dict[str, str] = field(default_factory=dict)
    """The digests of the package servers' files, by host and path."""
    pull_limit: int = 100
    bytes_per_s: int = 0
    """The speed of each download; 0 is unlimited."""
    blocked_host: str = ""
    """A host for which a web filter answers 403."""
    rejects_logins: bool = False
    pulls: list[str] = field(default_factory=list)
    """The repository of each counted pull."""
    image_bytes: int = 0
    package_bytes: int = 0
    requests: list[str] = field(default_factory=list)


class WebHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def do_GET(self):
        self.hub, self.cache = self.server.hub, self.server.cache
        self.host, url = self.headers.get("Host", "").partition(":")[0], urlsplit(self.path)
        if self.host == self.hub.blocked_host:
            self.reply(403, b"<h1>Blocked by the web filter</h1>", {"Content-Type": "text/html"})
        elif self.host == AUTH and self.hub.rejects_logins and "Authorization" in self.headers:
            self.reply(401, {"details": "incorrect username or password"})
        elif self.host == AUTH:
            scopes = parse_qs(url.query).get("scope", [])
            self.reply(200, {"token": "+".join(["token", *scopes]), "expires_in": 300})
        elif self.host == REGISTRY:
            self.registry(url.path)
        elif self.host == CDN:
            self.blob(url.path)
        elif self.host + url.path in self.hub.files:
            data = self.cache.path(self.hub.files[self.host + url.path]).read_bytes()
            media_type = "text/html" if self.host == packages.PYPI else "application/octet-stream"
            self.reply(200, data, {"Content-Type": media_type})
        else:
            self.reply(404, b"")

    def do_HEAD(self):
        self.do_GET()

    def registry(self, path):
        challenge = f'Bearer realm="https://{AUTH}/token",service="registry.docker.io"'
        token = self.headers.get("Authorization", "")
        match = re.fullmatch(r"/v2/(.+)/(manifests|blobs|tags)/([\w.:-]+)", path)
        if not match:
            return self.reply(200, {}) if token else self.unauthorized(challenge)
        scope = f"repository:{match[1]}:pull"
        challenge += f',scope="{scope}"'
        if scope not in token:
            return self.unauthorized(challenge)
        repository, kind, reference = match[1].removeprefix("library/"), match[2], match[3]
        tags = [name.split(":")[1] for name in self.hub.tags if name.startswith(f"{repository}:")]
        if not tags:
            return self.unauthorized(challenge + ',error="insufficient_scope"')
        if kind == "tags":
            return self.reply(200, {"name": match[1], "tags": sorted(tags)})
        digest = self.hub.tags.get(f"{repository}:{reference}", reference)
        if not digest.startswith("sha256:") or not self.cache.path(digest).exists():
            return self.error(404, f"{kind[:-1].upper()}_UNKNOWN", f"{kind[:-1]} unknown")
        if kind == "blobs":
            return self.reply(307, b"", {"Location": f"https://{CDN}/{digest}?signature=mock"})
        return self.manifest(repository, digest)

    def manifest(self, repository, digest):
        data = self.cache.path(digest).read_bytes()
        manifest = json.loads(data)
        remaining = max(0, self.hub.pull_limit - len(self.hub.pulls))
        headers = {
            "RateLimit-Limit": f"{self.hub.pull_limit};w=21600",
            "RateLimit-Remaining": f"{remaining};w=21600",
        }
        if self.command == "GET" and not remaining:
            message = "You have reached your unauthenticated pull rate limit."
            return self.error(429, "TOOMANYREQUESTS", message, headers | {"Retry-After": 21600})
        if self.command == "GET" and "layers" in manifest:
            self.hub.pulls.append(repository)
        headers |= {"Content-Type": manifest["mediaType"], "Docker-Content-Digest": digest}
        return self.reply(200, data, headers)

    def blob(self, path):
        if "Authorization" in self.headers:
            return self.reply(400, b"a signed URL takes no other credentials")
        data = self.cache.path(path.removeprefix("/")).read_bytes()
        headers = {"Content-Type": "application/octet-stream"}
        match = re.fullmatch(r"bytes=(\d+)-", self.headers.get("Range", ""))
        if not match:
            return self.reply(200, data, headers)
        headers["Content-Range"] = f"bytes {match[1]}-{len(data) - 1}/{len(data)}"
        return self.reply(206, data[int(match[1]) :], headers)

    def unauthorized(self, challenge):
        self.error(401, "UNAUTHORIZED", "authentication required", {"WWW-Authenticate": challenge})

    def error(self, status, code, message, headers=None):
        self.reply(status, {"errors": [{"code": code, "message": message}]}, headers)

    def reply(self, status, body, headers=None):
        if not isinstance(body, bytes):
            body = json.dumps(body).encode()
        self.hub.requests.append(f"{status} {self.command} {self.host}{self.path}")
        self.send_response(status)
        defaults = {"Content-Type": "application/json", "Content-Length": len(body)}
        for name, value in (defaults | (headers or {})).items():
            self.send_header(name, str(value))
        self.end_headers()
        if self.command == "HEAD":
            return
        for offset in range(0, len(body), CHUNK):
            chunk = body[offset : offset + CHUNK]
            size = len(chunk)
            if self.host == CDN:
                self.hub.image_bytes += size
            elif self.host in packages.HOSTS:
                self.hub.package_bytes += size
            if self.hub.bytes_per_s:
                time.sleep(size / self.hub.bytes_per_s)
            self.wfile.write(chunk)

    def log_message(self, *_):
        pass


class WebServer(socketserver.ThreadingTCPServer):
    """A server for all of HOSTS: HTTPS with a TLS context, otherwise HTTP."""

    daemon_threads = True
    request_queue_size = 64

    def __init__(self, hub, cache, context=None):
        super().__init__((SERVER_ADDRESS, 443 if context else 80), WebHandler)
        self.hub, self.cache, self.context = hub, cache, context

    def finish_request(self, request, client_address):
        try:
            if self.context:
                request = self.context.wrap_socket(request, server_side=True)
            super().finish_request(request, client_address)
        except OSError as error:
            self.hub.requests.append(f"connection ended: {error}")
        finally:
            request.close()


class DNSHandler(socketserver.BaseRequestHandler):
    def handle(self):
        data, sock = self.request
        response = dns.message.make_response(dns.message.from_wire(data), recursion_available=True)
        question = response.question[0]
        if question.name.to_text(omit_final_dot=True).lower() not in HOSTS:
            response.set_rcode(dns.rcode.NXDOMAIN)
        elif question.rdtype == dns.rdatatype.A:
            response.answer.append(dns.rrset.from_text(question.name, 5, "IN", "A", SERVER_ADDRESS))
        sock.sendto(response.to_wire(), self.client_address)

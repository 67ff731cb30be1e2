"""Asks the other images' programs, each set up as its page says, and tells what they answer."""

import http.server
import urllib.request

import redis


class Front(http.server.BaseHTTPRequestHandler):
    def do_GET(self):
        limit = redis.Redis("store").config_get("maxmemory")["maxmemory"]
        site = urllib.request.urlopen("http://site/", timeout=20).read().decode().strip()
        self.send_response(200)
        self.end_headers()
        self.wfile.write(f"The pages' Dockerfiles answer: {site}, {limit} bytes".encode())


http.server.HTTPServer(("", 8000), Front).serve_forever()

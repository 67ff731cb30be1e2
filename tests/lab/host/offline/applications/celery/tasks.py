from http.server import BaseHTTPRequestHandler, HTTPServer

from celery import Celery

app = Celery("tasks", broker="redis://queue:6379/0", backend="redis://queue:6379/1")


@app.task
def greet(name):
    return f"{name} answers"


class Page(BaseHTTPRequestHandler):
    def do_GET(self):
        answer = greet.delay("Celery").get(timeout=60)
        self.send_response(200)
        self.end_headers()
        self.wfile.write(answer.encode())


if __name__ == "__main__":
    HTTPServer(("", 8000), Page).serve_forever()

"""A learner of the class benchmark: a Unix user with a JupyterLab, and an imitation of its page.

Thirty browsers would measure Chromium, which runs on the learners' own computers. So this sends
what the page sends: cells over the kernel's WebSocket, a view's heartbeat, and the panel's polls.
"""

import json
import queue
import random
import secrets
import subprocess
import threading
import time
import urllib.request
import uuid
from contextlib import suppress
from types import SimpleNamespace

import websocket

from labkit.base.polling import wait_until
from labkit.instructor.authoring.course.kernel import Kernel
from labkit.instructor.authoring.course.walkthrough import Walkthrough
from labkit.jupyter.server.request import ROUTE
from labkit.lessons.tutor.chapter_checks import load_lesson

POLL_S = 3
TIMEOUT_S = 600


class Server:
    """One user's `labkit lab`."""

    def __init__(self, uid, home, port, programs):
        self.home, self.url, self.token = home, f"127.0.0.1:{port}", secrets.token_hex()
        self.log = home.with_suffix(".log")
        environment = {
            "HOME": str(home),
            "JUPYTER_TOKEN": self.token,
            "LABKIT_OFFLINE": "images",
            "LANG": "C.UTF-8",
            "PATH": f"{programs}:/usr/bin:/bin:/usr/sbin:/sbin",
        }
        with open(self.log, "w") as log:
            self.process = subprocess.Popen(
                ["labkit", "lab", "--no-browser", f"--port={port}", "--port-retries=0",
                 "--ServerApp.base_url=/"],
                user=uid, group=uid, extra_groups=[], cwd=home, env=environment,
                stdin=subprocess.DEVNULL, stdout=log, stderr=log,
            )  # fmt: skip

    def request(self, method, path, body=None):
        data = None if body is None else json.dumps(body).encode()
        headers = {"Authorization": f"token {self.token}"}
        request = urllib.request.Request(f"http://{self.url}/{path}", data, headers, method=method)
        with urllib.request.urlopen(request, timeout=TIMEOUT_S) as response:
            return json.loads(response.read())

    def course(self, method, endpoint, notebook, body=None):
        return self.request(method, f"{ROUTE}/api/course{endpoint}?path={notebook}", body)

    def wait(self):
        def has_started():
            assert self.process.poll() is None, self.log.read_text()
            with suppress(OSError):
                return self.request("GET", "api/status")

        assert wait_until(has_started, TIMEOUT_S, every_s=1), self.log.read_text()


class Page:
    """An open notebook, with the methods of a kernel client that `Kernel` uses."""

    def __init__(self, server, notebook):
        self.server, self.notebook = server, notebook
        self.session = SimpleNamespace(id=uuid.uuid4().hex, metadata={})
        self.queues = {"iopub": queue.Queue(), "shell": queue.Queue()}
        self.view, self.is_closed = None, threading.Event()
        server.course("GET", "", notebook)
        server.request("GET", f"api/contents/{notebook}")
        body = {"path": notebook, "type": "notebook", "kernel": {"name": "python3"}}
        kernel = server.request("POST", "api/sessions", body)["kernel"]["id"]
        self.socket = websocket.create_connection(
            f"ws://{server.url}/api/kernels/{kernel}/channels?session_id={self.session.id}",
            header={"Authorization": f"token {server.token}"},
            skip_utf8_validation=True,
        )
        self.threads = [threading.Thread(target=work) for work in (self._receive, self._poll)]
        for thread in self.threads:
            thread.start()

    def _send(self, kind, content, metadata):
        header = {"msg_id": uuid.uuid4().hex, "msg_type": kind, "session": self.session.id}
        message = {"header": header | {"version": "5.3"}, "parent_header": {}, "channel": "shell"}
        self.socket.send(json.dumps(message | {"content": content, "metadata": metadata}))
        return header["msg_id"]

    def execute(self, code, **options):
        content = {"code": code, "silent": False, "store_history": True, **options}
        return self._send("execute_request", content, self.session.metadata)

    def kernel_info(self):
        return self._send("kernel_info_request", {}, {})

    def get_iopub_msg(self, timeout):
        return self.queues["iopub"].get(timeout=timeout)

    def get_shell_msg(self, timeout):
        return self.queues["shell"].get(timeout=timeout)

    def _receive(self):
        with suppress(OSError, websocket.WebSocketException):
            while text := self.socket.recv():
                message = json.loads(text)
                content = message["content"]
                if message["msg_type"] == "comm_open" and "listings" in content["data"]["state"]:
                    self._tell_view("gone")
                    self.view = content["comm_id"]
                    self._tell_view("beat")
                elif not message["msg_type"].startswith("comm_"):
                    self.queues[message["channel"]].put(message)

    def _tell_view(self, kind):
        if self.view and self.socket.connected:
            content = {"type": kind, "view": "page", "width": 640, "height": 640}
            data = {"method": "custom", "content": content}
            self._send("comm_msg", {"comm_id": self.view, "data": data}, {})

    def _poll(self):
        revision = None
        while not self.is_closed.wait(POLL_S):
            self._tell_view("beat")
            state = self.server.course("GET", "/lab", self.notebook)
            if state["revision"] != revision:
                revision = self.server.course("GET", "", self.notebook)["revision"]

    def close(self):
        self.is_closed.set()
        self.threads[1].join()
        with suppress(OSError):  # the server has closed it
            self.socket.abort()
        self.threads[0].join()
        self.socket.shutdown()
        self.server.course("PUT", "/closed", self.notebook, {})


class PageKernel(Kernel):
    def __init__(self, page):
        self.client = page


class PacedLearner(Walkthrough):
    """A walk through one part, with a pause before each cell and one mistake in each gap."""

    def __init__(self, server, name, pause_s):
        number, part = name.split(".")
        [notebook] = server.home.glob(f"labkit-course/notebooks/{number}-*.ipynb")
        super().__init__(load_lesson(number), notebook)
        self.server, self.name, self.pause_s = server, name, pause_s
        self.notebook, self.part = f"notebooks/{notebook.name}", self.lesson.parts[int(part) - 1]
        self.random = random.Random(f"{server.home.name} {name}")
        self.waits = []

    def walk(self):
        page = Page(self.server, self.notebook)
        self.kernel = PageKernel(page)
        try:
            self.run_opening()
            if self.start(self.part):
                for step in self.lesson.steps:
                    if step.part == self.part.number:
                        self.do_step(step, with_mistakes=True)
        except (OSError, queue.Empty, websocket.WebSocketException) as error:
            log = self.server.log.read_text()[-1000:]
            self.problems.append(f"PROBLEM part {self.name} was given up: {error!r}\n{log}")
        finally:
            page.close()

    def answers_to(self, gap):
        return gap.wrong[:1], [gap.text]

    def run(self, source, cell_id, _action):
        time.sleep(self.pause_s * self.random.uniform(0.3, 1.7))
        started = time.monotonic()
        shown = self.kernel.run(source, cell_id)
        code = next((line for line in source.splitlines() if not line.startswith("#")), "")
        self.waits.append((time.monotonic() - started, f"{self.name} {code[:50]}"))
        return shown

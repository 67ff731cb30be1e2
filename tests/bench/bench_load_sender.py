"""The highest rate of the load generator's sender, and what one request costs it.

`python -m tests.bench.bench_load_sender [REVISION]` runs the working tree's sender, and that of a
Git revision in turns. Rates are per second of the sender's CPU time, so that other work on the
machine matters little. As root, the sender also tracks backends, as it does in the lab.
"""

import json
import multiprocessing
import os
import shutil
import socket
import statistics
import subprocess
import sys
import sysconfig
import tempfile
from dataclasses import asdict
from pathlib import Path

from labkit.load.scenario import scenario_of_flags

ROOT = Path(__file__).parents[2]
PACKAGES = sysconfig.get_path("platlib")
ROUNDS, SECONDS = 5, 2
RATES = {"as fast as it can": 1e6, "at 500 per second, the most that load accepts": 500}
GET = {"method": "GET", "path": "/", "headers": [], "body": None}
WRITE = {"method": "POST", "path": "/", "headers": [["X-Key", "abcdefgh"]], "body": "item={{id}}"}
BODY = b"shop, version 1\n" * 40
RESPONSE = (
    b"HTTP/1.1 200 OK\r\nServer: bench\r\nDate: Mon, 04 Jan 2027 12:00:00 GMT\r\n"
    b"Content-Type: text/plain\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%b"
) % (len(BODY), BODY)


def serve(listener):
    while True:
        with listener.accept()[0] as connection:
            connection.recv(4096)
            connection.sendall(RESPONSE)


def cpu_seconds(pid):
    return int(Path(f"/proc/{pid}/schedstat").read_text().split()[0]) / 1e9


def measure(tree, port, rate, request):
    """Return the answered requests per CPU second of a tree's sender, without its start."""
    flags = [] if tree == ROOT else ["-S"]  # else the editable installation would take precedence
    with open("/proc/self/ns/net") as own:
        namespace = own.fileno() if os.geteuid() == 0 else None
        options = {"target": {"host": "127.0.0.1", "port": port}, "namespace": namespace}
        options |= {"rate": rate, "requested_rate": rate, "seconds": SECONDS}
        # Before it could send headers, which may be secret, the sender took an argument.
        arguments = [] if Path(tree, "labkit/load/process.py").exists() else [json.dumps(options)]
        options |= {"request": request, "ids": ("w00000000", 0), "tracks_backends": bool(namespace)}
        options["read_path"] = read = "/{{id}}" if request["body"] else ""
        if Path(tree, "labkit/load/scenario.py").exists():
            del options["request"], options["read_path"]
            lines = [": ".join(header) for header in request["headers"]]
            scenario = scenario_of_flags(
                "/", request["method"], lines, request["body"], read or None
            )
            options |= {"scenario": asdict(scenario), "session": None}
        with subprocess.Popen(
            [sys.executable, *flags, "-m", "labkit.load.sender", *arguments],
            cwd=tree,
            env={**os.environ, "PYTHONPATH": PACKAGES},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            pass_fds=[own.fileno()],
        ) as process:
            if not arguments:
                process.stdin.write(f"{json.dumps(options)}\n".encode())
                process.stdin.flush()
            process.stdout.readline()
            start_s, answered = cpu_seconds(process.pid), 0
            for line in process.stdout:
                answered += json.loads(line)["answered"]
                used_s = cpu_seconds(process.pid) - start_s
    return answered / used_s


def export(revision, directory):
    """Write a revision's package into a directory, with the installed C core."""
    archive = subprocess.check_output(["git", "archive", revision, "labkit"], cwd=ROOT)
    subprocess.run(["tar", "-x", "-C", directory], input=archive, check=True)
    shutil.copytree(Path(PACKAGES, "labkit"), Path(directory, "labkit"), dirs_exist_ok=True)


def main():
    with (
        tempfile.TemporaryDirectory() as earlier,
        socket.create_server(("127.0.0.1", 0), backlog=4096) as listener,
    ):
        trees = {"working tree": (ROOT, GET), "with --read": (ROOT, WRITE)}
        for revision in sys.argv[1:2]:
            export(revision, earlier)
            trees[revision] = earlier, GET
            trees["  with --read"] = earlier, WRITE
        server = multiprocessing.get_context("fork").Process(target=serve, args=[listener])
        server.start()
        try:
            for title, rate in RATES.items():
                results = {name: [] for name in trees}
                for _ in range(ROUNDS):
                    for name, (tree, request) in trees.items():
                        results[name].append(
                            measure(tree, listener.getsockname()[1], rate, request)
                        )
                print(f"{title}: requests per CPU second, median (range)")
                for name, rates in results.items():
                    spread = f"{min(rates):.0f} to {max(rates):.0f}"
                    print(f"  {name:14} {statistics.median(rates):6.0f} ({spread})")
        finally:
            server.kill()
    print(f"load average: {os.getloadavg()[0]:.1f}")


if __name__ == "__main__":
    main()

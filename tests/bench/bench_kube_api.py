"""What `kubectl get pods` waits for: our API beside a server that sends the same bytes from memory.

    python -m tests.bench.bench_kube_api [--pods 1000] [--rounds 9]

The API runs in a control process as in a lab. The static server records its answers once, and then
has nothing to do but to send them, with the same TLS. Contestants take turns; the table prints
medians, their ratio, and the memory of the control process empty and full. It asserts nothing.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shutil
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

from aiohttp import ClientSession, TCPConnector, web

from labkit.base.lab.paths import LabPaths
from labkit.daemon.controlplane.supervisor import ControlProcesses
from labkit.daemon.http.tls import KeyPair, tls_context
from labkit.daemon.kube.apiserver.credentials import ADMIN, Credentials, kubeconfig


def resident_mb(pid: int) -> float:
    text = Path(f"/proc/{pid}/status").read_text()
    return int(text.partition("VmRSS:")[2].split()[0]) / 1024


def kubectl(config: Path, *args: str) -> float:
    """Milliseconds of a command."""
    env = {"KUBECONFIG": str(config), "HOME": str(config.parent), "PATH": os.environ["PATH"]}
    started_at = time.perf_counter()
    subprocess.run(["kubectl", *args], env=env, check=True, capture_output=True, timeout=60)
    return (time.perf_counter() - started_at) * 1000


async def static(folder: Path, real: str, key_pair: KeyPair, credentials: Credentials) -> Path:
    """Serve what the real API has answered, by path and Accept; returns a kubeconfig."""
    answers: dict[tuple[str, str], tuple[bytes, dict[str, str]]] = {}
    tls = tls_context(key_pair, credentials.authority.certificate)
    session = ClientSession(connector=TCPConnector(ssl=tls))

    async def send(request: web.Request) -> web.Response:
        key = request.path_qs, request.headers.get("Accept", "")
        if key not in answers:
            async with session.get(real + key[0], headers={"Accept": key[1]}) as answer:
                kind = {"Content-Type": answer.headers["Content-Type"]}
                answers[key] = await answer.read(), kind
        body, headers = answers[key]
        return web.Response(body=body, headers=headers)

    app = web.Application()
    app.router.add_get("/{path:.*}", send)
    runner = web.AppRunner(app)
    await runner.setup()
    await web.TCPSite(runner, "127.0.0.1", 0, ssl_context=credentials.server()).start()
    server = f"https://127.0.0.1:{runner.addresses[0][1]}"
    config = folder / "static" / "config"
    config.parent.mkdir()
    config.write_text(kubeconfig(server, credentials.authority.certificate, key_pair))
    return config


def manifests(count: int) -> str:
    items = [
        {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": {"name": f"pod-{number:04}", "labels": {"app": "web"}},
            "spec": {"nodeSelector": {"no": "node"}, "containers": [{"name": "c", "image": "i"}]},
        }
        for number in range(count)
    ]
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": items})


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pods", type=int, default=1000)
    parser.add_argument("--rounds", type=int, default=9)
    options = parser.parse_args()
    if shutil.which("kubectl") is None:
        sys.exit("needs kubectl")
    folder = Path(tempfile.mkdtemp(prefix="lk", dir="/tmp"))
    paths = LabPaths(folder / "home", folder / "run")
    paths.prepare()
    loop = asyncio.new_event_loop()
    thread = threading.Thread(target=loop.run_forever, daemon=True)
    thread.start()
    controls = ControlProcesses(paths)

    def do(work):  # type: ignore[no-untyped-def]
        return asyncio.run_coroutine_threadsafe(work, loop).result(60)

    try:
        control = do(controls.start("kube", "labkit.daemon.kube.controlplane.process:serve"))
        time.sleep(1)
        print(f"idle: {resident_mb(control.pid):.0f} MB")
        (folder / "pods.json").write_text(manifests(options.pods))
        started_at = time.perf_counter()
        kubectl(paths.kubeconfig, "create", "-f", str(folder / "pods.json"))
        print(f"kubectl create -f of {options.pods}: {time.perf_counter() - started_at:.1f} s")
        server = json.loads(paths.kubeconfig.read_text())["clusters"][0]["cluster"]["server"]
        credentials = Credentials(paths.home / "kube")
        config = do(static(folder, server, credentials.issue(ADMIN), credentials))
        times: dict[Path, list[float]] = {paths.kubeconfig: [], config: []}
        for contestant in times:
            kubectl(contestant, "get", "pods")  # both have their caches now
        for _ in range(options.rounds):
            for contestant, timings in times.items():
                timings.append(kubectl(contestant, "get", "pods"))
        ours, floor = map(statistics.median, times.values())
        print(f"get pods of {options.pods}: {ours:.0f} ms, static {floor:.0f} ms")
        print(f"ratio: {ours / floor:.2f}")
        print(f"with {options.pods} pods: {resident_mb(control.pid):.0f} MB")
    finally:
        do(controls.remove("kube"))
        shutil.rmtree(folder, ignore_errors=True)
    return 0


if __name__ == "__main__":
    sys.exit(main())

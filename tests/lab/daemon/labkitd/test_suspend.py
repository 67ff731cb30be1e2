"""What is due by the wall clock happens soon after a suspend.

A preloaded library imitates the suspend: it moves the lab's wall clock, but not its monotonic one.
"""

import json
import shutil
import subprocess
import sys
from datetime import UTC, datetime, timedelta

import pytest

from labkit.base.polling import wait_until
from tests.lab.conftest import private_lab

pytestmark = [
    pytest.mark.slow,
    pytest.mark.namespaces,
    pytest.mark.skipif(shutil.which("cc") is None, reason="needs a C compiler"),
]

LIBRARY = """
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <time.h>
#include <unistd.h>
int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    if (!real) real = dlsym(RTLD_NEXT, "clock_gettime");
    int status = real(clock, now), saved = errno;
    if (clock == CLOCK_REALTIME && !access(MARK, F_OK)) now->tv_sec += 9 * 3600;
    errno = saved;
    return status;
}
"""
TOKEN = "/var/run/secrets/kubernetes.io/serviceaccount/token"


def test_tokens_schedules_and_deadlines_follow_the_wall_clock(tmp_path):
    mark, library = tmp_path / "suspended", tmp_path / "suspend.so"
    compiler = ["cc", "-shared", "-fPIC", f'-DMARK="{mark}"', "-xc", "-", "-o", library, "-ldl"]
    subprocess.run(compiler, input=LIBRARY, text=True, check=True)
    with private_lab(LABKIT_OFFLINE="images", LD_PRELOAD=str(library)) as lab:

        def labkit(line, *args):
            command = [sys.executable, "-m", "labkit.cli", *line.split(), *args]
            return subprocess.run(command, env=lab.env, capture_output=True, text=True, timeout=200)

        def run_pod(name, **spec):
            overrides = json.dumps({"spec": {"terminationGracePeriodSeconds": 0, **spec}})
            labkit(
                f"kubectl run {name} --image busybox --overrides", overrides, "--", "sleep", "1d"
            )
            ready = labkit(f"kubectl wait --for condition=Ready pod/{name} --timeout 120s")
            assert ready.returncode == 0, ready.stderr

        def is_token_accepted():
            token = labkit(f"kubectl exec agent -- cat {TOKEN}").stdout
            return "serviceaccount" in labkit("kubectl auth whoami --token", token).stdout

        def eventually(condition):
            assert wait_until(condition, 100, every_s=1), lab.log()

        assert labkit("kube start").returncode == 0
        run_pod("agent")
        run_pod("limited", activeDeadlineSeconds=3600)
        schedule = f"0 {(datetime.now(UTC) + timedelta(hours=4)).hour} * * *"
        labkit("kubectl create cronjob nightly --image busybox --schedule", schedule, "--", "true")
        labkit("kubectl create job old --image busybox -- true")
        labkit("kubectl patch job old -p", '{"spec": {"ttlSecondsAfterFinished": 3600}}')
        assert not labkit("kubectl wait --for condition=Complete job/old --timeout 120s").returncode
        assert is_token_accepted()
        assert labkit("kubectl get jobs -o name").stdout == "job.batch/old\n"

        mark.touch()
        eventually(is_token_accepted)
        eventually(lambda: "DeadlineExceeded" in labkit("kubectl get pod limited -o yaml").stdout)
        eventually(lambda: "nightly" in labkit("kubectl get jobs -o name").stdout)
        eventually(lambda: "/old" not in labkit("kubectl get jobs -o name").stdout)
        assert "1 of 1 nodes ready" in labkit("kube status").stdout
        labkit("kube delete")

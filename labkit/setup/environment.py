"""Install labkit from this clone into a virtual environment, and show the progress.

Usage: python -m labkit.setup.environment VENV EXTRA [--os-packages], on the system's Python in the
clone's root. With --os-packages, it also provides those that a lab needs.

uv installs several times faster than pip, but reads none of pip's configuration. This script passes
that configuration on, so that a package mirror keeps working, and falls back to pip if uv fails.
"""

import ast
import importlib.util
import os
import shutil
import subprocess
import sys
import sysconfig
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from labkit.base.output.status_line import running_step
from labkit.base.variables import ENVIRONMENT
from labkit.setup.os_packages import missing_packages, read_package_list
from labkit.setup.packages import provide

LOCK = "constraints.txt"
OS_PACKAGES = Path(__file__).with_name("apt.txt")
# Those of them that the installation itself uses.
BUILD_PACKAGES = ("python3-venv", "python3-dev", "gcc", "libc6-dev")
# pip's sections, from the lowest precedence to the highest.
SECTIONS = ("global", "install", ":env:")
# pip's settings, with uv's variable for each and the separator of its values.
UV_VARIABLES = {
    "index-url": ("UV_INDEX_URL", " "),
    "extra-index-url": ("UV_EXTRA_INDEX_URL", " "),
    "find-links": ("UV_FIND_LINKS", ","),
    "trusted-host": ("UV_INSECURE_HOST", " "),
    "proxy": ("ALL_PROXY", " "),
    "cert": ("SSL_CERT_FILE", " "),
    "client-cert": ("SSL_CLIENT_CERT", " "),
}


def pip_settings(listing: str) -> dict[str, str]:
    """Return the settings that apply to `pip install`, from the output of `pip config list`."""
    pairs = [line.partition("=") for line in listing.splitlines()]
    return {
        key.removeprefix(f"{section}."): ast.literal_eval(value)
        for section in SECTIONS
        for key, _, value in pairs
        if key.startswith(f"{section}.")
    }


def uv_options(settings: dict[str, str]) -> tuple[list[str], dict[str, str]]:
    """Return the arguments and environment variables that make uv use pip's package sources.

    URLs go into the environment, because they may contain passwords.
    """
    variables = {
        variable: separator.join(settings[name].split())
        for name, (variable, separator) in UV_VARIABLES.items()
        if settings.get(name)
    }
    # Like pip, consider every index and trust the system's certificates. The lock file fixes the
    # versions.
    arguments = ["--index-strategy=unsafe-first-match", "--system-certs"]
    if settings.get("no-index", "").lower() in ("1", "true", "yes", "on"):
        arguments.append("--no-index")
    return arguments, variables


def run(*argv: str | Path, **variables: str) -> bool:
    """Run a command with additional environment variables, and return whether it succeeded."""
    return subprocess.run(argv, env={**ENVIRONMENT, **variables}, check=False).returncode == 0


def install_with_pip(python: Path, *arguments: str, wheel: Path | None = None) -> bool:
    """Run the environment's `pip install`, or that in a `wheel` of pip."""
    # pip reads the first variable for what it installs (up to 25.2 also for what it builds with),
    # the second for what it builds with.
    pip = [str(wheel / "pip")] if wheel else ["-m", "pip"]
    argv = [str(python), *pip, "install", "--disable-pip-version-check", *arguments]
    return run(*argv, PIP_CONSTRAINT=LOCK, PIP_BUILD_CONSTRAINT=LOCK)


def bundled_pip() -> Path | None:
    """Return the wheel from which ensurepip installs pip. Distributions keep it elsewhere."""
    directories = [Path(sysconfig.get_path("stdlib"), "ensurepip", "_bundled")]
    if configured := sysconfig.get_config_var("WHEEL_PKG_DIR"):
        directories.insert(0, Path(configured))
    for directory in directories:
        if wheels := sorted(directory.glob("pip-*.whl")):
            return wheels[-1]
    return None


def create_environment(python: Path) -> bool:
    """Create the environment of `python` with pip, or complete one whose creation was cut short."""
    if not python.exists() and not run(
        sys.executable, "-m", "venv", "--without-pip", python.parents[1]
    ):
        shutil.rmtree(python.parents[1], ignore_errors=True)
        return False
    # ensurepip takes several seconds longer, because it compiles all of pip and setuptools.
    wheel, options = bundled_pip(), ("-qqq", "--no-compile", "--only-binary=uv")
    if wheel and install_with_pip(python, *options, str(wheel), "uv", wheel=wheel):
        return True
    return run(python, "-m", "ensurepip", "--default-pip")


def install_with_uv(python: Path, *arguments: str) -> bool:
    uv = python.with_name("uv")
    if not uv.exists() and not install_with_pip(python, "-qq", "--only-binary=uv", "uv"):
        return False
    argv = [str(python), "-m", "pip", "config", "list"]
    listing = subprocess.run(argv, capture_output=True, text=True, check=False).stdout
    options, variables = uv_options(pip_settings(listing))
    options += [f"--python={python}", f"--constraint={LOCK}", f"--build-constraint={LOCK}"]
    # uv would keep the C core of an earlier installation.
    options.append("--reinstall-package=labkit")
    options.append("--quiet")  # it would end with a list of 150 packages
    # Settings that the user made for uv itself take precedence.
    return run(uv, "pip", "install", *options, *arguments, **{**variables, **ENVIRONMENT})


def missing_prerequisites(*, has_environment: bool) -> list[str]:
    """Return what the installation needs and this machine lacks."""
    missing = []
    if not has_environment and importlib.util.find_spec("ensurepip") is None:
        missing.append("Python's venv module")
    if sys.platform == "linux":  # elsewhere, the C core is not built
        if not os.getenv("CC") and not any(map(shutil.which, ("cc", "gcc", "clang"))):
            missing.append("a C compiler")
        if not Path(sysconfig.get_path("include"), "Python.h").exists():
            missing.append("Python's C headers")
    return missing


def failure_message(cause: str) -> str:
    """Return the cause, with the line that installs the missing OS packages, if there are any."""
    line = missing_packages(read_package_list(OS_PACKAGES)).one_line()
    if not line:
        return f"labkit: {cause}."
    action = "Run" if os.geteuid() == 0 else "Ask an administrator to run"
    return f"labkit: {cause}. {action} this line, then try again:\n\n    {line}\n"


def install(directory: str, extra: str) -> int | str:
    """Create the environment if necessary, and install labkit. Return 0, or what went wrong."""
    start, venv = time.monotonic(), Path(directory).absolute()
    python = venv / "bin" / "python"
    if missing := missing_prerequisites(has_environment=python.exists()):
        return failure_message(f"cannot install without {' and '.join(missing)}")
    if not (python.exists() and python.with_name("pip").exists()):
        print(f"labkit: creating the Python environment {directory}", flush=True)
        with running_step("creating the environment"):
            is_created = create_environment(python)
        if not is_created:
            return "labkit: cannot create a Python environment; the reason is above."
    print("labkit: installing the Python packages and compiling the C core", flush=True)
    arguments = ("--editable", f".[{extra}]")
    with running_step("installing labkit"):
        is_installed = install_with_uv(python, *arguments)
    if not is_installed:
        print("labkit: uv failed; installing with pip, which takes a minute or more", flush=True)
        with running_step("installing labkit with pip"):
            is_installed = install_with_pip(python, "--quiet", *arguments)
    if not is_installed:
        return "labkit: the installation failed; the reason is above."
    print(f"labkit: installed in {time.monotonic() - start:.0f} s", flush=True)
    if extra == "lab":
        # Python compiles JupyterLab at its first import, on one core, while another starts the lab.
        argv = [str(python), "-m", "labkit.jupyter.server.launch", "--version"]
        subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    return 0


def main(directory: str, extra: str, *options: str) -> int | str:
    if "--os-packages" not in options:
        return install(directory, extra)
    packages = read_package_list(OS_PACKAGES)
    if missing_packages(BUILD_PACKAGES).names:
        provide(packages)
        if missing := missing_prerequisites(has_environment=Path(directory, "bin/python").exists()):
            return f"labkit: cannot install without {' and '.join(missing)}; see above."
        return install(directory, extra)
    with ThreadPoolExecutor() as pool:
        providing = pool.submit(provide, packages)
        status = install(directory, extra)
        providing.result()
        return status


if __name__ == "__main__":
    try:
        sys.exit(main(*sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
